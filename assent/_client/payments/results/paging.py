"""Lists payments a page at a time, at a cost that does not grow with the number of old ones."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from assent._client.payment_state.rules.model import Status, fingerprint
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.errors import in_other_wallet
from assent._client.payments.results.results import PaymentInfo, payment_info
from assent._client.syncing.state import SyncedWallet
from cluster.errors import UsageError
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.records.client.tokens import TokenRecord

__all__ = ["Page", "page_of_payments", "payment_with_id", "wallet_with_id", "wallet_with_key"]

_MOST_EXAMINED = 500
_LOADED_TOGETHER = 50


class Page(NamedTuple):
    """Payments, newest first. `next` is the `before` of the following page, or None if there is none."""

    payments: tuple[PaymentInfo, ...]
    next: bytes | None


def payment_with_id(wallet: SyncedWallet, payment_id: bytes) -> PaymentInfo:
    """Return the payment or batch with exactly this id. Raise UsageError if there is none."""
    state = wallet.ledger.state_of(payment_id)
    if payment_id not in state.payments:
        raise _unknown()
    return payment_info(wallet.ledger, state, state.payments[payment_id])


def wallet_with_id(wallet: SyncedWallet, token: TokenRecord, payment_id: bytes) -> str | None:
    """Return the name of the wallet with this payment, if that is another one and the token may see it."""
    if token.wallet_id or wallet.ledger.index.load(payment_id) is not None:
        return None
    with all_wallets(wallet.ledger) as wallets:
        return next((name for name, ledger in wallets if ledger.index.load(payment_id)), None)


def wallet_with_key(wallet: SyncedWallet, token: TokenRecord, key: str) -> str | None:
    """Return the name of the wallet whose payment has this key, if that is another one.

    Raise UsageError if the token cannot see it, since a program takes "no payment" for "not paid".
    """
    if wallet.ledger.index.with_key(key) is not None:
        return None
    with all_wallets(wallet.ledger) as wallets:
        holder = next((name for name, _ in wallets.with_key(key) if name != wallets.here), None)
    if holder is not None and token.wallet_id:
        raise in_other_wallet()
    return holder


def page_of_payments(
    wallet: SyncedWallet,
    limit: int,
    *,
    before: bytes | None = None,
    status: Status | None = None,
    key: str | None = None,
    payment_hash: str | None = None,
) -> Page:
    """Return up to `limit` payments that are older than `before`. A batch is left out, and its members are listed.

    A status is not stored, so only a bounded number of payments is examined: even a page that is not the last may be
    short or empty. Raise UsageError if no payment has the id `before`.
    """
    with wallet.book.reading():
        candidates = _candidates(wallet, before, status, key, payment_hash)
        listed: list[PaymentInfo] = []
        for payment_id, info in _examined(wallet, candidates[:_MOST_EXAMINED], status):
            listed += [] if info is None else [info]
            if len(listed) == limit:
                return Page(tuple(listed), None if payment_id == candidates[-1] else payment_id)
    return Page(tuple(listed), candidates[_MOST_EXAMINED - 1] if len(candidates) > _MOST_EXAMINED else None)


def _candidates(
    wallet: SyncedWallet,
    before: bytes | None,
    status: Status | None,
    key: str | None,
    payment_hash: str | None,
) -> list[bytes]:
    """Return the ids that may belong on the page, and one more if there are more."""
    below = 2**62
    if before is not None:
        if not (rows := wallet.book.rows("SELECT number FROM payment_record WHERE id = ?", before)):
            raise _unknown()
        [(below,)] = rows
    if key is not None:
        condition, values = "key = ? AND key <> ''", list[object]([key])
    else:
        condition, values = "1" if status in (None, Status.CONFIRMED) else "NOT is_paid", []
    if payment_hash is not None:
        condition += " AND fingerprint = ?"
        values.append(fingerprint(PaymentKind.INVOICE, (), bytes.fromhex(payment_hash)))
    query = f"SELECT id FROM payment_record WHERE {condition} AND number < ? ORDER BY number DESC LIMIT ?"  # noqa: S608
    return [payment_id for (payment_id,) in wallet.book.rows(query, *values, below, _MOST_EXAMINED + 1)]


def _examined(
    wallet: SyncedWallet, ids: Sequence[bytes], status: Status | None
) -> Iterator[tuple[bytes, PaymentInfo | None]]:
    """Yield each id with its payment's facts, or with None if it is a batch or has another status."""
    for start in range(0, len(ids), _LOADED_TOGETHER):
        group = ids[start : start + _LOADED_TOGETHER]
        state = wallet.ledger.state_of(*group)
        for payment in (state.payments[payment_id] for payment_id in group):
            is_listed = not payment.members and status in (None, state.status(payment))
            yield payment.id, payment_info(wallet.ledger, state, payment) if is_listed else None


def _unknown() -> UsageError:
    return UsageError("this wallet has no payment with that id", code="unknown-payment")
