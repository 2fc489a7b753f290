"""Changes the members of a simulated cluster, as owners, approvers and newcomers would."""

from __future__ import annotations

from unittest.mock import patch

from worlds.policed import PolicedWorld
from worlds.world import Seat, TestIdentity

from cluster.protocol.members.exchange import accept, everything
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits, Member
from cluster.protocol.records.table import note
from cluster.signer.node.node import Node
from cluster.signer.node.owner_commands import MembersAnswered, MembersProposed, Suspend
from curve import tagged_hash

HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS


class MemberWorld(PolicedWorld):
    """A policed world whose roster can change. Parties are called by their seats, which are never reused."""

    def key(self, seat: str) -> bytes:
        """Return a seat's identity key."""
        return self.seats[seat].identity.public

    def roster_store(self, seat: str) -> RosterStore:
        """Return a running machine's board."""
        machine = self.seats[seat].machine
        return machine.members.roster_store

    def newcomer(self, seat: str, kind: str, *, name: str = "", replaces: str = "", **fields) -> Member:
        """Create the keys of a party that is not yet a member. It is called `name`, or like its seat."""
        self.seats[seat] = Seat(seat, TestIdentity(seat))
        self._by_key[self.key(seat)] = seat
        if kind == "coordinator":
            fields.setdefault("endpoint", f"tcp://127.0.0.1:{6000 + len(self.seats)}")
        transport = tagged_hash("test/transport", seat.encode())
        predecessor = self.key(replaces) if replaces else None
        return Member(kind, name or seat, self.key(seat), transport, replaces=predecessor, **fields)

    def edits(self, *added: Member, removed=(), resumed=(), spares=()) -> Edits:
        """Return the edits that add these newcomers, and remove those they replace and the seats in `removed`."""
        replaced = (member.replaces for member in added if member.replaces)
        keys = (tuple(map(self.key, seats)) for seats in (resumed, spares))
        return Edits(added, (*replaced, *map(self.key, removed)), *keys)

    def propose_members(self, proposer: str, edits: Edits) -> bytes:
        """Make a node's owner or an approver propose a change, and return its id once it has spread."""
        if proposer in self.people:
            self.perform(proposer, self.person(proposer).propose_members(edits, self.now, self.entropy()))
        else:
            self.answer(proposer, MembersProposed(edits))
        proposal_id = self.roster_store(proposer).proposals[self.key(proposer)].id
        self.settle()
        return proposal_id

    def vote(self, proposal_id: bytes, *voters: str, yes: bool = True) -> None:
        """Make owners and approvers approve or refuse a change, one after another."""
        for voter in voters:
            if voter in self.people:
                self.look_up(voter)
                self.perform(
                    voter, self.person(voter).answer_members(proposal_id, yes, self.now, self.entropy())
                )
            elif not (yes and self._is_settled(voter, proposal_id)):
                self.answer(voter, MembersAnswered(proposal_id, yes))
            self.settle()

    def _is_settled(self, node: str, proposal_id: bytes) -> bool:
        """Return True if the earlier voters were enough, so that this owner is no longer asked."""
        return (
            bool(self.roster_store(node).linked(proposal_id))
            and proposal_id not in self.roster_store(node).open
        )

    def suspend(self, member: str, *nodes: str) -> None:
        """Make these nodes' owners suspend a member."""
        for node in nodes:
            self.answer(node, Suspend(self.key(member)))

    def suspend_alone(self, member: str, *nodes: str) -> None:
        """Suspend a node without the rest of its device, as after its client and coordinator were resumed."""
        with patch("cluster.signer.node.members.members.parts_of", return_value=()):
            self.suspend(member, *nodes)

    def look_up(self, device: str) -> None:
        """Run a new command on a client or an approver's device, which brings it up to date."""
        self.restart(device)
        self.settle()

    def settle(self, ms: int = 1_200) -> None:
        """Let messages spread, and machines that were rebuilt greet each other."""
        self.run(ms=ms)

    def wait(self, ms: int) -> None:
        """Let a long time pass while the machines run."""
        self.advance(ms)
        self.settle(11_000)

    def epochs(self, *seats: str) -> set[int]:
        """Return the epochs that these machines are in, or by default all running nodes."""
        running = (name for name in self.node_names if isinstance(self.seats[name].machine, Node))
        return {self.roster_store(seat).history.current.number for seat in seats or running}

    def carry(self, source: str, target: str) -> None:
        """Store all of one machine's links and statements at another, as from a file, and start that one."""
        self.copy_roster_store(source, target)
        self.restart(target)

    def copy_roster_store(self, source: str, target: str) -> None:
        """Store all of one machine's links and statements on another's disk."""
        roster_store, disk = self.roster_store_on_disk(target), self.seats[target].disk

        def store(entry) -> None:
            disk.append(note(entry))
            roster_store.apply(entry)

        accept(roster_store, everything(self.roster_store_on_disk(source)), self.now.wall_ms, store)

    def admit_client(self, seat: str, member: Member, source: str = "node0") -> None:
        """Start a new client that knows the wallet, and give it the seat of the first for later requests."""
        self.seats[seat].disk += [
            r
            for r in self.seats["client"].disk
            if r.kind.startswith(("wallet", "charter", "keygen", "propos"))
        ]
        self.admit(seat, member, source)
        self.stop("client")
        old, new = self.seats["client"], self.seats.pop(seat)
        self.seats["old-client"], self.seats["client"] = old, new
        old.name, new.name = "old-client", "client"
        self._by_key |= {old.identity.public: old.name, new.identity.public: new.name}
        self._wire.clear()

    def admit(self, seat: str, member: Member, source: str = "node0") -> None:
        """Start a newcomer with the links that `source` has."""
        if member.kind == "person":
            self.people[seat] = member.roles
        elif member.kind == "coordinator":
            self.coordinator_names = (*self.coordinator_names, seat)
        self.carry(source, seat)
        self.settle(6_000)
