"""Holds our next commitment back for a moment while a batch of HTLCs is under way.

Members sign every HTLC again in each commitment. A peer spreads a batch over several of its own, and an answer to
each would double their work, and split the channel's 30 places into ever smaller batches.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from lightning.wire import messages as wire
from lightning.wire.fields import Message

WAIT_MS = 2_000

BATCH = 8
"""Fewer HTLCs than this are not worth waiting for."""

_UPDATES = wire.UpdateAddHtlc | wire.UpdateFulfillHtlc | wire.UpdateFailHtlc | wire.UpdateFailMalformedHtlc


@dataclass(slots=True)
class Pacing:
    """The two reasons to wait on one connection, each with the time at which it ends."""

    _batch: range = range(0)
    _batch_until_ms: int = 0
    _peer_until_ms: int = 0

    def note_added(self, ids: range, now_ms: int) -> None:
        """Take the ids of the HTLCs that our new commitment adds."""
        if len(ids) >= BATCH:
            self._batch, self._batch_until_ms = ids, now_ms + WAIT_MS

    def note_taken(self, unread: Iterable[Message], now_ms: int) -> None:
        """Take the messages behind a commitment of the peer. If it will sign more, wait for that, but only once."""
        has_more = sum(isinstance(message, _UPDATES) for message in unread) >= BATCH
        self._peer_until_ms = now_ms + WAIT_MS if has_more and now_ms >= self._peer_until_ms else 0

    def waits(self, open_ids: Iterable[int], now_ms: int, *, is_answering: bool = False) -> bool:
        """Return True if our commitment should wait. `open_ids` are those of our open HTLCs.

        A peer that `is_answering` has sent updates that the log has yet to take, and gets twice the time.
        """
        if now_ms < self._peer_until_ms:
            return True
        until_ms = self._batch_until_ms + is_answering * WAIT_MS
        return now_ms < until_ms and sum(each in self._batch for each in open_ids) >= BATCH
