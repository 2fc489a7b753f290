"""Audit rule N5: every record log is intact and contains every log head (latest hash) that its machine
published.

A log that was altered and rehashed still has valid hash links. It is exposed by comparing it with what the
machine produced earlier: the log heads in its verdicts, its `Hello` messages and the head file beside the
database, and the boot ids in its messages. Within one boot, the heads that a machine signs never go backwards.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from itertools import combinations

from cluster.features.audit.losses import lost_boots, missing_records, report_rebuilds, report_recoveries
from cluster.features.audit.record_logs import RecordLog
from cluster.features.audit.recoveries import (
    SIGNATURES,
    Recovery,
    lineage_of,
    recoveries_in,
    resumes_at,
    signs_on_from,
)
from cluster.features.audit.report import Finding, Result
from cluster.features.audit.run import Run
from cluster.protocol.records.deletions import Gaps
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.log import Head, record_hash
from cluster.protocol.records.signer.clocks import ClockRecord, CutOffRecord, PeersHeardRecord
from cluster.protocol.records.signer.heads import LineageRecord, PeerHeads, QuarantineRecord
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS

_ROUTINE = (PeerHeads, ClockRecord, PeersHeardRecord, CutOffRecord)
"""What an idle node records. A state store may lack the newest of these without anybody noticing."""


def every_head(run: Run) -> Result:
    """Check audit rule N5: no record log was altered, and each contains every log hash that its machine announced."""
    result = Result("N5", "records and published log heads")
    for chain in run.chains:
        result.checked += len(chain.source.rows)
        _check_log(chain, result)
    check_copies(run, result)
    _check_stated_heads(run, result)
    _check_order_of_heads(run, result)
    _check_boots(run, result)
    report_rebuilds(run, result)
    report_recoveries(run, result)
    result.gaps += missing_records(run, "node", "coordinator")
    if not run.transcripts:
        result.need_transcripts.append("no transcript was given, so few published log heads can be checked")
    return result


def _check_log(chain: RecordLog, result: Result) -> None:
    """Check one record log for tampering: its schema, its hash chain, and the latest hash saved in a separate file."""
    if chain.source.altered:
        result.findings.append(Finding(chain.name, chain.file, chain.source.altered))
    head = Head()
    for row in chain.source.rows:
        expected = record_hash(head.hash, head.height, row.record)
        if (row.height, row.prev, row.hash) != (head.height, head.hash, expected):
            text = "the record log's hash chain is broken"
            result.findings.append(Finding(chain.name, chain.file, text, row.height))
            break
        head = Head(head.height + 1, expected)
    gaps = Gaps()
    for row in chain.source.rows:
        with suppress(ValueError):  # a malformed deletion explains no gap
            gaps.add([row.record])
    if (lost := gaps.first()) is not None:
        text = "a record's data is altered, or missing without a deletion"
        result.findings.append(Finding(chain.name, chain.file, text, lost))
    for height, why in chain.senseless:
        result.findings.append(Finding(chain.name, chain.file, f"a record is malformed ({why})", height))
    noted = chain.source.noted
    if chain.heads.get(noted.hash) != noted.height:
        text = f"its record log lacks the log head saved at {noted.height:_} records: rolled back or replaced"
        result.findings.append(Finding(chain.name, chain.file, text))


def _check_stated_heads(run: Run, result: Result) -> None:
    reported: set[bytes] = set()
    lost = {chain.identity: lost_boots(run, chain.identity) for chain in run.chains}
    for stated in run.letters.heads:
        chains = [chain for chain in run.chains if chain.identity == stated.sender]
        if not chains or stated.letter.header.boot_id in lost[stated.sender]:
            continue
        result.checked += 1
        if any(chain.heads.get(stated.hash) == stated.height for chain in chains):
            continue
        if run.recoveries(stated.sender).that_lost(stated):
            continue
        if stated.sender not in reported:  # report once: all later heads are off the log too
            reported.add(stated.sender)
            text = f"published a log head that is not in its record log, that of {stated.height:_} records"
            request_id = stated.letter.header.request_id.strip(b"\0") and stated.letter.header.request_id
            result.findings.append(Finding(chains[0].name, stated.where, text, None, request_id or b""))


def _check_order_of_heads(run: Run, result: Result) -> None:
    """Check that no machine signed a shorter log after a longer one, by the sequence numbers of one boot.

    N1 takes a clock reading beside an old head as older than the later records, so such a head could hide that a
    request is overdue. A restart or a restore begins a new boot, and the clock plays no part in this order.
    """
    names = {chain.identity: chain.name for chain in run.of_role("node", "coordinator")}
    highest: dict[tuple[bytes, bytes], int] = {}
    reported: set[bytes] = set()
    # The longer log comes first, so that repeating a sequence number hides nothing.
    for stated in sorted(run.letters.heads, key=lambda it: (it.letter.header.sequence, -it.height)):
        boot = stated.sender, stated.letter.header.boot_id
        highest[boot] = max(highest.get(boot, 0), stated.height)
        if stated.height < highest[boot] and stated.sender in names and stated.sender not in reported:
            reported.add(stated.sender)
            text = f"its log head went back from {highest[boot]:_} to {stated.height:_} records without a restart"
            result.findings.append(Finding(names[stated.sender], stated.where, text))


def _check_boots(run: Run, result: Result) -> None:
    """Check that a machine logged a start-up record for every boot id (random id of a process) in its messages."""
    explained: dict[bytes, set[bytes]] = {}
    for chain in run.of_role("node", "coordinator"):
        explained.setdefault(chain.identity, set()).update(
            chain.boots, lost_boots(run, chain.identity), run.recoveries(chain.identity).lost_boots
        )
    for (sender, boot_id), where in run.letters.boot_messages.items():
        if sender in explained and boot_id not in explained[sender]:
            text = "sent messages during a run whose start is not in its record log"
            result.findings.append(Finding(run.roster.name_of(sender), where, text))


# The part of audit rule N5 that compares several databases of one machine.


def check_copies(run: Run, result: Result) -> None:
    """Report each node or coordinator whose databases conflict in a way that no recovery explains."""
    for old, new in combinations(run.chains, 2):
        if old.identity != new.identity:
            continue
        height = old.shared_with(new)
        if old.begins(new) or new.begins(old):
            older = old if len(old.entries) <= len(new.entries) else new
            result.notes.append(f"{older.file} is an older copy of {older.name}'s record log")
        elif old.succeeds(new) or new.succeeds(old):
            text = f"{old.file} and {new.file} are {old.name}'s databases from before and after a rebuild"
            result.notes.append(text)
        elif old.role not in {"node", "coordinator"}:
            result.notes.append(f"{new.name}: {old.file} and {new.file} differ from record {height} on")
        elif old.role == "node" and _was_restored(run, old, new, height):
            continue  # `report_recoveries` notes it
        elif old.role == "node" and (
            _lost_only_routine(old, new, height) or _lost_only_routine(new, old, height)
        ):
            text = f"was restored from a copy that lacked no decision ({old.file} and {new.file}, record {height})"
            result.notes.append(f"{new.name}: {text}")
        else:
            text = f"its record log forked: {old.file} has different records from this height on"
            result.findings.append(Finding(new.name, new.file, text, height))
    for log in run.of_role("node"):
        for recovery in run.recoveries(log.identity).all:
            if log.shared_with(recovery.log) <= recovery.height:
                _check_retired(run, log, recovery, result)


def _was_restored(run: Run, first: RecordLog, second: RecordLog, height: int) -> bool:
    """Return True if one of two logs was put back at `height`, and signed nothing before a recovery ended the other."""
    if _never_resumed(first) and _never_resumed(second):
        return True
    # An unfinished recovery has no lineage yet, so it says nothing about any log but its own.
    finished = (recovery for recovery in run.recoveries(first.identity).all if not recovery.is_unfinished)
    newest = max((recovery.lineage for recovery in finished), default=0)
    for old, new in ((first, second), (second, first)):
        has_noticed = lineage_of(new) > lineage_of(old) or any(
            isinstance(entry.body, QuarantineRecord) for entry in new.after(height)
        )
        is_orderly = resumes_at(new, height) and not signs_on_from(new, height)
        if has_noticed and is_orderly and max(newest, lineage_of(new)) > lineage_of(old):
            return True
    return False


def _never_resumed(log: RecordLog) -> bool:
    """Return True if a log was restored from the seed phrase, and neither began a lineage nor signed."""
    has_resumed = any(isinstance(entry.body, (LineageRecord, *SIGNATURES)) for entry in log.entries)
    return not has_resumed and any(recovery.is_unfinished for recovery in recoveries_in(log))


def _lost_only_routine(old: RecordLog, new: RecordLog, height: int) -> bool:
    return resumes_at(new, height) and all(isinstance(entry.body, _ROUTINE) for entry in old.after(height))


def _check_retired(run: Run, old: RecordLog, recovery: Recovery, result: Result) -> None:
    """Check that a log signed nothing once a recovery had replaced it. One witness may lie or have a wrong clock."""
    recovered_ms = next(recovery.log.after(recovery.height)).body.at_ms
    text = f"signed with this database after it {recovery.text}"
    lineage = 0
    for entry in old.entries:
        if isinstance(entry.body, LineageRecord):
            lineage = entry.body.lineage
            # An unfinished recovery has no lineage to compare with, so only the dates show which came later.
            if recovery.is_unfinished and entry.body.at_ms >= recovered_ms:
                return
        if not isinstance(entry.body, SignedRecord) or lineage >= recovery.lineage:
            continue
        witnesses = set(_saw_recovery_first(run, entry.body, recovery))
        if entry.body.at_ms > recovered_ms + CLOCK_SKEW_MS:
            witnesses.add(old.identity)
        if len(witnesses) > 1:
            result.findings.append(Finding(old.name, old.file, text, entry.height, entry.body.request_id))
        elif witnesses:
            result.gaps.append(f"{old.name}: it may have signed with {old.file} after its recovery")


def _saw_recovery_first(run: Run, record: SignedRecord, recovery: Recovery) -> Iterator[bytes]:
    """Yield the co-signers that had stored a head of the new lineage before they signed."""
    node = recovery.log.identity
    for identity, (log, entry) in run.sessions[record.spend_id][record.session_id].items():
        if identity != node and run.sightings.lineage(node, log, entry.height) >= recovery.lineage:
            yield identity
