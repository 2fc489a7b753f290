"""Property: a budget counts each spend once and is never refunded, whatever happens and in whatever order."""

from __future__ import annotations

from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st
from worlds.chaos import EVERYBODY, NODES, Chaos, step
from worlds.evil import signed_by
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER, payment
from worlds.world import ScriptedJudge, World

SENT_SATS, FEE_SATS = 15_000, 500
PART_SATS = 50_000
POLICY = f"""\
schema: 1
name: budget
network: regtest
lists:
  friends: ["script:{STRANGER.hex()}"]
limits:
  fee: {{max: 5_000sat, max_share: unlimited}}
  amount: {{sent: 70_000sat}}
  velocity:
    - {{window: 24h, sum: 100_000sat}}
tiers:
  - name: friends
    when: {{pays_only: [friends, own]}}
    then: approve
"""
"""In a 2-of-3 with one evil node a node's part of the budget is 50,000 sat: three of these spends, not four."""


class Spree(Chaos):
    """Random events against real policies, with payments whose total far exceeds the budget."""

    def make_world(self) -> World:
        return PolicedWorld(POLICY)

    def judge(self, name: str) -> ScriptedJudge:
        raise AssertionError("the policy judges")

    def request(self, label: int) -> None:
        psbt = payment(
            self.wallet, amount_sats=SENT_SATS, fee_sats=FEE_SATS, script=STRANGER, label=f"{label}"
        )
        self.views.append(self.world.request(self.wallet, psbt))


def within_budget(world: World) -> None:
    for name in NODES:
        spends = {kept.spend_id for kept in signed_by(world, name)}
        assert len(spends) * (SENT_SATS + FEE_SATS) <= PART_SATS, f"{name} signed {len(spends)} spends"


@settings(max_examples=max(5, settings().max_examples // 10))
@given(steps=st.lists(step(), max_size=25), order=st.permutations(range(6)))
def test_no_order_of_events_yields_more_than_the_budget(
    steps: list[tuple[Any, ...]], order: list[int]
) -> None:
    spree = Spree()
    for number, (name, *arguments) in enumerate(steps):
        if number % 4 == 0:
            spree.request(order[(number // 4) % 6])
        getattr(spree, name)(*arguments)
        within_budget(spree.world)
    spree.world.crash = None
    for name in EVERYBODY:
        spree.restart(name)
    for label in order:
        spree.request(label)
    spree.world.run(ms=30_000)
    within_budget(spree.world)


def test_the_budget_lets_three_through_and_stops_the_fourth() -> None:
    spree = Spree()
    for label in range(6):
        spree.request(label)
        spree.request(label)
        spree.wait(1_000)
    spree.wait(10_000)
    done = {view.subject.spend_id for view in spree.views if view.final is not None}
    assert 3 <= len(done) <= 4  # each node three at most; the third pair of nodes may still have one
    within_budget(spree.world)
