"""Counts a wallet's unfinished payments, for monitoring."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from assent._client.payment_state.rules.model import OPEN, Status
from assent._client.syncing.state import SyncedWallet
from cluster.protocol.records.client.payments import StopReason

__all__ = ["PaymentCounts", "count_payments"]

_KEPT_MEMBERS = """
SELECT count(*) FROM batch_member m CROSS JOIN payment_queue q ON q.payment = m.member
WHERE m.batch = ?1 AND q.batch = ?1
"""


class PaymentCounts(Struct, frozen=True):
    """The number of payments in each status whose result is not final, and when the oldest open one was started."""

    by_status: dict[Status, int]
    oldest_open_ms: int | None


def count_payments(wallet: SyncedWallet) -> PaymentCounts:
    """Count the payments that are not final. The members of a batch count, and the batch itself does not."""
    index, state = wallet.ledger.index, wallet.ledger.state()
    counts = dict.fromkeys(Status, 0)
    counts[Status.QUEUED], oldest_ms = index.queue.waiting()
    started_ms = [] if oldest_ms is None else [oldest_ms]
    for payment in state.driven:
        is_duplicate = (
            payment.members and payment.stop is not None and payment.stop.reason is StopReason.DUPLICATE
        )
        if payment.is_waiting or is_duplicate or state.is_final(payment):
            continue
        status = state.status(payment)
        has_lost_members = payment.members and payment.stop is not None and status is not Status.CONFIRMED
        kept = (
            wallet.book.scalar(_KEPT_MEMBERS, payment.id) if has_lost_members else len(payment.members) or 1
        )
        counts[status] += kept
        if status in OPEN:
            first = index.load(payment.members[0]) if payment.members else None
            started_ms.append((first or payment).record.at_ms)
    for status, count, first_ms in _through_channels(wallet):
        counts[status] += count
        started_ms += [first_ms] if status in OPEN else []
    return PaymentCounts(counts, min(started_ms, default=None))


def _through_channels(wallet: SyncedWallet) -> Iterator[tuple[Status, int, int]]:
    """Yield groups of unfinished payments: their status, their number, and when the oldest was started."""
    channels = wallet.ledger.index.channels
    counts = {requested.payment: 1 for requested in channels.requested()}
    for token in channels.waiting_tokens():
        counts |= dict.fromkeys(channels.waiting(token, 1), channels.count_waiting(token))
    state = wallet.ledger.state_of(*counts)
    for payment_id, count in counts.items():
        payment = state.payments[payment_id]
        yield state.status(payment), count, payment.record.at_ms
