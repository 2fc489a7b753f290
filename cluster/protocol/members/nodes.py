"""The nodes of one roster epoch, those that have left, and the rules by which a proposal changes them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import IntEnum

from cluster.protocol.members.statements import Edits, NewNode
from cluster.protocol.roster.roster import NodeEntry, RosterError


class Exit(IntEnum):
    """How a node left. A later change can only make it worse."""

    RETIRED = 0
    """It still works. It may deal, and must acknowledge the new shares."""
    RENEWED = 1
    """It comes back with a new seed phrase. It may deal, but may have forgotten what it signed."""
    LOST = 2
    STOLEN = 3

    @classmethod
    def in_edits(cls, edits: Edits, key: bytes) -> Exit:
        """Return how a change says that a node which it removes has left."""
        lists = ((cls.STOLEN, edits.stolen), (cls.LOST, edits.lost), (cls.RENEWED, edits.renewed))
        return next((way for way, keys in lists if key in keys), cls.RETIRED)


@dataclass(frozen=True, slots=True)
class Departure:
    """A node that has left, the identity key of any successor, and the proposal that named that successor.

    Without a successor, `proposal_id` is the last proposal that removed the node.
    """

    entry: NodeEntry
    exit: Exit
    proposal_id: bytes
    successor: bytes | None = None


@dataclass(frozen=True, slots=True)
class Nodes:
    """The nodes of an epoch and of its ancestors, by identity key."""

    present: Mapping[bytes, NodeEntry]
    departed: Mapping[bytes, Departure] = field(default_factory=dict)

    def entry(self, key: bytes) -> NodeEntry | None:
        """Return a present or former node, or None."""
        return self.departed[key].entry if key in self.departed else self.present.get(key)

    def ever(self) -> Iterator[NodeEntry]:
        """Yield the present nodes, and then the former ones."""
        yield from self.present.values()
        yield from (departure.entry for departure in self.departed.values())

    def heir_of(self, key: bytes) -> NodeEntry | None:
        """Return the present node in the seat that this key has or had, or None if the seat is vacant."""
        return self.present.get(self.last_in_seat(key))

    def last_in_seat(self, key: bytes) -> bytes:
        """Return the key of a node's last successor, present or not, or its own key if it has none."""
        while key in self.departed and (successor := self.departed[key].successor):
            key = successor
        return key

    def after(self, proposal_id: bytes, edits: Edits) -> Nodes:
        """Return the nodes after a change. Raise RosterError, with the reason, if it cannot be made."""
        leaving = {key: entry for key in edits.removed if (entry := self.entry(key))}
        if not leaving.keys() >= {*edits.lost, *edits.stolen, *edits.renewed}:
            raise RosterError("only a node that the change removes can be called lost or stolen")
        if not leaving and not edits.nodes:
            return self
        heirs = self._heirs(edits.nodes, leaving)
        departed = dict(self.departed)
        for key, entry in leaving.items():
            before = departed.get(key, Departure(entry, Exit.RETIRED, proposal_id))
            successor = heirs[key].identity if key in heirs else before.successor
            # Dealers must approve the change that filled the seat, whatever is said of the node later.
            decisive = proposal_id if before.successor is None else before.proposal_id
            departed[key] = Departure(entry, max(before.exit, Exit.in_edits(edits, key)), decisive, successor)
        seated = (heirs.get(key) if key in leaving else entry for key, entry in self.present.items())
        present = {e.identity: e for e in (*seated, *(new.entry for new in edits.nodes)) if e is not None}
        if len(present) < min(2, len(self.present)):
            raise RosterError("the change would leave fewer than two nodes; replace the node instead")
        self._check_newcomers(edits.nodes)
        return Nodes(present, departed)

    def _heirs(
        self, newcomers: tuple[NewNode, ...], leaving: Mapping[bytes, NodeEntry]
    ) -> dict[bytes, NodeEntry]:
        heirs: dict[bytes, NodeEntry] = {}
        for new in newcomers:
            if new.replaces is None:
                continue
            predecessor, before = leaving.get(new.replaces), self.departed.get(new.replaces)
            if predecessor is None:
                raise RosterError(
                    f"{new.entry.name} replaces a party that is no node which the change removes"
                )
            if new.replaces in heirs or (before is not None and before.successor is not None):
                raise RosterError(f"{predecessor.name} has already been replaced")
            if new.entry.role != predecessor.role:
                raise RosterError(
                    f"the successor of {predecessor.name} must keep the role {predecessor.role}"
                )
            heirs[new.replaces] = new.entry
        return heirs

    def _check_newcomers(self, newcomers: tuple[NewNode, ...]) -> None:
        roles = {entry.role for entry in self.ever()}
        # Without the sign byte, since a key and its negative have the same owner.
        used = {key[1:] for entry in self.ever() for key in (*entry.host_pubkeys, *entry.signing_pubkeys)}
        for new in newcomers:
            entry = new.entry
            keys = {key[1:] for key in (*entry.host_pubkeys, *entry.signing_pubkeys)}
            if keys & used:
                raise RosterError(
                    f"the keys of {entry.name} are or were in the cluster; use a new seed phrase"
                )
            if new.replaces is None and entry.role in roles:
                # It could stand in for the node that a policy demands.
                raise RosterError(f"the role {entry.role} is or was another node's; choose another name")
            used |= keys
            roles.add(entry.role)
