"""Gives an `unexplained` amount its lasting date, once the client has booked all that it can learn."""

from __future__ import annotations

import time

from assent._client.books.channel_rows import ChannelRows
from assent._client.channels.accounting.movements import MovementWatch
from assent._client.channels.capacity import refresh_capacity
from assent._client.channels.news_line import NewsLine
from assent._client.payment_state.forwards import pending_forwards
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.by_channel import UNDECIDED
from assent._client.syncing.state import SyncedWallet
from cluster.features.channels.protocol.clients.requests import Status

__all__ = ["UnexplainedWatch", "date_unexplained"]

_EVERY_S = 300.0
"""The shortest pause between two comparisons by the service, since each reads the whole history."""


class UnexplainedWatch:
    """Compares the books with the figures when nothing has moved between two statuses."""

    def __init__(self, ledger: Ledger, line: NewsLine, movements: MovementWatch) -> None:
        self._ledger, self._line, self._movements = ledger, line, movements
        self._height: int | None = None
        self._compared: tuple[int, int] | None = None
        self._due_at = 0.0

    def take(self, status: Status) -> None:
        """Take a verified status whose figures have just been stored."""
        before, self._height = self._height, status.state.height
        heights = status.state.height, self._ledger.book.height
        if before != self._height or heights == self._compared or time.monotonic() < self._due_at:
            return
        if _has_caught_up(self._ledger, self._line, status) and self._movements.has_read(status):
            self._compared, self._due_at = heights, time.monotonic() + _EVERY_S
            _store_sum(self._ledger)


def date_unexplained(wallet: SyncedWallet, line: NewsLine, status: Status) -> None:
    """Do the same for a command that has read all lists since it got `status`."""
    with wallet.book.reading():
        channels = ChannelRows(wallet.ledger)
        if not channels.differences().undated_msat:
            return
        has_chain = channels.agrees_with_chain()
    if not has_chain:
        wallet.sync()
    movements = MovementWatch(wallet.ledger, line)
    watch = UnexplainedWatch(wallet.ledger, line, movements)
    watch.take(status)
    if (again := refresh_capacity(wallet, line)) is not None:
        watch.take(again)
        movements.catch_up(again, 0.0)  # notes that the list had nothing more by then


def _has_caught_up(ledger: Ledger, line: NewsLine, status: Status) -> bool:
    """Return True unless a receipt, a payment or a forward may be in only one of the figures and the books."""
    state = status.state
    is_settling = any(not it.preimage for it in state.accepted) or any(it.preimage for it in state.payments)
    if status.refused or is_settling:
        return False
    cursors = ledger.book.rows("SELECT cursor FROM receipt_list WHERE host = ?", line.host.identity)
    if (status.receipts_end and (status.receipts_end,) not in cursors) or pending_forwards(ledger.book)[0]:
        return False
    in_flight = {held.payment.id for held in state.payments}
    return all(
        row.request_id in in_flight or row.progress == UNDECIDED for row in ledger.index.channels.requested()
    )


def _store_sum(ledger: Ledger) -> None:
    with ledger.book.reading():
        record = ChannelRows(ledger).sum_to_store()
    if record is not None:
        ledger.append([record])
