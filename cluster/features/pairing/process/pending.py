"""The file in which a newcomer keeps its plan and proposal until its link counts.

It is empty from the creation of the data directory until the confirmation codes have been typed.

The newcomer has no roster in its records until then, because records cannot be taken back if the proposal is
withdrawn.
"""

from __future__ import annotations

import time
from collections.abc import Sequence

from cluster.errors import StateError, Waiting
from cluster.features.pairing.process.carrier import named_carrier
from cluster.features.pairing.protocol.admission.invitation import CoordinatorAddress
from cluster.features.pairing.protocol.admission.plan import Pending, read_pending
from cluster.features.pairing.signer import adopt_first
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.process.party import Party
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import note

__all__ = [
    "NODE_RUNS",
    "coordinators_to_ask",
    "enter_roster",
    "load_pending",
    "still_pending",
    "store_pending",
]

NODE_RUNS = "its node is running, and goes on by itself"


def store_pending(datadir: DataDir, pending: Pending | None) -> None:
    """Mark a data directory as a newcomer's, and store what has been agreed, if anything."""
    write_private(datadir.pending_file, b"" if pending is None else encode(pending))


def load_pending(datadir: DataDir) -> Pending | None:
    """Return what a newcomer has agreed, or None. Raise StateError if the file is malformed."""
    data = read_private(datadir.pending_file) if exists(datadir.pending_file) else b""
    try:
        return read_pending(data) if data else None
    except ValueError as error:
        raise StateError(f"{datadir.pending_file} is malformed: {error}", code="malformed-progress") from None


def enter_roster(
    party: Party, pending: Pending, roster_store: RosterStore, further: Sequence[Record] = ()
) -> bool:
    """Store the roster and `further`, and return True, if the links on `roster_store` make this party a member."""
    if party.roster is None:
        links = tuple(roster_store.history.all_links())
        records = pending.records(party.part.identity, links, time.time_ns() // 1_000_000, adopt_first)
        if not records:
            return False
        party.append((*records, *_successor_records(party, pending), *further))
        party.load_roster()
    party.datadir.pending_file.unlink(missing_ok=True)
    return True


def _successor_records(party: Party, pending: Pending) -> list[Record]:
    """Return the record that keeps programs from a client or viewer that replaces another."""
    added = pending.plan.proposal.edits.added
    is_successor = any(member.identity == party.part.identity and member.replaces for member in added)
    if not (is_successor and party.config.is_client_or_viewer):
        return []
    from cluster.protocol.records.client.own import ProgramsHeld  # a signing node never loads it

    return [note(ProgramsHeld(time.time_ns() // 1_000_000))]


def coordinators_to_ask(
    party: Party, pending: Pending, roster_store: RosterStore
) -> list[CoordinatorAddress]:
    """Return the coordinators that may have a newcomer's link: one that the owner named, new ones, and the rest."""
    added = [member for member in pending.plan.proposal.edits.added if member.kind == "coordinator"]
    listed = [
        member for member in roster_store.history.current.members.values() if member.kind == "coordinator"
    ]
    moved = party.config.coordinators
    known = [
        CoordinatorAddress(moved.get(entry.name, entry.endpoint), entry.transport)
        for entry in (*added, *listed)
    ]
    return [*filter(None, [named_carrier(party.datadir)]), *known]


def still_pending(datadir: DataDir, why: str = "") -> Waiting:
    """Return the error that every command gives on a newcomer's device. `why` says what could not be checked."""
    pending = load_pending(datadir)
    if not exists(datadir.pending_file):  # another process of this device has just deleted it
        return Waiting(
            "this device has just become a member, and is starting; repeat the command in a few seconds",
            code="member-pending",
        )
    if pending is None:
        return Waiting(
            "this device has not finished joining; ask for a new invitation, and run `assent join` with it",
            code="member-pending",
        )
    change = pending.proposal_id.hex()[:8]
    state = "waits for approvals or a delay" if pending.proposal else "may not have been proposed"
    return Waiting(
        f"this device is not a member yet{f' ({why})' if why else ''}: change {change} {state}, fingerprint: "
        f"{' '.join(pending.fingerprint())}; if `assent member list` on a node does not show it, "
        "run `assent join` with a new invitation",
        code="member-pending",
    )
