"""The statements that one peer has not confirmed, in the order in which they travel."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable
from heapq import heappop, heappush

from cluster.protocol.board.statements import Kept
from cluster.protocol.board.table import Sort


class Backlog:
    """Stops go first, the last stored first, and authors take turns, so that no flood delays another's stop."""

    def __init__(self, statements: Iterable[Kept] = ()) -> None:
        """`statements`, like those added later, are in the order of storing."""
        self.unconfirmed: dict[bytes, Kept] = {}
        self._stops = OrderedDict[bytes, int]()
        self._queues: dict[Sort, OrderedDict[bytes, list[tuple[int, bytes]]]] = {
            sort: OrderedDict() for sort in Sort
        }
        for kept in statements:
            self.add(kept)

    def add(self, kept: Kept) -> None:
        """Add a statement that was just stored."""
        self.unconfirmed[kept.id] = kept
        if kept.rule.sort is Sort.STOP:
            self._stops[kept.id] = kept.number
        self.queue(kept.id)

    def queue(self, key: bytes) -> None:
        """Let `pop` return a statement again, unless it has been confirmed."""
        if (kept := self.unconfirmed.get(key)) is not None:
            heappush(self._queues[kept.rule.sort].setdefault(kept.author, []), (-kept.number, key))

    def confirm(self, keys: Iterable[bytes]) -> None:
        """Forget the statements with these ids."""
        for key in keys:
            self.unconfirmed.pop(key, None)
            self._stops.pop(key, None)

    def pop(self) -> Kept | None:
        """Return the next statement to offer or send, or None. It stays unconfirmed."""
        for by_author in self._queues.values():
            while by_author:
                author, queued = by_author.popitem(last=False)
                key = heappop(queued)[1]
                if queued:
                    by_author[author] = queued
                if key in self.unconfirmed:
                    return self.unconfirmed[key]
        return None

    @property
    def stop_count(self) -> int:
        """The number of unconfirmed stops."""
        return len(self._stops)

    def has_stop(self, before: int) -> bool:
        """Return True if a stop with a number up to `before` is unconfirmed."""
        return bool(self._stops) and next(iter(self._stops.values())) <= before
