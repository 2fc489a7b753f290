"""Adds, replaces and removes the nodes of a simulated cluster, as owners and newcomers would."""

from __future__ import annotations

from worlds.members import DAY_MS, MemberWorld
from worlds.spends import STRANGER, payment
from worlds.world import Seat, TestIdentity

from cluster.protocol.members.node_edits import node_edits
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.share_chain import ShareChain
from cluster.protocol.members.statements import NO_EDITS, Edits, NewNode, NodeEdits
from cluster.protocol.records.members import NodeJoined, ProposalAnswered
from cluster.protocol.records.table import note, read
from cluster.protocol.roster.roster import NodeEntry
from cluster.protocol.wallets.origin import origin_of
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash

OPEN = """\
schema: 1
name: open
network: regtest
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers:
  - {name: all, when: {pays_only: anyone}, then: approve}
change: {cooldown: 48h}
"""
"""A policy that approves every payment, and a change of nodes after 48 hours."""


class NodeWorld(MemberWorld):
    """A member world whose nodes can change. A successor has a seat of its own, and its predecessor's name."""

    def new_node(self, seat: str, *, replaces: str = "", source: str = "coord") -> NewNode:
        """Create the keys of a node that is not yet a member."""
        self.seats[seat] = Seat(seat, TestIdentity(seat))
        self._by_key[self.key(seat)] = seat
        old = self.roster_store_on_disk(source).history.nodes[self.key(replaces)] if replaces else None
        secrets = [self._secrets(seat, index) for index in range(self.listed)]
        entry = NodeEntry(
            old.name if old else seat,
            self.key(seat),
            tagged_hash("test/transport", seat.encode()),
            tuple(pair.host_key.point().to_bytes() for pair in secrets),
            tuple(pair.signing_key.point().to_bytes() for pair in secrets),
            old.role if old else seat,
        )
        return NewNode(entry, bytes(32), old and old.identity)

    def node_edits(
        self,
        proposer: str,
        *joining: NewNode,
        t: int = 0,
        spares=(),
        others: Edits = NO_EDITS,
        **leaving: Exit,
    ) -> NodeEdits:
        """Return the change that a node would propose for all its wallets. `leaving` is keyed by seat."""
        origins = filter(None, map(origin_of, self.node(proposer).keygen.wallets.values()))
        exits = {self.key(seat): way for seat, way in leaving.items()}
        others = Edits(others.added, others.removed, (), tuple(map(self.key, spares)))
        return node_edits(
            self.roster_store(proposer),
            self.now.wall_ms,
            origins,
            joining=joining,
            leaving=exits,
            t=t,
            others=others,
        )

    def admit_node(self, seat: str, policy: str, source: str = "coord") -> None:
        """Start a new node with the links that `source` has, and with this policy."""
        self.node_names = (*self.node_names, seat)
        self.copy_roster_store(source, seat)
        line = self.roster_store_on_disk(seat).history.current.line()
        own = (
            e.proposal_id for e in line if any(new.entry.identity == self.key(seat) for new in e.edits.nodes)
        )
        approvals = (ProposalAnswered(self.now.wall_ms, key, True, False) for key in own)
        self.seats[seat].disk += map(note, (*approvals, NodeJoined(self.now.wall_ms)))
        self.restart(seat)
        self.adopt(seat, policy)
        self.settle(6_000)

    def change_nodes(
        self, edits: NodeEdits, policy: str, proposer: str, *voters: str, wait_ms: int = 15 * DAY_MS
    ) -> bytes:
        """Propose and approve a change, wait for its delay, start its newcomers, and let them all deal."""
        proposal_id = self.propose_members(proposer, edits)
        self.vote(proposal_id, *voters)
        self.wait(wait_ms)
        for new in edits.nodes:
            self.admit_node(self._by_key[new.entry.identity], policy)
        self.settle(12_000)
        return proposal_id

    def shares(self, seat: str, wallet: Wallet) -> ShareChain:
        """Return a running machine's chain of a wallet's key."""
        return self.roster_store(seat).history.shares[origin_of(wallet).key_id]

    def holders(self, seat: str, wallet: Wallet) -> tuple[int, tuple[str, ...]]:
        """Return the threshold and the seats of the shares that count at a machine."""
        target = self.shares(seat, wallet).current.target
        return target.t, tuple(self._by_key[key] for key in target.holders)

    def is_final(self, seat: str, wallet: Wallet) -> bool:
        """Return True if a machine knows that the newest change of a wallet's holders is done."""
        chain = self.shares(seat, wallet)
        target = self.roster_store(seat).history.current.targets[chain.origin.key_id]
        return chain.has_reached(target) and chain.current is chain.final

    def current(self, wallet: Wallet) -> Wallet:
        """Return a wallet as the client has it after catching up."""
        self.look_up("client")
        return self.client.book.by_id[wallet.wallet_id]

    def signers(self, wallet: Wallet, *stopped: str) -> set[str] | None:
        """Pay while some nodes are off, and return the seats that made a partial signature, or None if that fails."""
        wallet = self.current(wallet)
        for seat in stopped:
            self.stop(seat)
        view = self.request(wallet, payment(wallet, script=STRANGER, label=self.entropy().hex()))
        is_signed = self.run(lambda: view.final is not None, ms=40_000)
        signed = (
            (name, read(r)) for name, seat in self.seats.items() for r in seat.disk if r.kind == "signed"
        )
        seats = {name for name, record in signed if record.request_id == view.subject.request_id}
        for seat in stopped:
            self.restart(seat)
        self.settle(6_000)
        return seats if is_signed else None


def started(t=2, n=3, policy=OPEN, **options):
    """Return a world with a finished wallet in `wallet`."""
    world = NodeWorld(policy, t, n, **options)
    world.wallet = world.make_wallet()
    world.settle()
    return world
