"""Chooses the few coins of a large wallet that a round of drafts loads first."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from itertools import accumulate
from operator import itemgetter

from assent._client.payment_state.machine import PaymentState
from assent._client.payment_state.model import Payment
from assent._client.state import SyncedWallet
from taproot import OutPoint

__all__ = ["shortlist"]

_FEW_COINS = 100
"""A wallet with no more free, confirmed coins than this loads all."""

_SPARE = 8
"""How many coins each payment adds on either side of its amount, and from the largest."""

_SATS = itemgetter(0)


def shortlist(wallet: SyncedWallet, state: PaymentState, payments: Sequence[Payment]) -> set[OutPoint] | None:
    """Return the coins that selection prefers for these payments, or None if all coins must be loaded.

    Those are the largest, and those near each payment's amount. The inputs of stopped payments are added, because
    spending one makes that payment final, and so are refused coins, which cast doubt on others of their address.
    """
    if any(state.guards(payment) or payment.next_intent for payment in payments):
        return None  # only certain coins will do
    reserved = {(point.txid, point.vout) for point in state.reserved}
    free = sorted((row for row in wallet.book.confirmed_amounts() if row[1:] not in reserved), key=_SATS)
    if len(free) <= _FEW_COINS:
        return None
    amounts = [sum(output.sats for output in payment.record.outputs) for payment in payments]
    covering = bisect_left(list(accumulate(map(_SATS, reversed(free)))), sum(amounts)) + 1
    rows = _take(free, len(free), covering + _SPARE * len(payments))
    for sats in amounts:
        rows += _take(free, bisect_left(free, sats, key=_SATS), _SPARE)
    stopped = (attempt for payment in state.driven if payment.stop for attempt in payment.attempts)
    return {
        *(OutPoint(txid, vout) for _, txid, vout in rows),
        *(point for attempt in stopped for point in attempt.inputs),
        *wallet.ledger.refused.objections(state),
    }


def _take(rows: list[tuple[int, bytes, int]], position: int, count: int) -> list[tuple[int, bytes, int]]:
    """Remove and return up to `count` rows on either side of a position, so that equal payments get different coins."""
    around = slice(max(0, position - count), position + count)
    taken = rows[around]
    del rows[around]
    return taken
