"""The requests that a machine keeps in memory, and the quota on each client.

A client can create thousands of requests, each with half a megabyte of PSBT. So an ended request is reduced to
a small summary (`Trace`) without its PSBT. A signed request is reduced at once, and a failed one after an hour,
since someone may ask why it failed. The replay at start-up reduces requests without parsing their PSBTs.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import Enum, auto
from typing import Protocol

from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.messages.states import StatusState
from cluster.protocol.records.log import Body
from cluster.protocol.records.past import RecordLog, request_mark
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.payment_orders import carries_order
from cluster.protocol.requests.proof_requests import carries_proof
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.charter import Charter

FAILED_WINDOW_MS = 3_600_000
"""How long a failed request counts against its client and is kept in full: one hour."""

MAY_BE_SIGNED = "may-be-signed"
"""The state of a request at a node that has sent its partial signatures."""

HALFWAY = frozenset({MAY_BE_SIGNED, StatusState.COSIGNING})
"""The states of a partly signed request. It never expires, so it is kept in full until it ends."""

HALFWAY_WINDOW_MS = 30 * 86_400_000
"""How long a partly signed request counts against its client, since the last signer may never sign: 30 days."""

SPARE_SESSIONS = 30
"""The sessions allowed per request beyond the n-t+1 that robust signing needs, to allow for node restarts."""


def max_sessions(charter: Charter) -> int:
    """Return the limit on signing attempts (sessions) for one request between one coordinator and one node."""
    return SPARE_SESSIONS + max(charter.n - charter.t, 0) + 1


def used_up(charter: Charter, *, signed: int, ordered: int, coordinators: int) -> bool:
    """Return True if a node must refuse a coordinator any more signing attempts for one request.

    `ordered` counts this coordinator's attempts since the node started. `signed` counts all attempts ever, by
    any coordinator. Even if `signed` is over its limit, each coordinator gets the n-t+1 attempts that it needs
    to succeed despite faulty signers, because earlier attempts may have been another coordinator's.
    """
    most = max_sessions(charter)
    spare = signed < most * max(1, coordinators)
    return ordered >= (most if spare else most - SPARE_SESSIONS)


class Purpose(Enum):
    """What a request asks for. Each purpose has a quota of its own, so that none can hold up a rescue."""

    TRANSACTION = auto()
    CHANNEL_PAYMENT = auto()
    PROOF = auto()

    @classmethod
    def of(cls, request: Message) -> Purpose:
        """Return the purpose of a request, without parsing it."""
        if carries_order(request):
            return cls.CHANNEL_PAYMENT
        return cls.PROOF if carries_proof(request) else cls.TRANSACTION


@dataclass(frozen=True, slots=True)
class Quota:
    """Limits on the number and total size of one client's requests. A client at a limit is told to retry later.

    Separate limits cover open requests, partly signed ones of the last 30 days (`halfway`), and failures of the
    last hour. They bound memory, which holds open and partly signed requests, and disk, which holds all for
    ever. Fewer proofs may be open (`proofs`), because a few bytes ask for hundreds of signatures.
    """

    open: int = 1_000
    open_bytes: int = 16 * 1024 * 1024
    halfway: int = 256
    halfway_bytes: int = 16 * 1024 * 1024
    failed: int = 256
    failed_bytes: int = 16 * 1024 * 1024
    proofs: int = 64


class HasQuota(Protocol):
    """Anything that limits requests by a `Quota`."""

    quota: Quota


@dataclass(slots=True)
class Trace:
    """The summary that is kept of an ended request."""

    request_id: bytes
    wallet_id: bytes
    client: bytes
    made_at_ms: int
    expires_at_ms: int
    state: str = StatusState.OPEN
    codes: tuple[str, ...] = ()


class FullRequest(Protocol):
    """A request that is still kept with its parsed PSBT, such as a node's `Ticket` or a coordinator's `Job`."""

    @property
    def subject(self) -> Subject:
        """The parsed request."""

    @property
    def request(self) -> SignedMessage:
        """The client's signed request."""

    @property
    def made_at_ms(self) -> int:
        """The wall time at which the request arrived."""

    @property
    def state(self) -> str:
        """The state of the request."""


