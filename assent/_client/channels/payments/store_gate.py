"""Withholds each signed order until the state store holds its record, without ever waiting for the store."""

from __future__ import annotations

import time
from collections.abc import Sequence

from assent._client.channels.kept import has_store, indexed_height, is_kept_to, never_confirmed
from assent._client.channels.news_line import NewsLine
from assent._client.payment_state.database.channel_index import Requested
from assent._client.payment_state.ledger import Ledger
from cluster.devices.queries.host_call import HostCall
from cluster.features.channels.protocol.clients.payments import MAX_BATCH, AskPayments
from cluster.protocol.records.client.payments import ChannelRequestRecord

__all__ = ["StoreGate"]

_ASK_EVERY_S = 4.0


class StoreGate:
    """Chooses the open requests that may go to the host. Without a store, all may."""

    def __init__(self, ledger: Ledger, line: NewsLine) -> None:
        self._ledger = ledger
        self._line = line
        self._heights: dict[bytes, int] = {}
        """For each open request, the log's height when it was first seen."""
        self._withdrawable: set[bytes] = set()
        self._awaited: int | None = None
        self._question: HostCall | None = None
        self._ask_at = 0.0

    @property
    def is_waiting(self) -> bool:
        """True if the last call of `passing` has withheld a request."""
        return self._awaited is not None

    def has_opened(self) -> bool:
        """Return True if a withheld request would pass now."""
        return self._awaited is not None and is_kept_to(self._ledger, self._awaited)

    def passing(self, requested: Sequence[Requested]) -> Sequence[Requested]:
        """Return those of all open requests that may be sent, and start the upload for the others."""
        if not self._heights and not (requested and has_store(self._ledger)):
            return requested
        newest = indexed_height(self._ledger)
        heights = {row.request_id: self._heights.get(row.request_id, newest) for row in requested}
        self._heights = heights
        descending = sorted(set(heights.values()), reverse=True)
        kept = next((height for height in descending if is_kept_to(self._ledger, height)), -1)
        unkept = [row for row in requested if heights[row.request_id] > kept]
        self._note_withdrawable([row for row in unkept if row.is_stopped])
        withheld = dict.fromkeys(row.request_id for row in unkept if row.request_id not in self._withdrawable)
        self._awaited = min(map(heights.__getitem__, withheld), default=None)
        self._ask_about(tuple(withheld)[:MAX_BATCH])
        return [row for row in requested if row.request_id not in withheld]

    def _note_withdrawable(self, stopped: Sequence[Requested]) -> None:
        """Let a withdrawal pass if its order may have left before.

        A withdrawal carries the signed order. A hostile host could pay one that no standby would know of.
        """
        ids = {row.request_id for row in stopped}
        self._withdrawable &= ids
        self._withdrawable |= {row.request_id for row in stopped if row.progress}
        if ids - self._withdrawable:
            records = never_confirmed(self._ledger, "payment-channel-request")
            unsent = {record.request_id for record in records if isinstance(record, ChannelRequestRecord)}
            self._withdrawable |= ids - unsent

    def _ask_about(self, ids: tuple[bytes, ...]) -> None:
        """Learn the results of orders that an earlier process has sent, without repeating them."""
        is_due = time.monotonic() >= self._ask_at
        if self._question is not None and (is_due or not ids):
            self._question.end()
            self._question = None
        if ids and is_due:
            self._question = self._line.send(AskPayments(ids))
            self._ask_at = time.monotonic() + _ASK_EVERY_S
