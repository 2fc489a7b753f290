"""The requests of a coordinator, one job each, and what records say of them.

Life of a request: `open`, perhaps `cosigning` (a co-signer is to sign last), then `final` (a verified
transaction), or `refused` (no quorum is left), `expired` or `closed`. What has ended is kept as a trace
(`cluster.requests.request_store`).

A request is proposed before it is read here, and read at the next event, while the nodes read it: so until then it is
`unread`. One that turns out to be senseless leaves no more than a record.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from cluster.coordinator.job import Job, State
from cluster.messages.codec import header_of, open_inner
from cluster.messages.kinds import Final, Kind, SignedMessage, SignerPart
from cluster.records.journal import (
    ClosedRecord,
    ComplaintRecord,
    CosigningRecord,
    FinalRecord,
    PersonSaidRecord,
    RequestRecord,
)
from cluster.records.log import Body
from cluster.records.past import RecordLog
from cluster.records.snapshots import SnapshotRecord
from cluster.requests.request_store import FAILED_WINDOW_MS, RequestStore, Trace
from cluster.requests.subject import understand
from cluster.wallets.wallet import Wallet

MAX_OPEN = 4_000
"""How many requests may be open at once; one more is answered Busy."""

SENSELESS = "rejected"
"""The code of the record that ends a request which was stored and makes no sense: as if it had never come."""

_STATES = {"refused": State.REFUSED, "request-expired": State.EXPIRED}  # by the code of a closed request


@dataclass(slots=True)
class JobTrace(Trace):
    """What is left of a job, how it ended; or one that is stored and not read yet, then with its `request`.

    `next_indexes` are those of its wallet when it came: what counted as the wallet's own then does so for good.
    """

    request: SignedMessage | None = None
    next_indexes: tuple[int, int] = (0, 0)
    final: Final | None = None
    parts: tuple[SignerPart, ...] = ()


class Jobs(RequestStore[Job, JobTrace]):
    """The requests of one coordinator."""

    def __init__(self, wallets: Mapping[bytes, Wallet], chain: RecordLog) -> None:
        super().__init__(_trace, chain)
        self._wallets = wallets
        self.unread: dict[bytes, JobTrace] = {}
        self._senseless_at_ms: dict[bytes, int] = {}
        self._senseless: dict[bytes, bytes] = {}

    def open(self) -> list[Job]:
        """Those that have not ended, oldest first."""
        return [job for job in self.whole.values() if job.state == State.OPEN]

    def room_for(self, client: bytes, wall_ms: int) -> bool:
        """Whether there is room for one more request of a client."""
        return len(self.open()) < MAX_OPEN and not self.crowded(client, wall_ms)

    def given_before(self, job: Job) -> tuple[SignerPart, ...]:
        """What its client got for the same spend with the same nonces of outsiders: they never serve a second file."""
        for other in self.waiting(job):
            quorum = frozenset(part.participant for part in other.parts)
            outside = other.subject.offers.signers.get(quorum)
            same = outside is not None and outside == job.subject.offers.signers.get(quorum)
            if same and other.subject.client == job.subject.client:
                return other.parts
        return ()

    def waiting(self, job: Job) -> list[Job]:
        """Other requests for the same spend, which outsiders are to sign last."""
        return [
            one
            for one in self.whole.values()
            if one is not job
            and one.state == State.COSIGNING
            and one.subject.spend_id == job.subject.spend_id
        ]

    def knows(self, request_id: bytes) -> bool:
        """Whether this request is, or was, here."""
        return request_id in self.whole or request_id in self.unread or self.trace(request_id) is not None

    def knows_whole(self, request_id: bytes) -> bool:
        """Whether it is in memory."""
        return request_id in self.whole or request_id in self.unread or request_id in self.ended

    # What only the disk still knows: a party that needs a finished transaction is given it from there, or by a node.

    def _another(self) -> Jobs:
        return Jobs(self._wallets, self.chain)

    def choose(self, wall_ms: int) -> None:
        """Find the ended requests that the next snapshot puts away."""
        since_ms = wall_ms - self.kept_ms
        self.chosen = frozenset(i for i, one in self.ended.items() if one.expires_at_ms < since_ms)

    def needs(self, entry: Body) -> bool:
        """Whether a start must read a record, once those that were chosen are put away."""
        match entry:
            case RequestRecord(request=word) | PersonSaidRecord(word=word):
                request_id = header_of(word.letter).request_id
            case CosigningRecord() | FinalRecord() | ClosedRecord():
                request_id = entry.request_id
            case ComplaintRecord() | SnapshotRecord():
                return False
            case _:
                return True
        return request_id in self.unread or request_id in self._senseless.values() or self.keeps(request_id)

    # What is stored first and read afterwards.

    def trusts(self, client: bytes, wall_ms: int) -> bool:
        """Whether a client's requests are stored unread: within an hour of a senseless one they would fill the disk."""
        senseless_at_ms = self._senseless_at_ms.get(client)
        return senseless_at_ms is None or senseless_at_ms <= wall_ms - FAILED_WINDOW_MS

    def read(self, trace: JobTrace) -> Job:
        """Read one of them, which is in work from here on; BadRequest or BadMessage when it makes no sense."""
        assert trace.request is not None  # it is unread
        next_receive, next_change = trace.next_indexes
        wallet = self._wallets[trace.wallet_id]
        if wallet.next_indexes != trace.next_indexes:
            wallet = replace(wallet, next_receive=next_receive, next_change=next_change)
        subject = understand(wallet, open_inner(trace.request, Kind.REQUEST))
        del self.unread[trace.request_id]
        job = Job(subject, trace.request, trace.expires_at_ms, trace.made_at_ms, State(trace.state))
        job.parts = trace.parts
        self.add(job)
        return job

    # How they change.

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Change by one record: as it is written, and again when a restart reads it."""
        match entry:
            case RequestRecord(request=request):
                self._keep(request, wallet_id, entry.at_ms)
            case CosigningRecord(request_id=request_id, parts=parts):
                item = self._item(request_id)
                item.state, item.parts = State.COSIGNING, parts
            case FinalRecord(request_id=request_id):
                if self.knows_whole(request_id):  # else it was put away, and stands for the addresses it used
                    item = self._item(request_id)
                    item.state, item.codes, item.parts = State.FINAL, (), ()
                    item.final = Final(entry.signatures, entry.signers, entry.transaction)
                    self.forgive(self._close(request_id).client, request_id)
            case ClosedRecord(request_id=request_id, code=code) if code == SENSELESS:
                client = self.unread.pop(request_id).client
                self._senseless_at_ms[client], self._senseless[client] = entry.at_ms, request_id
            case ClosedRecord(request_id=request_id, code=code):
                self._fail(request_id, code, entry.at_ms)
            case SnapshotRecord():
                self.put_away(entry)
            case _:
                pass

    def _keep(self, request: SignedMessage, wallet_id: bytes, at_ms: int) -> None:
        if wallet_id not in self._wallets:
            raise LookupError("no such wallet exists")
        header = header_of(request.letter)
        self.unread[header.request_id] = JobTrace(
            header.request_id,
            wallet_id,
            header.sender,
            at_ms,
            header.expires_at_ms,
            next_indexes=self._wallets[wallet_id].next_indexes,
            request=request,
        )

    def _fail(self, request_id: bytes, code: str, at_ms: int) -> None:
        """It came to nothing, which counts once; one that was read is kept whole for an hour."""
        item = self._item(request_id)
        is_new = item.state in {State.OPEN, State.COSIGNING}
        item.state, item.codes = _STATES.get(code, State.CLOSED), (code,)
        if isinstance(item, Job):
            if is_new:
                self.failed(item, at_ms + FAILED_WINDOW_MS)
        elif item.request is not None:
            self.count_failure(item.client, request_id, item.made_at_ms, len(item.request.letter))
            self._close(request_id)

    def _item(self, request_id: bytes) -> Job | JobTrace:
        return self.whole.get(request_id) or self.unread.get(request_id) or self.ended[request_id]

    def _close(self, request_id: bytes) -> JobTrace:
        """Keep no more than how it ended."""
        if request_id in self.whole:
            self.end(self.whole[request_id])
        elif request_id in self.unread:
            self.ended[request_id] = self.unread.pop(request_id)
            self.ended[request_id].request = None
        return self.ended[request_id]


def _trace(job: Job) -> JobTrace:
    subject = job.subject
    return JobTrace(
        request_id=subject.request_id,
        wallet_id=subject.wallet.wallet_id,
        client=subject.client,
        made_at_ms=job.made_at_ms,
        expires_at_ms=job.expires_at_ms,
        state=job.state,
        codes=job.codes,
        final=job.final,
    )
