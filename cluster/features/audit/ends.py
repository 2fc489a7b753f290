"""Audit rule N1: every acknowledged request ended, and requests and results were stored before being announced.

A coordinator acknowledges a request by sending its first `Status`, and a node by storing the request. It is a
violation if the request is still open although the machine was running a minute after the request expired. A
request that is open but not yet expired only gets a note in the report. A payment through channels is never
signed, so its request ends when the member books it.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field

from cluster.features.audit.losses import lost_boots, missing_records
from cluster.features.audit.record_logs import Entry, RecordLog
from cluster.features.audit.recoveries import OF_A_RUN
from cluster.features.audit.report import Finding, Result
from cluster.features.audit.run import Run
from cluster.protocol.messages.codec import BadMessage, Message, header_of
from cluster.protocol.messages.kinds import NO_ID, Decision, Final, Kind, Status
from cluster.protocol.messages.states import StatusState
from cluster.protocol.records.channel.channels import PaymentBooked
from cluster.protocol.records.held import WalletHeld
from cluster.protocol.records.journal import (
    CharterRecord,
    ClosedRecord,
    CosigningRecord,
    FinalRecord,
    JudgedRecord,
    RequestRecord,
    SignedRecord,
)
from cluster.protocol.records.signer.clocks import BootRecord
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Signed
from cluster.protocol.roster.roster import digest

GRACE_MS = 60_000
"""How long a request may stay open after it expires, since a sleeping machine closes it only on waking."""

LONGEST_LIFE_MS = 7 * 24 * 3_600_000
"""The longest time that a node keeps a request open, whatever expiry the request states."""


def every_end(run: Run) -> Result:
    """Check audit rule N1: every signing request that a node or coordinator accepted was later signed or closed."""
    result = Result("N1", "requests acknowledged")
    for chain in run.of_role("node", "coordinator"):
        _ends(run, chain, result)
    _acknowledged(run, result)
    result.gaps += missing_records(run, "coordinator", "node")
    if not run.transcripts:
        result.need_transcripts.append(
            "no transcript was given, so it is unknown what was reported to clients"
        )
    return result


@dataclass(slots=True)
class _Requests:
    """The requests that are open at a place in one log. `owed` has the record and the deadline of each."""

    role: str
    count: int = 0
    owed: dict[bytes, tuple[int, int]] = field(default_factory=dict)
    refused: dict[bytes, tuple[int, int]] = field(default_factory=dict)
    waiting: set[bytes] = field(default_factory=set)
    overdue_ms: dict[bytes, int] = field(default_factory=dict)
    """When this run of the machine first wrote a record after a request's deadline."""
    neglected: dict[bytes, int] = field(default_factory=dict)
    """The record of each request that stayed open for long after that. Closing it later changes nothing."""
    last_ms: int = 0
    """When the machine last wrote a record while it ran. Commands also write to a stopped machine's log."""

    def apply(self, entry: Entry) -> None:
        """Take the log's next record."""
        match entry.body:
            case RequestRecord(request=request, at_ms=at_ms):
                with suppress(BadMessage):  # reported under N6
                    header = header_of(request.letter)
                    longest_ms = at_ms + LONGEST_LIFE_MS if self.role == "node" else header.expires_at_ms
                    self.owed[header.request_id] = (
                        entry.height,
                        min(header.expires_at_ms, longest_ms) + GRACE_MS,
                    )
                    self.overdue_ms.pop(header.request_id, None)
                    self.count += 1
            case JudgedRecord(request_id=request_id, decision=decision):
                self._judge(request_id, is_refused=decision == Decision.REFUSE)
            case CosigningRecord(request_id=request_id):
                self.waiting.add(request_id)
            case SignedRecord() | FinalRecord() | ClosedRecord() | PaymentBooked() as end:
                self.owed.pop(end.request_id, None)
                self.refused.pop(end.request_id, None)
            case BootRecord():
                self.overdue_ms.clear()
            case _:
                pass
        if isinstance(entry.body, (BootRecord, *OF_A_RUN)):
            if entry.body.at_ms // GRACE_MS != self.last_ms // GRACE_MS:  # many requests can be open
                self._see_time(entry.body.at_ms)
            self.last_ms = entry.body.at_ms

    def _judge(self, request_id: bytes, *, is_refused: bool) -> None:
        source, target = (self.owed, self.refused) if is_refused else (self.refused, self.owed)
        if request_id in source:
            target[request_id] = source.pop(request_id)

    def _see_time(self, now_ms: int) -> None:
        for request_id, (height, due_ms) in list(self.owed.items()):
            is_overdue = due_ms < now_ms and request_id not in self.waiting
            if is_overdue and self.overdue_ms.setdefault(request_id, now_ms) + GRACE_MS < now_ms:
                self.neglected[request_id] = height
                del self.owed[request_id]


