"""Reads the balance and history that a phone stored up to release 15."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec import convert, msgpack

from assent_migrations.sentences import kind_of_wait
from cluster.protocol.requests.conditions import PaymentCondition, condition_of_waits
from cluster.protocol.requests.wallet_payloads import Funds, Overview, TransactionShown, UnfinishedShown
from cluster.protocol.wallets.charter import Charter

__all__ = ["stored_overview"]

_LEAF_WARNINGS, _CONDITION, _PAID_RATE = 331, 341, 347
"""The numbers of the fields that release 15 kept in tails."""

_FUNDS_FIELDS, _ATTEMPT_FIELDS, _PAYMENT_FIELDS = 7, 9, 22
"""How many fields came before the tail."""

_EXPLANATION, _ATTEMPTS = 5, 17
"""The positions of two fields of a payment."""

_SIGNED = ("signed", "waiting", "confirmed")


def stored_overview(things: Mapping[str, bytes], charter: Charter) -> tuple[int, Overview] | None:
    """Return when a wallet's overview was fetched, and the overview. Return None if none is stored or readable."""
    wallet_id = charter.wallet_id.hex()
    try:
        if raw := things.get(f"overview/{wallet_id}"):
            at_ms, fields = msgpack.decode(raw)
            return at_ms, _from_tails(fields, charter)
        if raw := things.get(f"holdings/{wallet_id}"):
            at_ms, fields = msgpack.decode(raw)
            return at_ms, _from_holdings(fields)
    except (ValueError, TypeError, IndexError):  # the next refresh replaces it
        pass
    return None


def _from_holdings(fields: list[Any]) -> Overview:
    """Convert what releases 2 and 3 stored. Their history also listed the payments that were not signed yet."""
    _, ready_sats, waiting_sats, height, tip_s, trouble, _, entries = fields
    history = []
    unfinished = []
    for txid, sats, at_s, state, words in entries:
        if state in _SIGNED:
            history.append(TransactionShown(txid, sats, None, 0, at_s, state, words, ""))
        else:
            unfinished.append(UnfinishedShown(txid, state, words))
    funds = Funds(ready_sats, 0, waiting_sats, 0, 0, ready_sats, waiting_sats)
    return Overview(funds, height, tip_s, trouble, (), tuple(history), 0, unfinished=tuple(unfinished))


def _from_tails(fields: list[Any], charter: Charter) -> Overview:
    tag, funds, height, tip_s, trouble, payments, *rest = fields
    listed = [_payment(payment) for payment in payments]
    return convert([tag, _funds(funds, charter), height, tip_s, trouble, listed, *rest], Overview)


def _funds(stored: list[Any], charter: Charter) -> list[Any]:
    fields, tail = _split(stored, _FUNDS_FIELDS)
    warnings = [[charter.leaves[index].name, *rest] for index, *rest in tail.get(_LEAF_WARNINGS, ())]
    return [*fields, 0, warnings]


def _payment(stored: list[Any]) -> list[Any]:
    fields, tail = _split(stored, _PAYMENT_FIELDS)
    fields[_ATTEMPTS] = [_attempt(attempt) for attempt in fields[_ATTEMPTS]]
    condition, perhaps_paid = tail.get(_CONDITION) or (_condition_in(fields[_EXPLANATION]), False)
    return [*fields, condition or None, perhaps_paid]


def _attempt(stored: list[Any]) -> list[Any]:
    fields, tail = _split(stored, _ATTEMPT_FIELDS)
    return [*fields, tail.get(_PAID_RATE) or None]


def _split(stored: list[Any], count: int) -> tuple[list[Any], dict[int, Any]]:
    """Return a struct's first `count` fields, with None for those that it lacks, and its tail by number."""
    fields = stored[:count] + [None] * (count - len(stored))
    tail = stored[count] if len(stored) > count else ()
    return fields, {number: msgpack.decode(data) for number, data in tail}


def _condition_in(explanation: str) -> PaymentCondition | None:
    """Read the condition from the sentence that release 14 and earlier had in its place."""
    if explanation.endswith("a confirmed transaction has spent its coins"):
        return PaymentCondition.RULED_OUT
    return condition_of_waits([kind_of_wait(explanation)])
