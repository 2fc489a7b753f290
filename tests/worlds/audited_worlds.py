"""Audits a simulated world from its disks and from all that its parties have sent."""

from __future__ import annotations

from worlds.world import World

from cluster.features.audit import ChainFile, Report, Row, Run, SpokenFile, audit
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.transcripts import Frame, Transcript
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.log import Head, Record, record_hash
from cluster.protocol.records.table import note


def log_of(name: str, identity: bytes, records: list[Record]) -> ChainFile:
    rows, head = [], Head()
    for record in records:
        rows.append(Row(head.height, record, head.hash, record_hash(head.hash, head.height, record)))
        head = Head(head.height + 1, rows[-1].hash)
    return ChainFile(name, tuple(rows), identity=identity)


def audit_of(
    world: World, *left: ChainFile, databases_only: bool = False, **disks: list[Record] | None
) -> Report:
    """Audit the nodes and coordinators, with these records in place of a seat's own, or None to leave it out.

    `left` has further logs, such as disks that were replaced.
    """
    seats = [world.seats[name] for name in (*world.node_names, *world.coordinator_names)]
    chosen = ((seat, disks.get(seat.name, seat.disk)) for seat in seats)
    logs = [log_of(seat.name, seat.identity.public, disk) for seat, disk in chosen if disk is not None]
    # These worlds store no roster. It gets a log of its own, since a record in another would move that one's heads.
    roster = note(RosterRecord(0, encode(world.roster)))
    logs.append(log_of("roster", world.seats["client"].identity.public, [roster]))
    if databases_only:
        return audit(Run.of([*logs, *left], [], profile_of_texts), databases_only=True)
    frames = tuple(
        Frame(0, True, seat.identity.public, sent.addressee, sent.letter, sent.signature)
        for seat in world.seats.values()
        for sent in seat.said
    )
    return audit(Run.of([*logs, *left], [SpokenFile("wire", Transcript(frames, False))], profile_of_texts))


def blamed(report: Report, rule: str = "N6") -> set[tuple[str, str]]:
    """Return the party and the text of each violation of a rule."""
    return {(finding.party, finding.text) for name, finding in report.findings if name == rule}
