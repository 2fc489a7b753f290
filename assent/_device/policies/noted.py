"""Reads the nodes' notes from a node's backup files, and compares its policy with them."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

from assent._client.datadir.noted import files_with_notes
from assent._device.policies.policies import active_texts
from assent._device.policies.ready import built_in_policy_texts
from assent.events import Event, Level, Progress
from assent.node import Node
from cluster.errors import ClusterError
from cluster.features.pairing.departures import Departure, Rules, departures, rules_in_notes
from cluster.features.pairing.ready_policies import rebuilt, recognised
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from cluster.protocol.members.copies import newest_roster, open_backup
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.changes.device_notes import DeviceNote
from cluster.protocol.roster.device_notes import newest_notes
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.backup import BackupError
from cluster.protocol.wallets.backup_channels import rules_in
from cluster.signer.judge.noted_policy import noted_policy
from policy.profile.profile import Profile

__all__ = [
    "NodeNotes",
    "PolicyDeparts",
    "noted_profile",
    "unprintable_policies",
    "warn_of_departures",
    "notes_at",
    "notes_in",
    "notes_of_node",
]


class PolicyDeparts(Event, frozen=True):
    """A policy that is being set departs from the other nodes' policies, or from this node's earlier one."""

    level = Level.WARNING
    text: str

    def describe(self) -> str:
        """Return the difference."""
        return f"this policy {self.text}"


@dataclass(frozen=True, slots=True)
class NodeNotes:
    """The verified notes that the node called `me` holds, by identity key."""

    me: str
    roster: Roster
    by_node: dict[bytes, DeviceNote]

    @property
    def own(self) -> DeviceNote | None:
        """This node's note."""
        return next((note for note in self.by_node.values() if note.name == self.me), None)

    def departures(self, profile: Profile, *, with_own: bool = False) -> list[Departure]:
        """Return how a default policy departs from the other nodes', and `with_own` from this node's last one."""
        texts, choices = built_in_policy_texts(), noted_policy(profile)
        notes = (note for note in self.by_node.values() if with_own or note.name != self.me)
        ready = recognised(choices.digest, self.me, [choices], self.roster, texts)
        role = next((entry.role for entry in self.roster.nodes if entry.name == self.me), "")
        new = Rules.of(self.me, choices, ready)
        return departures(new, role, rules_in_notes(notes, self.roster, texts, self.me), self.roster.network)


def notes_in(file: bytes, roster: Roster) -> dict[bytes, DeviceNote]:
    """Return the valid notes in a backup file, by identity key."""
    return {key: noted.note for key, noted in newest_notes(rules_in(file).notes, roster).items()}


def notes_of_node(node: Node, roster_store: RosterStore) -> dict[bytes, DeviceNote]:
    """Return the notes that a running node holds, by identity key."""
    for charter in roster_store.charters.values():
        with suppress(ClusterError):  # the node may not hold this wallet
            if notes := notes_in(node.backup(charter.name).file.encode(), roster_store.roster):
                return notes
    return {}


def notes_at(datadir: DataDir) -> NodeNotes | None:
    """Return the notes of a running or stopped node, or None if its backup files have none."""
    for file in files_with_notes(datadir):
        with suppress(ClusterError, BackupError):
            roster = newest_roster(open_backup(file)[0])
            return NodeNotes(read_config(datadir).name, roster, notes_in(file, roster))
    return None


def noted_profile(datadir: DataDir) -> Profile | None:
    """Return the ready policy that a node's own note names, or None."""
    notes = notes_at(datadir)
    ready = notes and notes.own and rebuilt(notes.own, notes.roster, built_in_policy_texts(), is_own=True)
    return ready.profile if ready else None


def warn_of_departures(datadir: DataDir, profile: Profile, progress: Progress) -> None:
    """Report if a new default policy drops the air-gapped signer, and on a restored node every other departure."""
    if (notes := notes_at(datadir)) is None:
        return
    try:
        is_first = not active_texts(datadir, "")
    except ClusterError:
        is_first = True
    for departure in notes.departures(profile, with_own=True):
        if is_first or departure.code == "drops-signer":
            progress(PolicyDeparts(departure.text))


def unprintable_policies(backup_file: bytes) -> list[str]:
    """Return the nodes whose policies this device cannot rebuild from their notes."""
    roster = newest_roster(open_backup(backup_file)[0])
    return [
        note.name
        for note in notes_in(backup_file, roster).values()
        if note.own_policies or not rebuilt(note, roster, built_in_policy_texts())
    ]
