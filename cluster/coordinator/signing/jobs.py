"""The coordinator's store of signing requests (one `Job` each), rebuilt from the record log.

A request starts `open`, may become `cosigning` (waiting for an external cosigner to sign last), and ends as
`final` (a verified transaction), `refused` (no quorum remains), `expired` or `closed`. Of an ended request only
a short summary, its trace, is kept (see `cluster.protocol.requests.request_store`).

To save time, a request is forwarded to the nodes before the coordinator parses it. Until it is parsed, at the
next event, it is `unread`. If it turns out to be invalid, it is dropped from memory and only its records
remain.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace

from cluster.coordinator.signing.job import Job, State
from cluster.protocol.messages.codec import header_of, open_inner, stored_message
from cluster.protocol.messages.kinds import Final, Kind, SignedMessage, SignerPart
from cluster.protocol.messages.spending.closing import PAYMENT_PAID, WITHDRAWN
from cluster.protocol.records.channel.channels import HostPaymentRecord
from cluster.protocol.records.journal import (
    ApproverReplyRecord,
    ClosedRecord,
    ComplaintRecord,
    CosigningRecord,
    FinalRecord,
    RequestRecord,
)
from cluster.protocol.records.log import Body
from cluster.protocol.records.past import RecordLog
from cluster.protocol.records.signer.precedents import KeptReplyRecord
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.requests.request_store import FAILED_WINDOW_MS, Purpose, RequestStore, Trace
from cluster.protocol.requests.subject import parse_request
from cluster.protocol.wallets.wallet import Wallet

MAX_OPEN = 4_000
"""The maximum number of open requests. Further ones are answered with `Busy`."""

SENSELESS = "rejected"
"""The code that closes a request that was stored but failed to parse. It is then treated as never received."""

_STATES = {"refused": State.REFUSED, "request-expired": State.EXPIRED}  # keyed by the request's closing code


@dataclass(slots=True)
class JobTrace(Trace):
    """A compact entry for a signing request that has ended or, if `request` is set, has not been parsed yet.

    `next_indexes` are the wallet's next unused address indexes when the request arrived. They are saved so that
    parsing the request at any later time recognises the same outputs as the wallet's own. `withdrawn` is True once the
    client has closed the request.
    """

    request: SignedMessage | None = None
    next_indexes: tuple[int, int] = (0, 0)
    final: Final | None = None
    parts: tuple[SignerPart, ...] = ()
    withdrawn: bool = False
    is_sending: bool = False


class Jobs(RequestStore[Job, JobTrace]):
    """All of a coordinator's signing requests."""

    def __init__(self, wallets: Mapping[bytes, Wallet], chain: RecordLog) -> None:
        super().__init__(_trace, chain)
        self._wallets = wallets
        self.unread: dict[bytes, JobTrace] = {}
        self._invalid_at_ms: dict[bytes, int] = {}
        self._last_invalid: dict[bytes, bytes] = {}

    def open(self) -> list[Job]:
        """Return the open signing requests, oldest first."""
        return [job for job in self.whole.values() if job.state == State.OPEN]

    def has_capacity(self, client: bytes, wall_ms: int, purpose: Purpose) -> bool:
        """Return True if the global limit and the client's quota allow one more request."""
        counted = sum(
            job.subject.proof is None for job in self.open()
        )  # the clients' quotas bound the proofs
        return counted < MAX_OPEN and not self.crowded(client, wall_ms, purpose)

    def given_before(self, job: Job) -> tuple[SignerPart, ...]:
        """Return the nodes' partial signatures from an earlier request that `job` repeats, or () if there is
        none.

        A repeat has the same client, spend and external cosigner nonces. It must get the same partial
        signatures, because a cosigner that completed two different sessions with one nonce would leak its key.
        """
        for other in self.waiting(job):
            quorum = frozenset(part.participant for part in other.parts)
            outside = other.subject.offers.signers.get(quorum)
            same = outside is not None and outside == job.subject.offers.signers.get(quorum)
            if same and other.subject.client == job.subject.client:
                return other.parts
        return ()

    def waiting(self, job: Job) -> list[Job]:
        """Return the other requests for the same transaction as `job` that are waiting for an external cosigner."""
        return [
            other
            for other in self.whole.values()
            if other is not job
            and other.state == State.COSIGNING
            and other.subject.spend_id == job.subject.spend_id
        ]

    def knows(self, request_id: bytes) -> bool:
        """Return True if this request is known, whether it is open, not yet parsed, ended or archived."""
        return request_id in self.whole or request_id in self.unread or self.trace(request_id) is not None

    def is_in_memory(self, request_id: bytes) -> bool:
        """Return True if this signing request is held in memory. Old finished requests are kept only on disk."""
        return request_id in self.whole or request_id in self.unread or request_id in self.ended

    # Archived requests. Their transactions are served from disk, or by a node.

    def _another(self) -> Jobs:
        return Jobs(self._wallets, self.chain)

    def choose(self, wall_ms: int) -> None:
        """Mark the finished requests that expired long ago, so that the next log snapshot removes them from memory."""
        since_ms = wall_ms - self.kept_ms
        self.chosen = frozenset(i for i, trace in self.ended.items() if trace.expires_at_ms < since_ms)

    def needs(self, entry: Body) -> bool:
        """Return True if this record is still needed to rebuild the coordinator's requests after a restart."""
        match entry:
            case KeptReplyRecord():
                return False
            case RequestRecord(request=word) | ApproverReplyRecord(word=word):
                request_id = header_of(word.letter).request_id
            case CosigningRecord() | FinalRecord() | ClosedRecord():
                request_id = entry.request_id
            case ComplaintRecord() | SnapshotRecord():
                return False
            case _:
                return True
        return (
            request_id in self.unread or request_id in self._last_invalid.values() or self.keeps(request_id)
        )

    # Requests that are stored before they are parsed.

    def trusts(self, client: bytes, wall_ms: int) -> bool:
        """Return True if this client's requests may be forwarded before parsing: none was invalid in the past hour."""
        invalid_at_ms = self._invalid_at_ms.get(client)
        return invalid_at_ms is None or invalid_at_ms <= wall_ms - FAILED_WINDOW_MS

    def read(self, trace: JobTrace) -> Job:
        """Parse a stored request and return its new `Job`. Raise BadRequest or BadMessage if it is invalid."""
        assert trace.request is not None  # an unread trace still holds its request
        next_receive, next_change = trace.next_indexes
        wallet = self._wallets[trace.wallet_id]
        if wallet.next_indexes != trace.next_indexes:
            wallet = replace(wallet, next_receive=next_receive, next_change=next_change)
        subject = parse_request(wallet, open_inner(trace.request, Kind.REQUEST))
        del self.unread[trace.request_id]
        job = Job(subject, trace.request, trace.expires_at_ms, trace.made_at_ms, State(trace.state))
        job.parts, job.withdrawn, job.is_sending = trace.parts, trace.withdrawn, trace.is_sending
        self.add(job)
        return job

    # State changes.

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the requests from one record, either newly written or replayed at start."""
        match entry:
            case RequestRecord(request=request):
                self._add_unread(request, wallet_id, entry.at_ms)
            case CosigningRecord(request_id=request_id, parts=parts):
                item = self._item(request_id)
                item.state, item.parts = State.COSIGNING, parts
            case FinalRecord(request_id=request_id):
                # otherwise it is archived, and the record only marks addresses as used
                if self.is_in_memory(request_id):
                    item = self._item(request_id)
                    item.state, item.codes, item.parts = State.FINAL, (), ()
                    item.final = Final(entry.signatures, entry.signers, entry.transaction)
                    self.forgive(self._close(request_id).client, request_id)
            case ClosedRecord(request_id=request_id, code=code) if code == SENSELESS:
                client = self.unread.pop(request_id).client
                self._invalid_at_ms[client], self._last_invalid[client] = entry.at_ms, request_id
            case ClosedRecord(request_id=request_id, code=code) if code == WITHDRAWN:
                self._withdraw(request_id, entry.at_ms)
            case ClosedRecord(request_id=request_id, code=code):
                self._fail(request_id, code, entry.at_ms)
            case HostPaymentRecord(payload=b"", request_ids=[request_id]) if self.is_in_memory(request_id):
                self._item(request_id).is_sending = True
            case SnapshotRecord():
                self.put_away(entry)
            case _:
                pass

    def _add_unread(self, request: SignedMessage, wallet_id: bytes, at_ms: int) -> None:
        if wallet_id not in self._wallets:
            raise LookupError("unknown wallet")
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

    def _withdraw(self, request_id: bytes, at_ms: int) -> None:
        item = self._item(request_id)
        item.withdrawn = True
        # An HTLC that is out may still pay, so the host ends such a job.
        if item.state in {State.OPEN, State.COSIGNING} and not item.is_sending:
            self._fail(request_id, WITHDRAWN, at_ms)

    def _fail(self, request_id: bytes, code: str, at_ms: int) -> None:
        """Mark a request as failed, and count the failure once against its client's quota. If the request was
        already parsed, its full state stays in memory for another hour.
        """
        item = self._item(request_id)
        is_new = item.state in {State.OPEN, State.COSIGNING}
        item.state, item.codes = _STATES.get(code, State.CLOSED), (code,)
        if code == PAYMENT_PAID:
            self._close(request_id)
        elif isinstance(item, Job):
            if is_new:
                self.failed(item, at_ms + FAILED_WINDOW_MS)
        elif item.request is not None:
            size, purpose = len(item.request.letter), Purpose.of(stored_message(item.request))
            self.count_failure(item.client, request_id, item.made_at_ms, size, purpose)
            self._close(request_id)

    def _item(self, request_id: bytes) -> Job | JobTrace:
        return self.whole.get(request_id) or self.unread.get(request_id) or self.ended[request_id]

    def _close(self, request_id: bytes) -> JobTrace:
        """Replace an ended request's full state with a summary of its outcome, and return the summary."""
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
        withdrawn=job.withdrawn,
    )
