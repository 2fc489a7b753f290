"""Reports the databases that were lost or not given. What they held is not proven, and is no violation.

A coordinator holds no wallet key and decides nothing, so losing its disk breaks no rule. If its log records a
rebuild before its first start, the messages that it sent before the loss are checked against the other
machines' databases. `cluster.features.audit.recoveries` decides what a node can have lost.
"""

from __future__ import annotations

from cluster.features.audit.record_logs import RecordLog
from cluster.features.audit.report import Result, no_database
from cluster.features.audit.run import Run
from cluster.protocol.messages.hello import Hello
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.signer.heads import LineageRecord, QuarantineRecord


def lost_boots(run: Run, identity: bytes) -> frozenset[bytes]:
    """Return the ids of a coordinator's process runs whose records were lost when its database was rebuilt."""
    chains = [chain for chain in run.chains if chain.identity == identity]
    if not any(chain.rebuilt_at is not None for chain in chains):
        return frozenset()
    spoke = {boot_id for sender, boot_id in run.letters.boot_messages if sender == identity}
    return frozenset(spoke.difference(*(chain.boots for chain in chains)))


def missing_records(run: Run, *roles: str) -> list[str]:
    """Return a gap for each machine of these roles whose database is missing, wholly or from before a recovery."""
    gaps = [no_database(name) for role in roles for name in run.missing(role)]
    for log in run.of_role(*roles):
        recoveries = run.recoveries(log.identity)
        places = [it.height for it in recoveries.all if it in recoveries.unproven and it.log is log]
        if log.rebuilt_at is not None and not _has_predecessor(run, log):
            places.append(log.rebuilt_at)
        gaps += [
            f"{log.name}: its records from before its database was lost are missing "
            f"({log.file} record {height}); add the old database if you have it"
            for height in places
        ]
    return gaps


def _has_predecessor(run: Run, log: RecordLog) -> bool:
    """Return True if a coordinator's first database is given. Dates cannot tell which rebuilt one came before."""
    return any(other.rebuilt_at is None and log.succeeds(other) for other in run.chains_of(log.identity))


def report_recoveries(run: Run, result: Result) -> None:
    """Note each recovery of a node, and each quarantine that has not ended."""
    for log in run.of_role("node"):
        result.notes += [f"{log.name}: {it.text}" for it in run.recoveries(log.identity).all if it.log is log]
        steps = [it.body for it in log.entries if isinstance(it.body, QuarantineRecord | LineageRecord)]
        if steps and isinstance(last := steps[-1], QuarantineRecord):
            result.notes.append(
                f"{log.name}: quarantined at {last.height:_} records (highest seen: {last.seen_height:_}); "
                f"signing has stopped ({log.file})"
            )


def report_rebuilds(run: Run, result: Result) -> None:
    """Note each coordinator that lost its database. Messages sent before the loss make the rule `not proven`."""
    for chain in run.of_role("coordinator"):
        height = chain.rebuilt_at
        if height is None:
            continue
        text = f"{chain.name}: its database was lost and rebuilt ({chain.file} record {height})"
        began_ms = next(chain.after(height)).body.at_ms
        lives = lost_boots(run, chain.identity)
        if lives:
            result.gaps.append(f"{text}: no records exist for the messages of {len(lives):_} earlier runs")
        else:
            result.notes.append(text)
        late = [
            spoken
            for spoken in run.letters.of(Kind.HELLO)
            if isinstance(spoken.letter.body, Hello)
            and spoken.letter.header.sender == chain.identity
            and spoken.letter.header.boot_id in lives
            and spoken.letter.body.clock_ms > began_ms
        ]
        if late:
            result.gaps.append(
                f"{chain.name}: a message from an earlier run is dated after the rebuild ({late[0].where}): "
                "a clock was wrong, the old machine is still running, or someone else has its key"
            )
