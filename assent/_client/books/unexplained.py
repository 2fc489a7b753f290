"""Finds what the channels hold beyond the other rows of the books, and since when.

A `ChannelSumRecord` holds what all Lightning payments, receipts and forwards until its time must add up to. Its row is
what they lack, so one that is booked late and dated earlier takes its amount out of that row.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable
from typing import NamedTuple

from assent._client.payment_state.forwards import all_forwards
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.payments import InvoicePaidRecord

__all__ = ["Amount", "Differences", "differences", "newer_receipts_msat"]

Amount = tuple[int, int]
"""A Unix time in ms, and a change of what is ours in channels, in msat."""


class Differences(NamedTuple):
    """The differences that have their dates, and the rest. `is_ahead` says that a payment is newer than the figures."""

    dated: list[Amount]
    undated_msat: int
    is_ahead: bool


def differences(book: WalletDb, due_msat: int, as_of_ms: int, amounts: Iterable[Amount]) -> Differences:
    """Compare the payments and receipts `amounts`, and the forwards, with the stored sums and with `due_msat`."""
    stored = book.rows("SELECT at_ms, msat FROM channel_sum WHERE at_ms <= ? ORDER BY at_ms", as_of_ms)
    times_ms, parts_msat = [at_ms for at_ms, _ in stored], [0] * (len(stored) + 1)
    newer = []
    for at_ms, msat in amounts:
        parts_msat[bisect_left(times_ms, at_ms)] += msat
        if at_ms // 1000 >= as_of_ms // 1000:
            newer.append((at_ms, msat))
    if stored:
        for forward in all_forwards(book):
            parts_msat[bisect_left(times_ms, forward.at_ms)] += forward.received_msat - forward.sent_msat
    else:
        parts_msat[0] += book.scalar("SELECT coalesce(sum(msat), 0) FROM forward")
    dated, booked_msat = [], 0
    for (at_ms, sum_msat), part_msat in zip(stored, parts_msat, strict=False):
        if missing_msat := sum_msat - booked_msat - part_msat:
            dated.append((at_ms, missing_msat))
        booked_msat = sum_msat
    undated_msat = _without_newer(due_msat - booked_msat - parts_msat[-1], newer)
    return Differences(dated, undated_msat, any(at_ms > as_of_ms for at_ms, _ in newer))


def newer_receipts_msat(book: WalletDb, as_of_ms: int) -> int:
    """Return the sum of the receipts that the channels' next figures will include."""
    own = book.rows("SELECT paid FROM own_invoice WHERE moved_ms > ?", as_of_ms)
    others = book.rows("SELECT msat FROM movement WHERE moved_ms > ? AND msat > 0", as_of_ms)
    own_msat = sum(decode(paid, InvoicePaidRecord).received_msat for (paid,) in own)
    return own_msat + sum(int(msat) for (msat,) in others)


def _without_newer(missing_msat: int, newer: list[Amount]) -> int:
    """Return 0 if all is explained without the newest amounts, since the figures may not include those yet."""
    rest_msat = missing_msat
    for _, msat in sorted(newer, reverse=True):
        if not (rest_msat := rest_msat + msat):
            return 0
    return missing_msat
