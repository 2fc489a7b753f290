"""Ends a random history: all is well again, and the owners finish what they began.

They propose something new only where a change can stall by design. Any other stall is a violation.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from worlds.histories import DELAY_MS, HistoryWorld
from worlds.node_owners import NodeOwners

from cluster.protocol.members.dealing_statements import DealersChosen
from cluster.protocol.members.history import History
from cluster.protocol.members.nodes import Exit
from cluster.signer.node.members.dealing import Hold
from policy.budget.clock import SPREAD_MS

QUIET_MS = 16_000
"""If no machine has stored anything about members for this long, none will: all greetings and retries have been due."""

PATIENCE_MS = 5_500
"""How long owners wait before they replace a node that cannot do its part."""

MAX_REPAIRS, MAX_PAUSES = 4, 12


class Settling:
    """Brings a history to its end. `liars` have cheated, and behave from now on."""

    def __init__(self, owners: NodeOwners, liars: Collection[str] = ()) -> None:
        self.owners, self.world, self.liars = owners, owners.world, liars
        self._pauses = iter(range(MAX_PAUSES))

    @property
    def history(self) -> History:
        """The links at the first coordinator."""
        return self.world.roster_store_on_disk("coord").history

    def finish(self) -> str:
        """Run until every change is done, and return "", or else why it is not."""
        self.world.calm()
        for _ in range(MAX_REPAIRS + 1):
            if not (stall := self._run_until_quiet()):
                return ""
            if not self._repair():
                break
        return stall

    def _run_until_quiet(self) -> str:
        world, quiet_ms, before = self.world, 0, None
        while quiet_ms < (PATIENCE_MS if any(self._unfit()) else QUIET_MS):
            self.owners.switch_on()
            self.owners.admit()
            self.owners.approve()
            world.run(ms=500)
            if not (stall := next(self.stalls(), "")):
                return ""
            now = [
                world.roster_store_on_disk(name).version
                for name in (*world.running, *world.coordinator_names)
            ]
            quiet_ms, before = quiet_ms + 500 if now == before else 0, now
            if quiet_ms > DELAY_MS and self._is_delayed() and next(self._pauses, None) is not None:
                world.advance(SPREAD_MS)
                quiet_ms = 0
        return stall

    def _is_delayed(self) -> bool:
        """Return True if a node still counts a delay. Each correction of its clock lengthens that by `SPREAD_MS`."""
        nodes = (self.world.node(name).members for name in self.world.running)
        return any(
            node.standing(c, self.world.now).wait_ms
            for node in nodes
            for c in node.roster_store.open.values()
        )

    def stalls(self) -> Iterator[str]:
        """Yield what is unfinished."""
        world, history = self.world, self.history
        members = self.owners.members("coord")
        for name in members:
            if name not in world.running or world.key(name) in history.removed:
                yield f"{name} is gone, and still a member"
                return
        chain, target = history.shares.get(world.key_id), history.current.targets.get(world.key_id)
        for name in (*members, *world.coordinator_names, "client"):
            roster_store = world.roster_store(name)
            if roster_store.history.current.id != history.current.id:
                yield f"{name} ended in another roster epoch"
            elif roster_store.unlinked_node_changes():
                yield f"a change that all owners approved has no link at {name}"
            elif chain and _share_epochs(roster_store.history, world) != (chain.current.id, chain.final.id):
                yield f"{name} ended in another share epoch"
        if target and not chain.has_reached(target):
            yield "a change that all owners approved was never dealt"
        elif chain and chain.current is not chain.final:
            yield f"the shares are not final, for want of {self.owners.seats_of(chain.awaited(chain.current))}"
        elif chain and set(self.owners.seats_of(chain.current.target.holders)) != set(members):
            yield "the holders are not the members"

    # Repairs.

    def _repair(self) -> bool:
        """Propose the change that the stall calls for, and return False if there is none."""
        owners, leaving = self.owners, dict(self._unfit())
        reason = "a node is replaced" if leaving else next(self._excuses(), "")
        proposers = sorted(
            set(owners.proposers()) & set(owners.members("coord")), key=lambda n: (n in leaving, n)
        )
        if not reason or not any(owners.replace(name, leaving) for name in proposers):
            return False
        self.world.faults[f"repair: {reason}"] += 1
        return True

    def _unfit(self) -> Iterator[tuple[str, Exit]]:
        """Yield the nodes that are waited for in vain, and how they must leave."""
        world, history = self.world, self.history
        chain = history.shares.get(world.key_id)
        line = () if chain is None else [e for e in chain.current.line() if e.follows(chain.final)]
        needed = {*history.current.nodes.present, *(key for epoch in line for key in epoch.target.holders)}
        for name in sorted(self.owners.seats_of(needed)):
            left = history.current.nodes.departed.get(world.key(name))
            if name not in world.running:
                way = Exit.LOST
            elif name in self.liars or world.node(name).dealing.book.has_forgotten:
                way = Exit.RENEWED
            elif left is None and world.key(name) in history.removed:
                way = Exit.RENEWED  # a rival that lost has removed it, and a removed key cannot come back
            else:
                continue
            if left is None or left.exit < way:
                yield name, way

    def _excuses(self) -> Iterator[str]:
        """Yield the stated costs that keep the newest change from ending, and which a refresh repairs."""
        world = self.world
        for attempt in world.roster_store("coord").dealings.attempts.values():
            if attempt.lies():
                yield "a node lied"
            choices = {body.contributions for _, _, body in attempt.of_kind(DealersChosen)}
            if len(choices) > 1:
                yield "coordinators chose different dealers"
            dealers = (
                attempt.said[key].statement.author for ids in choices for key in ids if key in attempt.said
            )
            if not all(map(world.roster_store("coord").hears, dealers)):
                yield "a rival has called a chosen dealer lost or stolen"
        for name in world.running:
            dealing, chain = world.node(name).dealing, world.chain_at(name)
            if any(duty.hold is Hold.OUTNUMBERED and duty.attempt.is_linked for duty in dealing.duties()):
                yield "a node has dealt for a higher rival"
            if (
                chain
                and world.key(name) in chain.awaited(chain.current)
                and not dealing.book.may_acknowledge(chain)
            ):
                yield "rivals keep each other from becoming final"


def _share_epochs(history: History, world: HistoryWorld) -> tuple[bytes, bytes] | None:
    chain = history.shares.get(world.key_id)
    return chain and (chain.current.id, chain.final.id)
