"""The honest owners in a random history of node changes. `pick` arguments are any numbers, and select a choice.

Owners keep the wallet alive: they lose at most one node at a time, and only one that the others can do without.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import count

from worlds.histories import HistoryWorld
from worlds.spends import payment

from cluster.devices.client_views import SigningView
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Answer
from cluster.protocol.members.targets import Target
from cluster.signer.node.members.dealing import Hold
from cluster.signer.node.owner_commands import (
    ClockConfirmed,
    MembersAnswered,
    MembersProposed,
    NothingToAnswer,
    OwnerCommand,
    QuarantineEnded,
)

MAX_NODES = 5
CHANGES = ("replace", "add", "remove", "refresh", "threshold", "renew")


def picked(choices: Sequence[str], pick: int) -> str:
    """Return one of the choices, or "" if there is none."""
    return choices[pick % len(choices)] if choices else ""


class NodeOwners:
    """Proposes, approves and withdraws changes, and pays. `gone` has the seats that never run again."""

    def __init__(self, world: HistoryWorld) -> None:
        self.world = world
        self.gone: set[str] = set()
        self.payments: list[SigningView] = []
        self._dropped: set[str] = set()
        self._doubted_ms: dict[tuple[str, int], int] = {}
        self._added = 0
        self._seats = (f"new{number}" for number in count())

    def tell(self, name: str, command: OwnerCommand) -> bool:
        """Give a node a command, and return True unless it is stopped or refuses."""
        if self.world.seats[name].machine is not None:
            with suppress(NothingToAnswer):
                self.world.answer(name, command)
                return True
        return False

    def seats_of(self, keys) -> list[str]:
        """Return the seats of identity keys."""
        return [self.world._by_key[key] for key in keys]

    def members(self, name: str) -> list[str]:
        """Return the nodes of a machine's newest epoch."""
        return self.seats_of(self.world.roster_store_on_disk(name).history.current.nodes.present)

    def proposers(self) -> list[str]:
        """Return the running nodes that have the wallet, and know of no removal of themselves."""
        world = self.world
        holding = (name for name in world.running if world.node(name).keygen.wallets)
        return [name for name in holding if world.key(name) not in world.roster_store(name).history.removed]

    # Changes.

    def propose(self, kind: str, pick: int) -> None:
        """Have some node propose a change of this kind."""
        if not (proposer := picked(self.proposers(), pick)):
            return
        members, pick = self.members(proposer), pick // 7
        others = [name for name in members if name != proposer]
        if kind == "replace" and (lost := picked([n for n in others if n in self.gone] or others, pick)):
            if lost in self.gone or self.lose(lost):
                self.replace(proposer, {lost: Exit.LOST})
        elif kind == "renew":
            self.replace(proposer, {picked(members, pick): Exit.RENEWED})
        elif kind == "add" and self.world.n + self._added - len(self._dropped) < MAX_NODES:
            self._added += 1
            self.submit(proposer, self.world.new_node(next(self._seats)), t=(0, 0, 3)[pick % 3])
        elif kind == "remove" and self.world.n - len(self._dropped) + self._linked_additions(proposer) > 3:
            self._dropped.add(leaver := picked(members, pick))
            self.submit(proposer, **{leaver: Exit.LOST if leaver in self.gone else Exit.RETIRED})
        else:
            self.submit(proposer, t=2 + pick % 2 if kind == "threshold" else 0)

    def _linked_additions(self, name: str) -> int:
        line = self.world.roster_store(name).history.final.line()
        return sum(new.replaces is None for epoch in line for new in epoch.edits.nodes)

    def replace(self, proposer: str, leaving: dict[str, Exit]) -> bool:
        """Propose a successor for each of these nodes that is present, and only call the others gone."""
        members = self.members(proposer)
        joining = (
            self.world.new_node(next(self._seats), replaces=name, source=proposer)
            for name in leaving
            if name in members
        )
        return self.submit(proposer, *joining, **leaving)

    def submit(self, proposer: str, *joining, t: int = 0, **leaving: Exit) -> bool:
        """Propose a change, and return True unless the node refuses it."""
        is_made = self.tell(
            proposer, MembersProposed(self.world.node_edits(proposer, *joining, t=t, **leaving))
        )
        self.world.faults["change proposed"] += is_made
        return is_made

    def approve(self, mask: int = -1) -> None:
        """Have the owners whose bits are set in `mask` approve all that is open at their nodes."""
        for position, name in enumerate(self.world.running):
            roster_store, duties = self.world.roster_store(name), self.world.node(name).dealing.duties()
            again = {key for duty in duties if duty.hold is Hold.UNSEEN for key in duty.attempt.changes}
            for change in list(roster_store.open.values()) if mask >> position & 1 else ():
                vote = roster_store.votes(change.id).get(roster_store.me)
                if vote is None or vote.body.answer is not Answer.YES or change.id in again:
                    self.tell(name, MembersAnswered(change.id, True))

    def withdraw(self, pick: int) -> None:
        """Have a proposer withdraw its change, if that has no link there."""
        world = self.world
        if name := picked([name for name in world.running if _own_change(world.roster_store(name))], pick):
            world.faults["change withdrawn"] += self.tell(
                name, MembersAnswered(_own_change(world.roster_store(name)), False)
            )

    def admit(self) -> None:
        """Start the newcomers whose roster link some running node has."""
        world = self.world
        for source in world.running:
            for name in self.members(source):
                if name not in world.node_names and name not in self.gone:
                    world.start_newcomer(name, source)

    # Losses.

    def lose(self, name: str) -> bool:
        """Destroy a node for good, and return True, unless the others might need it."""
        if not self.can_spare({name}):
            return False
        self.gone.add(name)
        self.world.stop(name)
        self.world.faults["node lost"] += 1
        return True

    def can_spare(self, names: set[str]) -> bool:
        """Return True if no other node is missing, and every sharing that can still count has t holders left."""
        world, absent = self.world, set(map(self.world.key, self.gone | names))
        roster_stores = [
            world.roster_store_on_disk(name) for name in world.node_names if name not in self.gone
        ]
        final = max(
            (roster_store.history.final for roster_store in roster_stores), key=lambda epoch: epoch.rank
        )
        if any(world.key(name) in final.nodes.present for name in self.gone):
            return False
        sharings = [
            (target.t, target.holders)
            for roster_store in roster_stores
            for target in _live_targets(roster_store)
        ]
        if not any(roster_store.history.shares for roster_store in roster_stores):
            sharings.append((world.t, tuple(node.identity for node in world.roster.nodes)))
        return all(len(set(holders) - absent) >= t for t, holders in sharings)

    def switch_on(self) -> None:
        """Start every machine that is stopped and not gone, and do what a node that lost records asks of its owner."""
        world = self.world
        for name in (*world.node_names, *world.coordinator_names):
            if world.seats[name].machine is None and name not in self.gone:
                world.restart(name)
        for name in world.running:
            node = world.node(name)
            if node.heads.quarantine is not None:
                self.tell(name, QuarantineEnded())
            if node.judge.clock_in_doubt and self._needs_owner(name):
                self.tell(name, ClockConfirmed())
            for key in [key for key, peer in node.beats.peers.items() if peer.doubt is not None]:
                self.tell(name, QuarantineEnded(key))

    def _needs_owner(self, name: str) -> bool:
        """Return True if a node's peers have left its clock in doubt since the owners last looked."""
        boot = name, self.world.seats[name].boots
        return (
            self.world.now.monotonic_ms - self._doubted_ms.setdefault(boot, self.world.now.monotonic_ms)
            > 1_000
        )

    def pay(self) -> SigningView:
        """Request a payment that may take as long as the history."""
        wallet = self.world.wallet
        psbt = payment(wallet, label=f"payment {len(self.payments)}")
        self.payments.append(self.world.request(wallet, psbt))
        return self.payments[-1]


def _own_change(roster_store: RosterStore) -> bytes:
    change = roster_store.proposals.get(roster_store.me)
    return (
        change.id if change and change.id in roster_store.open and not roster_store.linked(change.id) else b""
    )


def _live_targets(roster_store: RosterStore) -> Iterator[Target]:
    yield from (attempt.target for attempt in roster_store.dealings.attempts.values())
    for chain in roster_store.history.shares.values():
        yield from (epoch.target for epoch in chain.epochs.values() if epoch.follows(chain.final))
        yield from (t for t in roster_store.history.targets.values() if t.number > chain.final.target.number)
