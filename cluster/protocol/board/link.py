"""What a machine sends to one run of one peer: a digest, then offers and statements, until all are confirmed."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Iterable
from heapq import heappop, heappush

from cluster.protocol.board.statements import Kept
from cluster.protocol.board.table import Sort
from cluster.protocol.machine.pacing import ATTENDED_PAUSE_MS, Backoff, RateLimit
from cluster.protocol.messages.changes.board import MAX_ROUND, Round, RoundAnswer, SignedStatement
from curve import tagged_hash

_ROUND_BYTES = 256 * 1024
"""A round ends with the statement that passes this size."""

_UNOFFERED = 8
_UNOFFERED_BYTES = 4 * 1024
"""A backlog of so few statements is sent without an offer, if each is this small."""


def digest_of(statements: Iterable[Kept]) -> bytes:
    """Return a digest of a set of statements."""
    return tagged_hash("assent/board/digest", b"".join(sorted(kept.id for kept in statements)))


class Link:
    """One direction of the exchange. A round waits for the answer to the last, unless it has a new stop."""

    def __init__(self, shared: list[Kept], is_current: Callable[[Kept, int], bool]) -> None:
        """`is_current(kept, wall_ms)` returns False for a statement that has expired or was replaced."""
        self.backlog = Backlog(shared)
        self.digest = digest_of(shared)
        self.pause = Backoff(longest_ms=ATTENDED_PAUSE_MS)
        self.unanswered_since_ms: int | None = None
        self._is_current = is_current
        self._digested: list[Kept] | None = shared
        """What `digest` covers, until the peer has answered it."""
        self._offered: set[bytes] = set()
        self._sent: set[bytes] = set()
        self._wanted: set[bytes] = set()
        self._number = 0
        self._last_said_more = True
        self._peer_awaits_stops = True
        self._last_left_some = True
        self._peer_awaits_all = True
        """True until the peer has once been told that it has everything."""
        self._has_new_stop = False
        self._rounds = RateLimit(64, 20)  # far below the transport's limit, which payments share
        self._early_rounds = RateLimit(4, 1_000)

    def add(self, kept: Kept) -> None:
        """Add a statement that was just stored."""
        self.backlog.add(kept)
        self._has_new_stop |= kept.rule.sort is Sort.STOP

    def receive(self, answer: RoundAnswer) -> None:
        """Take the peer's answer to this round or an earlier one."""
        if self._digested is not None and answer.same_digest == self.digest:
            self.backlog.confirm(kept.id for kept in self._digested)
            self._last_said_more &= self.backlog.stop_count > 0
            self._last_left_some &= bool(self.backlog.unconfirmed)
        self._digested = None
        self.backlog.confirm(answer.confirmed)
        for key in sorted(self._offered.intersection(answer.wanted)):
            self._offered.remove(key)
            self._wanted.add(key)
            self.backlog.queue(key)
        if answer.number == self._number:
            self.unanswered_since_ms = None
            self._peer_awaits_stops = self._last_said_more
            self._peer_awaits_all &= self._last_left_some
            self.pause.reset()

    def due_ms(self) -> int | None:
        """Return when `next_round` has something to send, or None if the peer has confirmed everything."""
        unconfirmed = self.backlog.unconfirmed
        self._offered.intersection_update([key for key in self._offered if key in unconfirmed])
        self._sent.intersection_update([key for key in self._sent if key in unconfirmed])
        if self.unanswered_since_ms is not None:
            return (
                min(self.pause.due_ms, self._early_rounds.due_ms) if self._has_new_stop else self.pause.due_ms
            )
        has_queued = len(unconfirmed) > len(self._offered) + len(self._sent)
        owes_all_sent = self._peer_awaits_all and not unconfirmed
        if has_queued or owes_all_sent or (self._peer_awaits_stops and not self.backlog.stop_count):
            return self._rounds.due_ms
        return self.pause.due_ms if unconfirmed else None

    def next_round(self, monotonic_ms: int, wall_ms: int) -> Round | None:
        """Return the round that is due, or None."""
        due_ms = self.due_ms()
        if due_ms is None or monotonic_ms < due_ms:
            return None
        self._rounds.take(monotonic_ms)
        is_early = self.unanswered_since_ms is not None and not self.pause.is_due(monotonic_ms)
        if is_early:
            self._early_rounds.take(monotonic_ms)
        elif self.pause.is_due(monotonic_ms):
            self._requeue()
        self._has_new_stop = False
        self._number += 1
        offered, statements, stops_sent = self._fill(wall_ms)
        self._last_said_more = self.backlog.stop_count > stops_sent
        self._last_left_some = len(self.backlog.unconfirmed) > len(statements)
        if self.unanswered_since_ms is None:
            self.unanswered_since_ms = monotonic_ms
        self.pause.sent(monotonic_ms, sum(len(signed.data) for signed in statements))
        digest = None if self._digested is None else self.digest
        return Round(
            self._number,
            digest,
            tuple(offered),
            tuple(statements),
            self._last_said_more,
            self._last_left_some,
        )

    def _requeue(self) -> None:
        for key in (*sorted(self._offered), *sorted(self._sent)):  # a replay must send the same bytes
            self.backlog.queue(key)
        self._offered.clear()
        self._sent.clear()

    def _fill(self, wall_ms: int) -> tuple[list[bytes], list[SignedStatement], int]:
        """Return the ids to offer, the statements to send, and how many of those are stops."""
        offered: list[bytes] = []
        sent: list[Kept] = []
        is_short = len(self.backlog.unconfirmed) <= _UNOFFERED and self._digested is None
        size = 0
        while len(offered) + len(sent) < MAX_ROUND and size < _ROUND_BYTES and (kept := self.backlog.pop()):
            if not self._is_current(kept, wall_ms):
                self.backlog.confirm([kept.id])
            elif self._may_send(kept, is_short):
                sent.append(kept)
                self._sent.add(kept.id)
                self._wanted.discard(kept.id)
                size += len(kept.signed.data)
            else:
                offered.append(kept.id)
                self._offered.add(kept.id)
        return offered, [kept.signed for kept in sent], sum(kept.rule.sort is Sort.STOP for kept in sent)

    def _may_send(self, kept: Kept, is_short: bool) -> bool:
        # The peer would drop a fact that came before its subject.
        if kept.rule.follows_subject and kept.subject in self._offered:
            return False
        return kept.id in self._wanted or (is_short and len(kept.signed.data) <= _UNOFFERED_BYTES)


# The statements that one peer has not confirmed, in the order in which they travel.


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