def _is_hex(text: str) -> bool:
    return not set(text) - set("0123456789abcdef")


@dataclass(frozen=True, slots=True)
class _Failure:
    request_id: bytes
    made_at_ms: int
    size: int
    purpose: Purpose


class RequestStore[W: FullRequest, T: Trace]:
    """A machine's signing requests by id. `whole` holds full requests, and `ended` holds summaries of finished
    ones.

    A summary stays in memory for `kept_ms` after the request expires. The next log snapshot then leaves it on
    disk only.
    """

    def __init__(self, traced: Callable[[W], T], chain: RecordLog) -> None:
        self.quota = Quota()
        self.kept_ms = FAILED_WINDOW_MS
        self.chain = chain
        self.whole: dict[bytes, W] = {}
        self.ended: dict[bytes, T] = {}
        self.away: Counter[str] = Counter()
        self.chosen: frozenset[bytes] = frozenset()
        self._make_trace = traced
        self._failures: dict[bytes, list[_Failure]] = {}
        self._expiries: list[tuple[int, bytes]] = []

    def add(self, item: W) -> None:
        """Add a new request."""
        self.whole[item.subject.request_id] = item

    def failed(self, item: W, until_ms: int) -> None:
        """Count a failed request against its client, and keep it in full until `until_ms`."""
        subject = item.subject
        size = len(item.request.letter)
        self.count_failure(subject.client, subject.request_id, item.made_at_ms, size, self._purpose(item))
        self.keep_until(subject.request_id, until_ms)

    def count_failure(
        self, client: bytes, request_id: bytes, made_at_ms: int, size: int, purpose: Purpose
    ) -> None:
        """Count a failed request of `size` bytes against its client."""
        self._failures.setdefault(client, []).append(_Failure(request_id, made_at_ms, size, purpose))

    def keep_until(self, request_id: bytes, until_ms: int) -> None:
        """Keep a failed request in full until `until_ms`."""
        heapq.heappush(self._expiries, (until_ms, request_id))

    def reopen(self, request_id: bytes) -> None:
        """Cancel the scheduled removal of a failed request's details, because the request is open again."""
        self._expiries = [expiry for expiry in self._expiries if expiry[1] != request_id]
        heapq.heapify(self._expiries)

    def forgive(self, client: bytes, request_id: bytes) -> None:
        """Stop counting a request as failed."""
        remaining = [f for f in self._failures.get(client, []) if f.request_id != request_id]
        self._failures[client] = remaining

    def end(self, item: W) -> None:
        """Replace an ended request's full state with a short summary."""
        if self.whole.pop(item.subject.request_id, None) is not None:
            self.ended[item.subject.request_id] = self._make_trace(item)

    def due(self, wall_ms: int) -> Iterator[bytes]:
        """Yield, once each, the ids of the failed requests whose retention has ended."""
        while self._expiries and self._expiries[0][0] <= wall_ms:
            yield heapq.heappop(self._expiries)[1]

    def sweep(self, wall_ms: int) -> None:
        """Free memory by replacing failed requests with short summaries once their retention time has passed."""
        for request_id in self.due(wall_ms):
            item = self.whole.get(request_id)
            if item is not None and item.state not in {StatusState.OPEN, *HALFWAY}:
                self.end(item)

    def crowded(self, client: bytes, wall_ms: int, purpose: Purpose = Purpose.TRANSACTION) -> bool:
        """Return True if a client has reached its quota of open, partly signed or recently failed requests."""
        failures = [f for f in self._failures.get(client, []) if f.made_at_ms > wall_ms - FAILED_WINDOW_MS]
        self._failures[client] = failures
        failures = [failure for failure in failures if failure.purpose is purpose]
        mine = [i for i in self.whole.values() if self._client(i) == client and self._purpose(i) is purpose]
        since_ms = wall_ms - HALFWAY_WINDOW_MS
        halfway = [
            len(item.request.letter) for item in mine if item.state in HALFWAY and item.made_at_ms > since_ms
        ]
        waiting = [len(item.request.letter) for item in mine if item.state == StatusState.OPEN]
        return (
            len(waiting) >= self.quota.open
            or (purpose is Purpose.PROOF and len(waiting) + len(halfway) >= self.quota.proofs)
            or sum(waiting) >= self.quota.open_bytes
            or len(halfway) >= self.quota.halfway
            or sum(halfway) >= self.quota.halfway_bytes
            or len(failures) >= self.quota.failed
            or sum(failure.size for failure in failures) >= self.quota.failed_bytes
        )

    def _client(self, item: W) -> bytes:
        return item.subject.client

    def _purpose(self, item: W) -> Purpose:
        if item.subject.is_channel_payment:
            return Purpose.CHANNEL_PAYMENT
        return Purpose.TRANSACTION if item.subject.proof is None else Purpose.PROOF

    # Archived requests.

    def trace(self, request_id: bytes) -> T | None:
        """Return an ended request's summary, from memory or disk. Return None if it is unknown or has not ended."""
        if request_id in self.whole or request_id in self.ended:
            return self.ended.get(request_id)
        trace = self._load_trace(request_mark(request_id))
        return None if trace is None or trace.request_id != request_id else trace

    def traces(self, prefix: str) -> Iterator[T]:
        """Yield the summaries of the ended requests whose ids begin with the hex `prefix`."""
        yield from (trace for request_id, trace in self.ended.items() if request_id.hex().startswith(prefix))
        full_bytes = prefix[: len(prefix) // 2 * 2]
        for mark in self.chain.requests(bytes.fromhex(full_bytes)[:16]) if _is_hex(prefix) else ():
            trace = self._load_trace(mark)
            if (
                trace is not None
                and trace.request_id not in self.ended
                and trace.request_id not in self.whole
                and trace.request_id.hex().startswith(prefix)
            ):
                yield trace

    def _load_trace(self, mark: bytes) -> T | None:
        """Rebuild the summary of a request that is no longer in memory, from the records indexed under `mark`."""
        records = tuple(self.chain.find(mark))
        if not records:
            return None
        scratch = self._another()
        for record in reversed(records):
            scratch.apply(read(record), record.wallet_id)
        for item in list(scratch.whole.values()):
            scratch.end(item)
        return next(iter(scratch.ended.values()), None)

    def _another(self) -> RequestStore[W, T]:
        """Return an empty store of the same type, in which to replay one request."""
        raise NotImplementedError

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the stored requests from a new or replayed log record. Subclasses must implement this."""
        raise NotImplementedError

    def keeps(self, request_id: bytes) -> bool:
        """Return True if a request is in memory and is not due to be dropped at the next log snapshot."""
        return request_id in self.whole or (request_id in self.ended and request_id not in self.chosen)

    def put_away(self, snapshot: SnapshotRecord) -> None:
        """Free the memory of the finished requests that `snapshot` archived (`chosen`). They remain on disk."""
        for request_id in self.chosen:
            del self.ended[request_id]
        self.chosen, self.away = frozenset(), Counter(dict(snapshot.ended))

    def archived_counts(self) -> Counter[str]:
        """Count by state the ended requests that are only on disk, or will be after the next log snapshot."""
        return self.away + Counter(self.ended[request_id].state for request_id in self.chosen)

    def counts(self) -> Counter[str]:
        """Return the number of requests in each state, including archived ones."""
        states = [item.state for item in self.whole.values()] + [t.state for t in self.ended.values()]
        return Counter(states) + self.away
