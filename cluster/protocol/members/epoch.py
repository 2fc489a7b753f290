"""One epoch of the roster, and the rules by which a proposal's edits lead to the next."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.protocol.members.nodes import Exit, Nodes
from cluster.protocol.members.statements import NO_EDITS, Edits, Member, NodeEdits, link_id
from cluster.protocol.members.targets import Target, targets_after
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.roster.roster import (
    NAME,
    ClientEntry,
    CoordinatorEntry,
    NodeEntry,
    PersonEntry,
    Roster,
    RosterError,
    check_roster,
    distinct,
)

MAX_VIEWERS = 64


@dataclass(frozen=True, slots=True, eq=False)
class Epoch:
    """The parties after a line of changes. `members` has those without a share, by identity key.

    `former` has every such party that this line has removed. `proposal_id` and `edits` led here from `parent`.
    `targets` says, by key id, who is to hold each key that a change has named.
    """

    id: bytes
    number: int
    first: Roster
    members: Mapping[bytes, Member]
    nodes: Nodes
    former: Mapping[bytes, Member] = field(default_factory=dict)
    parent: Epoch | None = None
    proposal_id: bytes = b""
    edits: Edits = NO_EDITS
    targets: Mapping[bytes, Target] = field(default_factory=dict)

    @classmethod
    def of_first(cls, roster: Roster, roster_digest: bytes) -> Epoch:
        """Return the epoch that the owners accepted at set-up."""
        members = (
            *(Member("coordinator", e.name, e.identity, e.transport, endpoint=e.endpoint) for e in roster.coordinators),
            *(Member("client", e.name, e.identity, e.transport, person=e.person) for e in roster.clients),
            *(Member("person", e.name, e.identity, e.transport, e.roles) for e in roster.people),
        )  # fmt: skip
        nodes = Nodes({node.identity: node for node in roster.nodes})
        return cls(
            roster_digest, roster.epoch, roster, {member.identity: member for member in members}, nodes
        )

    @property
    def roster(self) -> Roster:
        """The present parties, except the viewers."""
        return with_members(self.first, self.members.values(), self.nodes.present.values())

    def has(self, key: bytes) -> bool:
        """Return True if this key is a present node or other member."""
        return key in self.members or key in self.nodes.present

    def has_removed(self, key: bytes) -> bool:
        """Return True if this line has removed the node or other member with this key."""
        return key in self.former or key in self.nodes.departed

    @property
    def rank(self) -> tuple[int, bytes]:
        """The order of rival epochs: the one with the highest rank counts."""
        return self.number, self.id

    def line(self) -> Iterator[Epoch]:
        """Yield this epoch and its ancestors, newest first."""
        epoch: Epoch | None = self
        while epoch is not None:
            yield epoch
            epoch = epoch.parent

    def follows(self, other: Epoch) -> bool:
        """Return True if this epoch is `other` or one of its successors."""
        return any(epoch.id == other.id for epoch in self.line())

    def still_works(self, key: bytes, edits: Edits) -> bool:
        """Return True if these edits remove a party that is not gone, so that approving them must not suspend it.

        That is a node which is neither lost nor stolen, or a client or coordinator that is renewed with its node.
        """
        member = self.members.get(key)
        if member is None:
            return self.nodes.entry(key) is not None and Exit.in_edits(edits, key) < Exit.LOST
        heirs = ((entry, self.nodes.heir_of(entry.identity)) for entry in self.nodes.ever())
        seats = [
            entry.name
            for entry, heir in heirs
            if heir and Exit.in_edits(edits, heir.identity) is Exit.RENEWED
        ]
        names = {
            "client": [f"{s[:24]}-client" for s in seats],
            "coordinator": [f"{s}-coordinator" for s in seats],
        }
        return member.name in names.get(member.kind, ()) and any(new.replaces == key for new in edits.added)

    def after(self, proposal_id: bytes, edits: Edits) -> Epoch:
        """Return the epoch that these edits lead to. Raise RosterError, with the reason, if they cannot be made."""
        self._check_removed(edits)
        members = {key: member for key, member in self.members.items() if key not in edits.removed}
        former = {**self.former, **{key: self.members[key] for key in edits.removed if key in self.members}}
        nodes = self.nodes.after(proposal_id, edits)
        self._check_new_nodes(edits, (*members.values(), *former.values()))
        for newcomer in edits.added:
            self._check_newcomer(newcomer, edits, members, former)
            members[newcomer.identity] = newcomer
        self._check_result(members.values(), nodes, has_new_nodes=bool(edits.nodes))
        targets = targets_after(self.targets, nodes, proposal_id, edits)
        number = self.number + 1
        next_id = link_id(self.id, number, proposal_id)
        return Epoch(next_id, number, self.first, members, nodes, former, self, proposal_id, edits, targets)

    def _check_removed(self, edits: Edits) -> None:
        if edits.resumed:
            raise RosterError("the end of a suspension cannot be part of a change of the cluster")
        for key in edits.removed:
            if (node := self.nodes.entry(key)) and not isinstance(edits, NodeEdits):
                raise RosterError(f"{node.name} holds a share, so only a change of nodes can remove it")
            if not self.has(key) and not self.has_removed(key):
                raise RosterError("the change removes a party that was never in the cluster")
        if edits.wallets and any(epoch.edits == edits for epoch in self.line()):
            # An approval screen would take it for the earlier one, and show the present threshold.
            raise RosterError("the same change has been made before")
        if not (edits.added or edits.nodes or edits.wallets or any(map(self.has, edits.removed))):
            raise RosterError("the change would leave the members as they are")

    def _check_new_nodes(self, edits: Edits, others: Iterable[Member]) -> None:
        parties: list[Member | NodeEntry] = [*others, *self.nodes.ever()]
        for new in edits.nodes:
            predecessor = None if new.replaces is None else self.nodes.entry(new.replaces)
            _check_unused(new.entry, predecessor, parties)
            parties.append(new.entry)

    def _check_newcomer(
        self, newcomer: Member, edits: Edits, members: Mapping[bytes, Member], former: Mapping[bytes, Member]
    ) -> None:
        _check_fields(newcomer)
        everyone = (*members.values(), *former.values())
        predecessor = None
        if newcomer.replaces is not None:
            if newcomer.replaces not in edits.removed or newcomer.replaces not in former:
                raise RosterError(f"{newcomer.name} replaces a party that the change does not remove")
            predecessor = former[newcomer.replaces]
        _check_unused(newcomer, predecessor, (*everyone, *self.nodes.ever(), *(n.entry for n in edits.nodes)))
        if predecessor is not None:
            if any(other.replaces == predecessor.identity for other in everyone):
                raise RosterError(f"{predecessor.name} has already been replaced")
            _check_successor(newcomer, predecessor)

    def _check_result(self, members: Iterable[Member], nodes: Nodes, *, has_new_nodes: bool) -> None:
        members = tuple(members)
        roster = with_members(self.first, members, nodes.present.values())
        if not roster.coordinators:
            raise RosterError("the change would leave no coordinator; replace the last one instead")
        if not roster.clients and any(member.kind == "client" for member in self.members.values()):
            raise RosterError("the change would leave no client to pay from; replace the last one instead")
        if sum(member.kind == "viewer" for member in members) > MAX_VIEWERS:
            raise RosterError(f"a cluster has at most {MAX_VIEWERS} viewers")
        try:
            decode(encode(roster), Roster)
        except ValueError:
            raise RosterError(
                "a cluster has at most 128 nodes, 8 coordinators, each at tcp://HOST:PORT, 64 clients and 64 people"
            ) from None
        distinct("name", (member.name for member in members))
        check_roster(roster, is_nodes_checked=not has_new_nodes)


def _check_unused(
    newcomer: Member | NodeEntry,
    predecessor: Member | NodeEntry | None,
    parties: Sequence[Member | NodeEntry],
) -> None:
    keys = {key for party in parties for key in (party.identity, party.transport)}
    if {newcomer.identity, newcomer.transport} & keys:
        raise RosterError(f"the keys of {newcomer.name} are or were in the cluster; use a new seed phrase")
    is_inherited = predecessor is not None and predecessor.name == newcomer.name
    if not is_inherited and any(party.name == newcomer.name for party in parties):
        # Policies and budgets refer to names.
        raise RosterError(f"the name {newcomer.name} is or was in the cluster; choose another")


def _check_fields(member: Member) -> None:
    owners = {"person": member.roles, "client": member.person, "coordinator": member.endpoint}
    if any(value and kind != member.kind for kind, value in owners.items()):
        raise RosterError(f"{member.name} has a field that a {member.kind} cannot have")
    if member.receives_for is not None:
        name, charter_digest = member.receives_for
        if member.kind != "viewer" or not NAME.fullmatch(name) or len(charter_digest) != 32:
            raise RosterError(f"{member.name} must be a viewer and name a valid wallet to be a receiver")


def _check_successor(successor: Member, predecessor: Member) -> None:
    if (successor.kind, successor.roles) != (predecessor.kind, predecessor.roles):
        raise RosterError(
            f"the successor of {predecessor.name} must be a {predecessor.kind} with the same roles"
        )
    if successor.receives_for != predecessor.receives_for:
        raise RosterError(f"the successor of {predecessor.name} must see the same wallets")
    if successor.kind == "client" and (successor.name, successor.person) != (
        predecessor.name,
        predecessor.person,
    ):
        raise RosterError(
            f"the successor of client {predecessor.name} keeps its name and owner, which policies use"
        )


def with_members(first: Roster, members: Iterable[Member], nodes: Iterable[NodeEntry]) -> Roster:
    """Return the first roster with other parties. Viewers are left out."""
    members = tuple(members)
    return replace(
        first,
        nodes=tuple(nodes),
        coordinators=tuple(
            CoordinatorEntry(m.name, m.identity, m.transport, m.endpoint)
            for m in members
            if m.kind == "coordinator"
        ),
        clients=tuple(
            ClientEntry(m.name, m.identity, m.transport, m.person) for m in members if m.kind == "client"
        ),
        people=tuple(
            PersonEntry(m.name, m.identity, m.transport, m.roles) for m in members if m.kind == "person"
        ),
    )
