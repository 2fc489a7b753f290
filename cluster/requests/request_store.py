"""Requests as a machine keeps them: those in work whole, the ended ones in a few words; and what one client may have.

Everybody may end requests by the thousand, each with half a megabyte of PSBT. So an ended one keeps neither PSBT
nor Subject, only its trace: now, for an hour after it failed (somebody may ask why) or at once after it was signed;
at a start, without being read at all.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Generic, Protocol, TypeVar

from cluster.messages.kinds import SignedMessage
from cluster.messages.states import Told
from cluster.records.journal import read
from cluster.records.log import Body
from cluster.records.past import RecordLog, request_mark
from cluster.records.snapshots import SnapshotRecord
from cluster.requests.subject import Subject
from cluster.wallets.charter import Charter

FAILED_WINDOW_MS = 3_600_000
"""How long failed requests count, and are kept whole: one hour."""

MAY_BE_SIGNED = "may-be-signed"
"""The state of a request at a node that has given its part."""

HALFWAY = frozenset({MAY_BE_SIGNED, Told.COSIGNING})
"""The states of what some have signed and others have not: it never expires, so it is kept whole until it ends."""

HALFWAY_WINDOW_MS = 30 * 86_400_000
"""How long that counts against its client: thirty days, as the last signer may never sign."""

SPARE_SESSIONS = 30
"""How many sessions of one request there may be beyond the n-t+1 that robust signing needs: nodes restart."""


def most_sessions(charter: Charter) -> int:
    """How many sessions of one request a coordinator orders, and how many a node signs in for it."""
    return SPARE_SESSIONS + max(charter.n - charter.t, 0) + 1


def used_up(charter: Charter, *, signed: int, ordered: int, coordinators: int) -> bool:
    """Whether a node that `signed` in so many sessions, of them so many `ordered` by one, signs no more for that one.

    Who ordered those of earlier runs is unknown: when they are too many, each still has what robust signing needs.
    """
    most = most_sessions(charter)
    spare = signed < most * max(1, coordinators)
    return ordered >= (most if spare else most - SPARE_SESSIONS)


@dataclass(frozen=True, slots=True)
class Quota:
    """What one client may have: so many and so many bytes open, the same of thirty days signed by some and not by all,
    and the same that failed within the hour.

    The first two are kept whole in memory, and each is on the disk for good; with more, the client is answered Busy.
    """

    open: int = 1_000
    open_bytes: int = 16 * 1024 * 1024
    halfway: int = 256
    halfway_bytes: int = 16 * 1024 * 1024
    failed: int = 256
    failed_bytes: int = 16 * 1024 * 1024


class HasQuota(Protocol):
    """A machine that keeps requests within a quota."""

    quota: Quota


@dataclass(slots=True)
class Trace:
    """What is left of a request."""

    request_id: bytes
    wallet_id: bytes
    client: bytes
    made_at_ms: int
    expires_at_ms: int
    state: str = Told.OPEN
    codes: tuple[str, ...] = ()


class Whole(Protocol):
    """A request with its Subject: a node's ticket, a coordinator's job."""

    @property
    def subject(self) -> Subject:
        """What it is about."""

    @property
    def request(self) -> SignedMessage:
        """The client's letter."""

    @property
    def made_at_ms(self) -> int:
        """When it came."""

    @property
    def state(self) -> str:
        """How far it is."""


def _is_hex(text: str) -> bool:
    return not set(text) - set("0123456789abcdef")


W = TypeVar("W", bound=Whole)
T = TypeVar("T", bound=Trace)


@dataclass(frozen=True, slots=True)
class _Failure:
    request_id: bytes
    made_at_ms: int
    size: int


