"""The coordinator asks again for a verdict that its node would not update unprompted."""

from __future__ import annotations

import pytest
from worlds.spends import payment
from worlds.wire import honest
from worlds.world import ScriptedJudge, World

from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import Decision, Kind


def lose(world, *kinds):
    world.hook = lambda envelope: () if header_of(envelope.letter).kind in kinds else honest(envelope)


def proposals(world):
    return sum(header_of(one.letter).kind is Kind.PROPOSE for one in world.seats["coord"].said)


@pytest.fixture(name="waiting")
def _waiting():
    """Two of three nodes have just started, and let a request wait until their peers have answered."""
    world = World()
    wallet = world.make_wallet()
    world.run(ms=3_000)
    world.vouched = False
    lose(world, Kind.HEAD_SAID)
    world.restart("node0")
    world.restart("node1")
    world.run(ms=3_000)
    view = world.request(wallet, payment(wallet))
    world.run(ms=200)
    assert view.state == "waiting"
    return world, view


def test_nodes_that_said_wait_and_start_again_at_once_are_asked_again(waiting):
    world, view = waiting
    lose(world)
    world.restart("node0")
    world.restart("node1")
    world.run(ms=8_000)
    assert view.state == "final"


def test_the_question_to_a_node_that_started_again_may_be_lost(waiting):
    world, view = waiting
    world.run(ms=3_000)
    lose(world, Kind.PROPOSE)
    world.restart("node0")
    world.restart("node1")
    world.run(ms=1_000)
    lose(world)
    world.run(ms=8_000)
    assert view.state == "final"


def test_the_approval_that_ends_the_wait_may_be_lost(waiting):
    world, view = waiting
    lose(world, Kind.VERDICT, Kind.NONCES)
    world.run(ms=8_000)
    lose(world)
    world.run(ms=30_000)
    assert view.state == "final"


def test_a_node_whose_policy_lets_a_payment_wait_is_asked_once_in_each_life():
    world = World(judges=lambda name: ScriptedJudge(name, lambda subject, said: Decision.WAIT))
    wallet = world.make_wallet()
    world.run(ms=3_000)
    world.request(wallet, payment(wallet))
    world.run(ms=200)
    world.restart("node0")
    world.run(ms=90_000)
    assert proposals(world) == 3 + 1
