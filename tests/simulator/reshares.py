"""Runs one seed in which nodes are replaced, added and removed under faults, and a node or coordinator cheats."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from random import Random

from simulator.share_attacks import AttackedWorld, Attacker
from worlds.histories import Shape
from worlds.node_owners import CHANGES, NodeOwners
from worlds.settling import Settling
from worlds.share_checks import breaches, broken_keys, rival_finals, unpaid
from worlds.wire import honest, rough

FIRST_SEED = 200_001
SHAPES = {Shape(2, 3): 6, Shape(2, 3, 2): 2, Shape(2, 4): 2, Shape(2, 4, 2): 1, Shape(3, 4): 1}
"""The first clusters, and their relative frequencies."""

RIVALS_EVERY = 10
"""Every tenth seed begins with two rival share links, which chance alone almost never produces."""

MOMENTS = ("before", "committed", "sent")


def changes_nodes(seed: int) -> bool:
    """Return True if the nodes change in this seed's run."""
    return seed >= FIRST_SEED


@dataclass(frozen=True)
class Ending:
    """The outcome of one seed. `faulty` describes the violation, or is ""."""

    faulty: str
    requests: int
    finals: int
    faults: Counter[str]


class Story:
    """The events of one seed."""

    def __init__(self, seed: int) -> None:
        random = self.random = Random(f"assent/simulator/{seed}/nodes")
        [shape] = random.choices(list(SHAPES), list(SHAPES.values()))
        self.world = AttackedWorld(shape, seed)
        self.owners = NodeOwners(self.world)
        self.has_rivals = seed % RIVALS_EVERY == 0
        self.attacker = Attacker(self.world, random) if random.random() < 0.5 or self.has_rivals else None
        self.liars = () if self.attacker is None else self.attacker.liars

    def tell(self) -> Ending:
        """Run the history, let all be well again, and check the result."""
        if self.has_rivals:
            self.attacker.make_rivals(self.owners)
        for _ in range(self.random.randint(1, 3)):
            self.owners.propose(self.random.choice(CHANGES), self.random.randrange(1_000))
            for _ in range(self.random.randint(1, 5)):
                self._turn()
        if self.attacker is not None:
            self.attacker.give_up()
        faulty = next(violations(self.owners, self.liars), "")
        payments, chain = self.owners.payments, self.world.chain_at("coord")
        self.world.faults["share link"] += len(chain.links) if chain else 0
        return Ending(
            faulty, len(payments), sum(view.final is not None for view in payments), self.world.faults
        )

    def _turn(self) -> None:
        random, owners, world = self.random, self.owners, self.world
        pick = random.randrange(1_000)
        acts = (
            (0.7, owners.switch_on),
            (0.7, owners.admit),
            (0.9, lambda: owners.approve(pick | random.randrange(256))),
            (0.15, lambda: owners.propose(random.choice(CHANGES), pick)),
            (0.1, lambda: owners.withdraw(pick)),
            (0.2, owners.pay),
            (0.5, lambda: world.doom(random.randrange(12), random.choice(MOMENTS))),
            (0.3, self._change_weather),
            (0.15, lambda: self._on_a_node(world.snapshot)),
            (0.05, lambda: self._on_a_node(lambda name: world.roll_back(name, random.randrange(12)))),
            (0.05, lambda: self._on_a_node(lambda name: world.recover(name, random.randrange(8)))),
            (0.8 if self.attacker else 0, lambda: self.attacker.act(owners)),
        )
        for chance, act in acts:
            if random.random() < chance:
                act()
        world.run(ms=random.choice((20, 200, 1_200, 2_500, 2_500, 5_500)))

    def _on_a_node(self, act) -> None:
        if self.world.running:
            act(self.random.choice(self.world.running))

    def _change_weather(self) -> None:
        random, world = self.random, self.world
        storm = rough(random, lose=0.2, repeat=0.1, alter=0, late_ms=random.choice((100, 2_000)))
        world.weather = random.choice((honest, storm))
        world.cut = set(random.sample((*world.node_names, *world.coordinator_names), random.choice((0, 1))))
        world.faults["bad network"] += world.weather is storm or bool(world.cut)


def violations(owners: NodeOwners, liars: Collection[str] = ()) -> Iterator[str]:
    """Let all be well again, and yield what is wrong at the end of the history."""
    world = owners.world
    stall = Settling(owners, liars).finish()
    yield from broken_keys(world, set())
    is_split, is_excepted = rival_finals(world, liars)
    if is_split and not is_excepted:
        yield "two rival share epochs are final"
    elif is_split:
        world.faults["a node that was wrongly called lost has a line of its own"] += 1
    elif stall:
        yield stall
    else:
        yield from unpaid(owners)
    yield from world.accusations(liars)
    yield from breaches(world, liars)


def run_seed(seed: int) -> Ending:
    """Run and check one seed."""
    return Story(seed).tell()