class RequestStore(Generic[W, T]):
    """The requests of one machine, by request id.

    So long after it has expired an ended one is kept in memory (`kept_ms`); then a snapshot may put it away.
    """

    def __init__(self, traced: Callable[[W], T], chain: RecordLog) -> None:
        self.quota = Quota()
        self.kept_ms = FAILED_WINDOW_MS
        self.chain = chain
        self.whole: dict[bytes, W] = {}
        self.ended: dict[bytes, T] = {}
        self.away: Counter[str] = Counter()
        self.chosen: frozenset[bytes] = frozenset()
        self._traced = traced
        self._failures: dict[bytes, list[_Failure]] = {}
        self._leaving: list[tuple[int, bytes]] = []

    def add(self, item: W) -> None:
        """One that is new."""
        self.whole[item.subject.request_id] = item

    def failed(self, item: W, until_ms: int) -> None:
        """It came to nothing: it counts against its client, and is kept whole until then."""
        subject = item.subject
        self.count_failure(subject.client, subject.request_id, item.made_at_ms, len(item.request.letter))
        self.keep_until(subject.request_id, until_ms)

    def count_failure(self, client: bytes, request_id: bytes, made_at_ms: int, size: int) -> None:
        """A request of so many bytes came to nothing."""
        self._failures.setdefault(client, []).append(_Failure(request_id, made_at_ms, size))

    def keep_until(self, request_id: bytes, until_ms: int) -> None:
        """Keep one that has failed whole until then."""
        heapq.heappush(self._leaving, (until_ms, request_id))

    def keep_on(self, request_id: bytes) -> None:
        """It is open again: nothing is to be swept at the time at which it would have left."""
        self._leaving = [one for one in self._leaving if one[1] != request_id]
        heapq.heapify(self._leaving)

    def forgive(self, client: bytes, request_id: bytes) -> None:
        """It did not fail after all."""
        kept = [f for f in self._failures.get(client, []) if f.request_id != request_id]
        self._failures[client] = kept

    def end(self, item: W) -> None:
        """Keep no more than its trace."""
        if self.whole.pop(item.subject.request_id, None) is not None:
            self.ended[item.subject.request_id] = self._traced(item)

    def due(self, wall_ms: int) -> Iterator[bytes]:
        """The requests that were to be kept until now; each is named once."""
        while self._leaving and self._leaving[0][0] <= wall_ms:
            yield heapq.heappop(self._leaving)[1]

    def sweep(self, wall_ms: int) -> None:
        """End what failed long enough ago; what is open again stays."""
        for request_id in self.due(wall_ms):
            item = self.whole.get(request_id)
            if item is not None and item.state not in {Told.OPEN, *HALFWAY}:
                self.end(item)

    def crowded(self, client: bytes, wall_ms: int) -> bool:
        """Whether a client has too much open or halfway, or too much that failed lately, to be listened to."""
        failures = [f for f in self._failures.get(client, []) if f.made_at_ms > wall_ms - FAILED_WINDOW_MS]
        self._failures[client] = failures
        mine = [item for item in self.whole.values() if self._client(item) == client]
        since_ms = wall_ms - HALFWAY_WINDOW_MS
        halfway = [
            len(item.request.letter) for item in mine if item.state in HALFWAY and item.made_at_ms > since_ms
        ]
        waiting = [len(item.request.letter) for item in mine if item.state == Told.OPEN]
        return (
            len(waiting) >= self.quota.open
            or sum(waiting) >= self.quota.open_bytes
            or len(halfway) >= self.quota.halfway
            or sum(halfway) >= self.quota.halfway_bytes
            or len(failures) >= self.quota.failed
            or sum(failure.size for failure in failures) >= self.quota.failed_bytes
        )

    def _client(self, item: W) -> bytes:
        return item.subject.client

    # What only the disk still knows.

    def trace(self, request_id: bytes) -> T | None:
        """What is left of a request that has ended; None where none of this id has."""
        if request_id in self.whole or request_id in self.ended:
            return self.ended.get(request_id)
        trace = self._recall(request_mark(request_id))
        return None if trace is None or trace.request_id != request_id else trace

    def traces(self, prefix: str) -> Iterator[T]:
        """Those of the ended requests whose ids begin with these hex digits."""
        yield from (trace for request_id, trace in self.ended.items() if request_id.hex().startswith(prefix))
        whole = prefix[: len(prefix) // 2 * 2]
        for mark in self.chain.requests(bytes.fromhex(whole)[:16]) if _is_hex(prefix) else ():
            trace = self._recall(mark)
            if (
                trace is not None
                and trace.request_id not in self.ended
                and trace.request_id not in self.whole
                and trace.request_id.hex().startswith(prefix)
            ):
                yield trace

    def _recall(self, mark: bytes) -> T | None:
        """Read again what the records say of a request that was put away."""
        records = tuple(self.chain.find(mark))
        if not records:
            return None
        alone = self._another()
        for record in reversed(records):
            alone.apply(read(record), record.wallet_id)
        for item in list(alone.whole.values()):
            alone.end(item)
        return next(iter(alone.ended.values()), None)

    def _another(self) -> RequestStore[W, T]:
        """An empty shelf of the same kind, on which one request is read again."""
        raise NotImplementedError

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Change the state by one record: as it is noted, and again when a restart reads it."""
        raise NotImplementedError

    def keeps(self, request_id: bytes) -> bool:
        """Whether a request stays in memory once those that were chosen are put away."""
        return request_id in self.whole or (request_id in self.ended and request_id not in self.chosen)

    def put_away(self, kept: SnapshotRecord) -> None:
        """From here on only the disk knows those that were chosen.

        When records are read again none is: what was put away is not among them.
        """
        for request_id in self.chosen:
            del self.ended[request_id]
        self.chosen, self.away = frozenset(), Counter(dict(kept.ended))

    def counts_away(self) -> Counter[str]:
        """How many requests are in which state, of those put away and those that were chosen."""
        return self.away + Counter(self.ended[request_id].state for request_id in self.chosen)

    def counts(self) -> Counter[str]:
        """How many requests are in each state."""
        states = [item.state for item in self.whole.values()] + [t.state for t in self.ended.values()]
        return Counter(states) + self.away
