"""Only the parties whose reply is missing get a push notification."""

from __future__ import annotations

from worlds.changing import ChangingWorld
from worlds.company import Company
from worlds.spends import payment
from worlds.world import ScriptedJudge, World

from cluster.coordinator.awaited import awaited
from cluster.protocol.messages.kinds import Decision


def names(world: World) -> set[str]:
    """Return the names of the parties whose reply is awaited."""
    machine = world.seats["coord"].machine
    found = awaited(machine, world.now)
    return {world._by_key[who] for people in found.values() for who in people}


def test_owners_who_are_asked_and_nodes_that_are_silent() -> None:
    minds = {"node0": Decision.APPROVE, "node1": Decision.ASK}
    world = World(
        judges=lambda name: ScriptedJudge(name, lambda subject, said: minds.get(name, Decision.ASK))
    )
    wallet = world.make_wallet()
    assert names(world) == set()
    world.stop("node2")
    view = world.request(wallet, payment(wallet))
    world.run(ms=3_000)
    assert names(world) == {"node1", "node2"}
    minds["node2"] = Decision.APPROVE
    world.restart("node2")
    assert world.run(lambda: view.final is not None)
    assert names(world) == set()


def test_people_who_have_not_spoken() -> None:
    company = Company()
    company.world.run(ms=2_000)
    assert names(company.world) == {"ann", "bob", "eve", "tom"}
    company.says("ann")
    assert names(company.world) == {"bob", "eve", "tom"}
    company.says("bob")
    assert company.signed()
    assert names(company.world) == set()


def test_the_other_owners_of_a_changed_policy() -> None:
    world = ChangingWorld()
    world.loosen()
    world.run(ms=2_000)
    assert names(world) >= {"node1", "node2"}
    assert "node0" not in names(world)