def _ends(run: Run, chain: RecordLog, result: Result) -> None:
    requests = _Requests(chain.role)
    for entry in run.paced(f"N1, records of {chain.name}", chain.entries):
        requests.apply(entry)
    result.checked += requests.count
    said_ms = _latest_clocks(run, chain)
    for request_id, (height, due_ms) in requests.owed.items():
        if request_id in requests.waiting:
            result.notes.append(
                f"{chain.name}: request {request_id.hex()} is waiting for an external cosigner"
            )
        elif due_ms >= max(requests.last_ms, said_ms.get(height, 0)):
            result.notes.append(
                f"{chain.name}: request {request_id.hex()} is open and not yet overdue ({chain.file})"
            )
        else:
            requests.neglected[request_id] = height
    for request_id, height in requests.neglected.items():
        text = "an acknowledged request expired but was not completed or closed in time"
        result.findings.append(Finding(chain.name, chain.file, text, height, request_id))


def _latest_clocks(run: Run, chain: RecordLog) -> dict[int, int]:
    """Return, by a record's height, the latest clock reading that the machine signed once it had that record.

    An earlier message says nothing about a request, since the clock may have been set back in between.
    """
    lost_runs = run.recoveries(chain.identity).lost_boots
    latest: dict[int, int] = {}
    latest_ms = 0
    run_heights: list[int] = []
    for entry in reversed(chain.entries):
        run_heights.append(entry.height)
        if not isinstance(entry.body, BootRecord):
            continue
        # Ignore the messages of a run whose records are lost: they may be from after this log's end.
        boot_id = entry.body.boot_id
        clocks_ms = {} if boot_id in lost_runs else run.letters.clocks_ms.get((chain.identity, boot_id), {})
        readings = sorted(clocks_ms.items())
        for height in run_heights:
            while readings and readings[-1][0] > height:
                latest_ms = max(latest_ms, readings.pop()[1])
            latest[height] = latest_ms
        latest_ms = max([latest_ms, *clocks_ms.values()])
        run_heights.clear()
    return latest | dict.fromkeys(run_heights, latest_ms)


@dataclass(frozen=True, slots=True)
class _Written:
    """The requests and transactions stored in a set of record logs."""

    requests: frozenset[bytes]
    finals: frozenset[tuple[bytes, bytes]]

    @classmethod
    def of(cls, chains: Iterable[RecordLog]) -> _Written:
        requests: set[bytes] = set()
        finals: set[tuple[bytes, bytes]] = set()
        for chain in chains:
            requests |= {_request_id(record) for _, record in chain.of(RequestRecord)}
            requests |= {digest(record.charter) for _, record in chain.of(CharterRecord)}
            requests |= {digest(record.charter) for _, record in chain.of(WalletHeld)}
            finals |= {(record.request_id, record.transaction) for _, record in chain.of(FinalRecord)}
        return cls(frozenset(requests), frozenset(finals))

    def lacks(self, message: Message) -> str:
        """Return a violation text if `message` reports a request or transaction missing from these logs, else ""."""
        body, request_id = message.body, message.header.request_id
        is_told = (
            isinstance(body, Status) and body.state != StatusState.REJECTED and not _relays_wallet_lists(body)
        )
        if isinstance(body, Status) and is_told and request_id not in self.requests:
            return f"reported a request as {body.state}, but the request is not in its record log"
        if isinstance(body, Final) and (request_id, body.transaction) not in self.finals:
            return "announced a final transaction that is not in its record log"
        return ""


def _relays_wallet_lists(status: Status) -> bool:
    """Return True if this status message only forwards a node's list of wallets to a client."""
    return status.state == StatusState.RUNNING and any(node.heard is not None for node in status.nodes)


def _acknowledged(run: Run, result: Result) -> None:
    """Check that every request and transaction that a coordinator announced is in its record log."""
    all_logs = _Written.of(run.of_role("node", "coordinator"))
    for identity, name in {chain.identity: chain.name for chain in run.of_role("coordinator")}.items():
        own, lost = _Written.of(run.chains_of(identity)), lost_boots(run, identity)
        reported: set[bytes] = set()
        unseen: set[bytes] = set()
        for spoken in (*run.letters.of(Kind.STATUS), *run.letters.of(Kind.FINAL)):
            header = spoken.letter.header
            if header.sender != identity or header.request_id in {NO_ID, *reported}:
                continue
            text = own.lacks(spoken.letter)
            if text and header.boot_id in lost and _may_be_true(run, spoken.letter):
                unseen |= {header.request_id} if all_logs.lacks(spoken.letter) else set()
            elif text:
                reported.add(header.request_id)
                result.findings.append(Finding(name, spoken.where, text, request_id=header.request_id))
        if unseen:
            text = "acknowledged or completed before its database was lost, and are in no other database"
            result.gaps.append(f"{name}: {len(unseen):_} requests were {text}")


def _may_be_true(run: Run, message: Message) -> bool:
    """Return False if the message announces a final transaction that does not verify, and True otherwise."""
    body, subject = message.body, run.subject(message.header.request_id)
    if not isinstance(body, Final) or isinstance(subject, str):
        return True
    try:
        return subject.finalise(Signed(body.signatures, body.signers)) == body.transaction
    except BadRequest:
        return False


def _request_id(record: RequestRecord) -> bytes:
    try:
        return header_of(record.request.letter).request_id
    except BadMessage:
        return NO_ID
