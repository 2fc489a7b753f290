"""Keeps the host's records of payments through channels, and runs the jobs of those that wait for people.

Such a job collects verdicts and approvers' replies like any other, but never nonces or signatures. The payloads
are opaque here, so that a coordinator without a channel wallet loads no channel code.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence

from cluster.coordinator.relays import HeadForwarder
from cluster.coordinator.signing.job import Job, State
from cluster.coordinator.signing.request_stops import RequestStops
from cluster.coordinator.signing.signing import SigningHandler
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Decision, SignedMessage
from cluster.protocol.messages.spending.closing import PAYMENT_FAILED, PAYMENT_PAID
from cluster.protocol.records.channel.channels import HostPaymentRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.past import RecordLog, ending_mark
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.records.table import read
from cluster.protocol.wallets.wallet import Wallet


class PaymentRecords:
    """The payloads of open payments, and of those that ended since the last snapshot. The rest is on disk."""

    def __init__(self, chain: RecordLog) -> None:
        self._chain = chain
        self._open: dict[tuple[bytes, bytes], list[bytes]] = {}
        self._endings: dict[tuple[bytes, bytes], bytes] = {}

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        if isinstance(entry, SnapshotRecord):
            self._endings.clear()
        elif isinstance(entry, HostPaymentRecord):
            for key in ((wallet_id, request_id) for request_id in entry.request_ids):
                if entry.has_ended:
                    self._open.pop(key, None)
                    self._endings[key] = entry.payload
                else:
                    self._open.setdefault(key, []).append(entry.payload)

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a record of payments that have ended, which a start need not replay."""
        if not isinstance(entry, HostPaymentRecord):
            return True
        return not entry.has_ended and any((wallet_id, i) in self._open for i in entry.request_ids)

    def store(
        self, turn: Turn, wallet_id: bytes, ids: Sequence[bytes], payload: bytes, has_ended: bool
    ) -> None:
        """Store a payload about these payments. One that ends them replaces all before."""
        turn.store(HostPaymentRecord(turn.now.wall_ms, payload, tuple(ids), has_ended), wallet_id)

    def open(self, wallet_id: bytes) -> Iterator[bytes]:
        """Yield the payloads of all payments that have not ended, each payment's oldest first."""
        for (owner, _), payloads in self._open.items():
            if owner == wallet_id:
                yield from filter(None, payloads)

    def ending(self, wallet_id: bytes, request_id: bytes) -> bytes | None:
        """Return the payload that ended a payment, however long ago, or None."""
        if (payload := self._endings.get((wallet_id, request_id))) is not None:
            return payload
        for entry in map(read, self._chain.find(ending_mark(wallet_id, request_id))):
            if isinstance(entry, HostPaymentRecord) and request_id in entry.request_ids:
                return entry.payload
        return None


class PaymentDesk:
    """The coordinator's side of `cluster.features.channels.host.context.Desk`."""

    def __init__(
        self,
        wallets: Mapping[bytes, Wallet],
        signing: SigningHandler,
        stops: RequestStops,
        heads: HeadForwarder,
        chain: RecordLog,
    ) -> None:
        self._wallets, self._signing, self._stops, self._heads = wallets, signing, stops, heads
        self.records = PaymentRecords(chain)

    def wallet(self, wallet_id: bytes) -> Wallet:
        """Return one of the host's wallets."""
        return self._wallets[wallet_id]

    def is_withdrawn(self, request: Message) -> bool:
        """Return True if the client has withdrawn its request."""
        return self._stops.is_withdrawn(request)

    def freeze_heard_ms(self, node: bytes, wallet_id: bytes) -> int | None:
        """Return the monotonic time of a node's latest heartbeat if that calls a wallet frozen, or else None."""
        return self._heads.frozen.get(node, {}).get(wallet_id)

    def open_job(self, request: Message, turn: Turn) -> bool:
        """Show a request to the members' owners and approvers. Return False if its client is over its quota."""
        return self._signing.jobs.knows(request.header.request_id) or self._signing.adopt(request, turn)

    def closing_code(self, request_id: bytes) -> str | None:
        """Return the code with which a job has ended, "" while it is open, and None if there is no job."""
        jobs = self._signing.jobs
        item = jobs.whole.get(request_id) or jobs.unread.get(request_id) or jobs.trace(request_id)
        return None if item is None else "".join(item.codes[:1])

    def refusals(self, request_id: bytes) -> dict[bytes, Sequence[str]]:
        """Return the codes of each node that refuses a job."""
        job = self._signing.jobs.whole.get(request_id)
        verdicts = job.verdicts.items() if job is not None else ()
        return {node: verdict.codes for node, (verdict, _) in verdicts if verdict.decision is Decision.REFUSE}

    def approvals(
        self, request_id: bytes, least: int, without: Container[bytes], now: Now
    ) -> tuple[SignedMessage, ...]:
        """Return the approvals of `least` or more nodes that meet each other's conditions, or ()."""
        job = self._open_job(request_id)
        if job is None:
            return ()
        quorum = self._signing.choice.approvers(job, least, without, now)
        return tuple(job.verdicts[node][1] for node in quorum)

    def stop_mark(self) -> int:
        """Return a value for `awaits_stops` that stands for the stops which are waiting now."""
        return self._signing.choice.gate.mark()

    def awaits_stops(self, members: Iterable[bytes], least: int, mark: int, now: Now) -> bool:
        """Return True while `least` members are online, but fewer have confirmed the stops before `mark`."""
        return self._signing.choice.gate.holds_payment(members, least, mark, now)

    def is_sending(self, request_id: bytes) -> bool:
        """Return True if a payment has an open job that `mark_sending` was called for."""
        job = self._open_job(request_id)
        return job is not None and job.is_sending

    def mark_sending(self, request_id: bytes, turn: Turn) -> None:
        """Store that a payment is approved, so that its job, if it has one, no longer asks anybody or expires."""
        if (job := self._open_job(request_id)) is not None and not job.is_sending:
            self.records.store(turn, job.subject.wallet.wallet_id, [request_id], b"", has_ended=False)
            job.untold = True

    def close_job(self, request_id: bytes, is_paid: bool, turn: Turn) -> None:
        """End the job of a payment that has ended, if it has an open one."""
        if (job := self._open_job(request_id)) is not None:
            self._signing.end(job, PAYMENT_PAID if is_paid else PAYMENT_FAILED, turn)

    def _open_job(self, request_id: bytes) -> Job | None:
        job = self._signing.jobs.whole.get(request_id)
        return job if job is not None and job.state == State.OPEN else None
