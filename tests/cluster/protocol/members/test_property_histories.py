# tier: all
"""Random histories of node changes among honest members, with a crash at any step."""

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule
from worlds.histories import HistoryWorld, Shape
from worlds.node_owners import CHANGES, NodeOwners, picked
from worlds.settling import Settling
from worlds.share_checks import broken_keys, rival_finals, unpaid
from worlds.wire import honest, rough

PICKS = st.integers(0, 255)
SHAPES = st.sampled_from((Shape(2, 3), Shape(2, 3, 2), Shape(2, 4, 2), Shape(3, 4)))
WAITS_MS = st.sampled_from((2_500, 20, 200, 5_500))
CRASHES = st.none() | st.tuples(st.integers(0, 24), st.sampled_from(("before", "committed", "sent")))


class Histories(RuleBasedStateMachine):
    owners = None

    @initialize(shape=SHAPES, seed=PICKS, kind=st.sampled_from(CHANGES))
    def begin(self, shape, seed, kind):
        self.world = HistoryWorld(shape, seed)
        self.owners, self.checked = NodeOwners(self.world), set()
        self.propose(kind, seed, 200)

    @rule(kind=st.sampled_from(CHANGES), pick=PICKS, ms=WAITS_MS)
    def propose(self, kind, pick, ms):
        self.owners.propose(kind, pick)
        self.world.run(ms=ms)

    @rule(late=PICKS, crash=CRASHES, ms=WAITS_MS)
    def approve(self, late, crash, ms):
        if crash:
            self.world.doom(*crash)
        self.owners.approve(~late)
        self.world.run(ms=ms)

    @rule(crash=CRASHES)
    def carry_on(self, crash):
        if crash:
            self.world.doom(*crash)
        for step in (self.owners.switch_on, self.owners.approve, self.owners.admit):
            step()
            self.world.run(ms=2_200)

    @rule(pick=PICKS)
    def withdraw(self, pick):
        self.owners.withdraw(pick)

    @rule(ms=WAITS_MS)
    def pay(self, ms):
        self.owners.pay()
        self.world.run(ms=ms)

    @rule(is_lossy=st.booleans(), cut=st.none() | PICKS)
    def change_the_network(self, is_lossy, cut):
        world = self.world
        world.weather = (
            rough(world.random, lose=0.2, repeat=0.1, alter=0, late_ms=1_000) if is_lossy else honest
        )
        world.cut = set() if cut is None else {picked((*world.node_names, *world.coordinator_names), cut)}

    @rule(pick=PICKS)
    def snapshot(self, pick):
        world = self.world
        if name := picked(
            [*world.running, *(n for n in world.coordinator_names if world.seats[n].machine)], pick
        ):
            world.snapshot(name)
            world.restart(name)

    @rule(pick=PICKS, back=st.integers(0, 8), is_dead=st.booleans())
    def lose_records(self, pick, back, is_dead):
        if name := picked(self.world.running, pick):
            (self.world.recover if is_dead else self.world.roll_back)(name, back)

    @invariant()
    def the_key_stays_and_only_t_shares_of_one_epoch_sign(self):
        assert not list(broken_keys(self.world, self.checked))

    @invariant()
    def no_rival_epochs_are_final(self):
        assert not rival_finals(self.world)[0]

    def teardown(self):
        if self.owners is not None:
            assert Settling(self.owners).finish() == ""
            assert not [
                *broken_keys(self.world, self.checked),
                *unpaid(self.owners),
                *self.world.accusations(),
            ]


TestHistories = Histories.TestCase
TestHistories.settings = settings(max_examples=max(1, settings().max_examples // 6), stateful_step_count=12)
