"""A node's recoveries, and what each can have lost.

A node writes and dates its recovery records itself, so they prove nothing. They only say where records may be missing:
at a start after which the node signed nothing until it began a new lineage. Whatever may be missing there is not
proven, and everything else is checked as if there had been no recovery. No date in these records is used.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from cluster.features.audit.messages import Stated
from cluster.features.audit.record_logs import RecordLog
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.records.channel.channels import PaymentBooked
from cluster.protocol.records.journal import (
    ClosedRecord,
    FinalRecord,
    JudgedRecord,
    RequestRecord,
    SignedRecord,
)
from cluster.protocol.records.signer.clocks import BootRecord, ClockRecord, RecoveredRecord
from cluster.protocol.records.signer.drills import DrillSigned
from cluster.protocol.records.signer.heads import LineageRecord, PeerHeads, QuarantineRecord

SIGNATURES = (SignedRecord, DrillSigned, PaymentBooked)
"""The records that a node must not write from a log that may be old."""

OF_A_RUN = (*SIGNATURES, RequestRecord, JudgedRecord, FinalRecord, ClosedRecord, PeerHeads, ClockRecord)
"""Records that only a running node writes. Commands add others to a restored log before its next start."""

_NOT_BEGUN = 2**63
"""The lineage of a node that was restored from its seed phrase and has not yet chosen one."""


@dataclass(frozen=True, slots=True, eq=False)
class Recovery:
    """The record at `height` with which a node went from the lineage `ended` to `lineage`.

    `cut` is the height of the first start at which the log can have been put back, or None if there is none.
    """

    log: RecordLog
    height: int
    ended: int
    lineage: int
    cut: int | None
    is_from_seed: bool
    quarantine: QuarantineRecord | None

    @property
    def is_unfinished(self) -> bool:
        """True if the log was restored from the seed phrase, and ends before it began a lineage."""
        return self.lineage == _NOT_BEGUN

    @property
    def text(self) -> str:
        """What happened, and where that is recorded."""
        if self.is_from_seed:
            what = "was recovered from its seed phrase"
        elif self.quarantine is not None:
            what = f"was quarantined at {self.quarantine.height:_} records, and its owner ended that"
        else:
            what = "its owner ended its wait for the rollback check"
        return f"{what} ({self.log.file} record {self.height})"


def recoveries_in(log: RecordLog) -> Iterator[Recovery]:
    """Yield the recoveries that one log records, oldest first."""
    ended, has_started = 0, False
    cut: int | None = None
    restored_at: int | None = None
    quarantine: QuarantineRecord | None = None
    for entry in log.entries:
        match body := entry.body:
            case RecoveredRecord(confirmed=False) if not has_started:
                cut, restored_at = 0, entry.height
            case BootRecord():
                has_started = True
                cut = entry.height if cut is None else cut
            case QuarantineRecord():
                quarantine = body
            case LineageRecord(lineage=lineage):
                yield Recovery(log, entry.height, ended, lineage, cut, restored_at is not None, quarantine)
                ended, cut, restored_at, quarantine = lineage, None, None, None
                has_started = True
            case _ if isinstance(body, SIGNATURES):
                cut = None
    if restored_at is not None:
        yield Recovery(log, restored_at, ended, _NOT_BEGUN, cut, True, quarantine)


def lineage_of(log: RecordLog) -> int:
    """Return the lineage in which a log ends."""
    return max((recovery.lineage for recovery in recoveries_in(log)), default=0)


def resumes_at(log: RecordLog, height: int) -> bool:
    """Return True if the records from `height` on begin with a start, as those of a restored log do."""
    for entry in log.after(height):
        if isinstance(entry.body, (BootRecord, *OF_A_RUN)):
            return isinstance(entry.body, BootRecord)
    return True


def signs_on_from(log: RecordLog, height: int) -> bool:
    """Return True if the node signed from `height` on without first beginning a new lineage."""
    for entry in log.after(height):
        if isinstance(entry.body, (LineageRecord, *SIGNATURES)):
            return not isinstance(entry.body, LineageRecord)
    return False


class Recoveries:
    """The recoveries in all given logs of one node, compared with the log heads and boot ids that it has signed.

    Attributes:
        unproven: the recoveries before which the given logs lack records.
        lost_boots: the runs of which a recovery has lost some or all records.
    """

    def __init__(self, logs: Sequence[RecordLog], stated: Sequence[Stated], boots: Collection[bytes]) -> None:
        self._logs = logs
        distinct = {
            (recovery.height, log.hash_after(recovery.height)): recovery
            for log in logs
            for recovery in recoveries_in(log)
        }
        self.all = sorted(distinct.values(), key=lambda recovery: recovery.lineage)
        self.unproven = {recovery for recovery in self.all if self._lacks_old_log(recovery)}
        self.lost_boots: set[bytes] = set()
        self._run_ends = [_run_ends(log) for log in logs] if self.all else []
        self._signs_on: dict[tuple[int, int], bool] = {}
        self._judged, self._concluded = _requests(logs if self.all else ())
        for head in stated if self.all else ():
            self._note_loss(self.that_lost(head), head.letter.header.boot_id)
        with_head = {head.letter.header.boot_id for head in stated}
        for boot_id in set(boots).difference(with_head, *self._run_ends):
            self._note_loss(next(self._after(0), None), boot_id)

    def that_lost(self, head: Stated) -> Recovery | None:
        """Return the recovery that can have lost a signed log head, or None if a log has it or should have it."""
        if any(log.heads.get(head.hash) == head.height for log in self._logs):
            return None
        boot_id, later = head.letter.header.boot_id, self._after(head.lineage)
        cuts = [(i, ends[boot_id]) for i, ends in enumerate(self._run_ends) if boot_id in ends]
        if not cuts:
            fitting = (it for it in later if head.lineage > it.ended or head.height > (it.cut or 0))
            return next(fitting, None)
        # A log that has other records from the same run was altered, and one that went on signing was rolled back.
        if any(head.height <= end or self._signed_on(i, end) for i, end in cuts):
            return None
        return next(later, None)

    def may_have_lost(self, request_id: bytes, lineage: int) -> bool:
        """Return True if the record of a signature can be lost. Others saw the node in `lineage` when it signed."""
        later = list(self._after(lineage))
        if not later or self._concluded.get(request_id, _NOT_BEGUN) <= lineage:
            return False
        return request_id in self._judged or not self.unproven.isdisjoint(later)

    def _after(self, lineage: int) -> Iterator[Recovery]:
        return (it for it in self.all if it.lineage > lineage and it.cut is not None)

    def _signed_on(self, index: int, height: int) -> bool:
        if (index, height) not in self._signs_on:
            self._signs_on[index, height] = signs_on_from(self._logs[index], height)
        return self._signs_on[index, height]

    def _note_loss(self, recovery: Recovery | None, boot_id: bytes) -> None:
        if recovery is not None:
            self.unproven.add(recovery)
            self.lost_boots.add(boot_id)

    def _lacks_old_log(self, recovery: Recovery) -> bool:
        """Return True if a recovery itself says that records were lost, and no given log has them."""
        older = [(lineage_of(log), len(log.source.rows)) for log in self._logs if log is not recovery.log]
        older = [place for place in older if place[0] < recovery.lineage]
        seen = recovery.quarantine
        if seen is not None and (seen.seen_lineage, seen.seen_height) != (seen.lineage, seen.height):
            return not any(place >= (seen.seen_lineage, seen.seen_height) for place in older)
        return recovery.is_from_seed and not older


def _run_ends(log: RecordLog) -> dict[bytes, int]:
    """Return how many records the log had after each run's last own record, by boot id."""
    ends: dict[bytes, int] = {}
    boot_id = b""
    for entry in log.entries:
        if isinstance(entry.body, BootRecord):
            boot_id = entry.body.boot_id
        if isinstance(entry.body, (BootRecord, *OF_A_RUN)):
            ends[boot_id] = entry.height + 1
    return ends


def _requests(logs: Sequence[RecordLog]) -> tuple[set[bytes], dict[bytes, int]]:
    """Return the requests that a node judged, and the lineage of each that it approved and saw end within one run."""
    judged: set[bytes] = set()
    concluded: dict[bytes, int] = {}
    for log in logs:
        approved, lineage = set[bytes](), 0
        for entry in log.entries:
            match body := entry.body:
                case BootRecord():
                    approved.clear()
                case LineageRecord():
                    lineage = body.lineage
                case JudgedRecord():
                    judged.add(body.request_id)
                    if body.decision == Decision.APPROVE:
                        approved.add(body.request_id)
                case FinalRecord() | ClosedRecord() if body.request_id in approved:
                    concluded[body.request_id] = min(lineage, concluded.get(body.request_id, lineage))
                case _:
                    pass
    return judged, concluded
