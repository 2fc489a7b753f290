"""Reads the balance and history that a phone stored up to release 15."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from msgspec import convert, msgpack

from assent_migrations.sentences import kind_of_wait
from cluster.protocol.records.client.payment_terms import PaymentCondition, condition_of_waits
from cluster.protocol.requests.service.wallet_payloads import Overview
from cluster.protocol.wallets.charter import Charter

__all__ = ["stored_overview"]

_LEAF_WARNINGS, _CONDITION, _PAID_RATE = 331, 341, 347
"""The numbers of the fields that release 15 kept in tails."""

_FUNDS = "available_sats reserved_sats unconfirmed_sats frozen_sats in_swaps_sats ready_sats waiting_sats"
_ATTEMPT = "txid role leaf fee_sats rate_kvb signed broadcast confirmations stopped"
_INVOICE = "stage payment_hash swap refund_height preimage"
_PAYMENT = (
    "id key kind status reason explanation final confirmations txid summary outputs note origin device created_ms "
    "deadline_ms replaces attempts approvals request_id number invoice"
)
"""Today's names of the fields that came before the tails, in their stored order."""

_SIGNED = ("signed", "waiting", "confirmed")


def stored_overview(things: Mapping[str, bytes], charter: Charter) -> tuple[int, Overview] | None:
    """Return when a wallet's overview was fetched, and the overview. Return None if none is stored or readable."""
    wallet_id = charter.wallet_id.hex()
    try:
        if raw := things.get(f"overview/{wallet_id}"):
            at_ms, fields = msgpack.decode(raw)
            return at_ms, _from_tails(fields, charter, _moves(things.get(f"moves/{wallet_id}"), charter))
        if raw := things.get(f"holdings/{wallet_id}"):
            at_ms, fields = msgpack.decode(raw)
            return at_ms, _from_holdings(fields, charter)
    except (ValueError, TypeError, IndexError):  # the next refresh replaces it
        pass
    return None


def _from_holdings(fields: list[Any], charter: Charter) -> Overview:
    """Convert what releases 2 and 3 stored. Their history also listed the payments that were not signed yet."""
    _, ready_sats, waiting_sats, height, tip_s, trouble, _, entries = fields
    signed = [
        [txid, sats, None, 0, at_s, state, words, ""]
        for txid, sats, at_s, state, words in entries
        if state in _SIGNED
    ]
    unfinished = [[txid, state, words] for txid, _, _, state, words in entries if state not in _SIGNED]
    funds = [ready_sats, 0, waiting_sats, 0, 0, ready_sats, waiting_sats]
    return _from_tails(["overview", funds, height, tip_s, trouble, [], signed, 0, 0, unfinished], charter, ())


def _from_tails(fields: list[Any], charter: Charter, moves: Collection[str]) -> Overview:
    tag, funds, height, tip_s, trouble, payments, history, left_out, synced_s, unfinished = _split(
        fields, 10
    )[0]
    freshness = _named(
        "height tip_time synced_time trouble", [height, tip_s or None, synced_s or None, trouble]
    )
    listed = [_payment(payment) for payment in payments]
    entries = [_entry(entry, moves) for entry in history]
    unsent = [_named("txid state summary", entry) for entry in unfinished or ()]
    return convert([tag, _balance(funds, charter), freshness, listed, entries, left_out, unsent], Overview)


def _moves(raw: bytes | None, charter: Charter) -> Collection[str]:
    """Return the txids that open or close a channel, which were stored apart."""
    wallets = msgpack.decode(raw)[1] if raw else ()
    return next((wallet[8] for wallet in wallets if wallet[0] == charter.name), ())


def _balance(stored: list[Any], charter: Charter) -> dict[str, Any]:
    fields, tail = _split(stored, len(_FUNDS.split()))
    warnings = [
        _named("leaf sats open_sats opens_time is_relative", [charter.leaves[index].name, *rest, False])
        for index, *rest in tail.get(_LEAF_WARNINGS, ())
    ]
    return _named(_FUNDS, fields) | {"wallet": charter.name, "leaf_warnings": warnings}


def _entry(stored: list[Any], moves: Collection[str]) -> dict[str, Any]:
    txid, sats, fee_sats, height, at_s, state, label, payment_id = stored
    return _named("txid sats fee_sats time label", [txid, sats, fee_sats, at_s, label]) | {
        "height": height if state == "confirmed" else None,
        "reverted": state == "reverted",
        "unsent": state == "signed",
        "payment": payment_id or None,
        "channel_kind": ("channel-close" if sats > 0 else "channel-open") if txid in moves else "",
    }


def _payment(stored: list[Any]) -> dict[str, Any]:
    fields, tail = _split(stored, len(_PAYMENT.split()))
    payment = _named(_PAYMENT, fields)
    condition, perhaps_paid = tail.get(_CONDITION) or (_condition_in(payment["explanation"]), False)
    if invoice := payment["invoice"]:
        payment["invoice"] = _named(_INVOICE, [invoice[0].replace("-", "_"), *invoice[1:]])
    return payment | {
        "outputs": [_named("address sats name", output) for output in payment["outputs"]],
        "attempts": [_attempt(attempt) for attempt in payment["attempts"]],
        "approvals": [
            _named("node reach decision codes approver", verdict) for verdict in payment["approvals"]
        ],
        "condition": condition or None,
        "perhaps_paid": perhaps_paid,
    }


def _attempt(stored: list[Any]) -> dict[str, Any]:
    fields, tail = _split(stored, len(_ATTEMPT.split()))
    return _named(_ATTEMPT, fields) | {"paid_rate_kvb": tail.get(_PAID_RATE) or None}


def _named(names: str, values: list[Any]) -> dict[str, Any]:
    return dict(zip(names.split(), values, strict=False))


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
