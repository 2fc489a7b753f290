"""A cancellation that arrives before its proposal is kept, and lasts for as long as the change could take effect."""

import pytest
from worlds.absences import come_back
from worlds.changing import HOUR_MS, OWNER_ALONE, ChangingWorld

from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.policies import MAX_WAIT_MS

DAY_MS = 24 * HOUR_MS
GUARDED = OWNER_ALONE.replace("24h", "24h, cancel: [guard, role1]")


def cancel(world, name, change_id):
    if name == "bob":
        world.answer_change(name, change_id, False)
    else:
        world.decide(name, change_id, False)
    world.run(ms=1_000)


def restore(world, name, copied):
    world.stop(name)
    del world.seats[name].disk[copied:]


@pytest.mark.parametrize("canceller", ["bob", "node1"])
def test_it_reaches_the_proposer_through_a_machine_that_never_had_the_proposal(canceller):
    world = ChangingWorld(GUARDED)
    world.run(ms=11_000)
    world.stop("node2")
    copied = len(world.seats["coord"].disk)
    change_id = world.loosen(policy=GUARDED).terms.id
    world.stop("node0")
    cancel(world, canceller, change_id)
    [cancellation] = world.coordinator.board.on(StatementKind.CANCELLATION, change_id)
    for name in ("node1", "ann", "bob"):
        world.stop(name)
    restore(world, "coord", copied)
    world.restart("node2")
    world.carry("node2", cancellation.signed)
    world.snapshot("node2")
    world.advance(3 * DAY_MS)
    come_back(world, "coord", "node2")
    assert not world.coordinator.board.of_kind(StatementKind.POLICY_PROPOSAL)
    come_back(world, "node0")
    world.wait(2 * DAY_MS)
    ended = world.node("node0").policies.own.ended[change_id]
    assert (world.limit(), ended.code, ended.by) == (
        "50_000sat",
        "cancelled",
        world.identity(canceller).public,
    )


@pytest.mark.parametrize(
    ("off_days", "code"), [(89, "cancelled"), (96, "expired"), (99, "expired"), (400, "expired")]
)
def test_the_change_expires_before_its_cancellation_does(off_days, code):
    world = ChangingWorld(GUARDED)
    world.run(ms=11_000)
    change_id = world.loosen(policy=GUARDED).terms.id
    world.stop("node0")
    cancel(world, "bob", change_id)
    world.advance(off_days * DAY_MS)
    world.run(ms=6_000)
    for name in ("coord", "node1", "node2"):
        world.snapshot(name)
    come_back(world, "coord", "node0")
    world.wait(2 * DAY_MS)
    assert world.limit() == "50_000sat"
    assert world.node("node0").policies.own.ended[change_id].code == code


def test_a_cooldown_longer_than_the_usual_life_of_a_reply_is_covered_too():
    slow = GUARDED.replace("24h", "365d")
    world = ChangingWorld(slow)
    world.run(ms=11_000)
    change_id = world.loosen(policy=slow).terms.id
    world.stop("node0")
    cancel(world, "bob", change_id)
    world.advance(365 * DAY_MS + MAX_WAIT_MS - DAY_MS)
    come_back(world, "node0")
    assert world.node("node0").policies.own.ended[change_id].code == "cancelled"


def test_the_owner_is_told_of_a_change_that_has_expired():
    needy = OWNER_ALONE.replace("24h", "24h, nodes: [role1]")
    world = ChangingWorld(needy)
    change_id = world.loosen(policy=needy).terms.id
    world.advance(DAY_MS + MAX_WAIT_MS)
    step = world.node("node0").tick(world.now, world.entropy())
    world.perform("node0", step)
    assert change_id in [notice.subject for notice in step.notify]
    world.run(ms=11_000)
    assert (world.heard("node1").state, world.node("node1").questions(world.now)) == ("expired", ())


def test_a_restored_canceller_gets_its_cancellation_back():
    world = ChangingWorld(GUARDED)
    change_id = world.loosen(policy=GUARDED).terms.id
    world.stop("node0")
    copied = len(world.seats["node1"].disk)
    cancel(world, "node1", change_id)
    restore(world, "node1", copied)
    come_back(world, "node1")
    assert world.heard("node1").state == "cancelled"


def test_a_restored_proposer_ends_the_change_that_it_has_forgotten():
    world = ChangingWorld(GUARDED)
    copied = len(world.seats["node0"].disk)
    world.loosen(policy=GUARDED)
    restore(world, "node0", copied)
    come_back(world, "node0")
    assert (world.heard("node1").ended, world.node("node0").policies.own.pending) == ("cancelled", {})
