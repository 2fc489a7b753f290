# tier: all
"""A removed node that must still deal catches up like any other, before it signs a later change."""

import pytest
from msgspec.structs import replace
from worlds.absences import come_back, drop
from worlds.channel_changes import HOST, Changing
from worlds.members import DAY_MS, HOUR_MS
from worlds.nodes import started

from cluster.protocol.members.nodes import Exit
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.members import ShareDealt
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import Standing
from cluster.signer.node.owner_commands import Freeze


@pytest.fixture
def world():
    """Return a 2-of-3 in which node0 is leaving, and has approved a later `change`."""
    world = started()
    edits = world.node_edits("node1", world.new_node("new", replaces="node0"), node0=Exit.RENEWED)
    world.vote(world.propose_members("node1", edits), "node0", "node2")
    world.wait(15 * DAY_MS)
    assert [node.identity for node in world.coordinator.roster.leaving] == [world.key("node0")]
    world.change = world.propose_members("node1", world.node_edits("node1"))
    world.vote(world.change, "node0")
    return world


def test_a_leaving_node_signs_a_later_change_once_it_has_caught_up(world):
    world.wait(15 * DAY_MS)
    assert world.run(lambda: world.node("node0").members.has_signed(world.change), ms=20_000)


def test_a_leaving_node_does_not_sign_before_it_has_read_a_withdrawal(world):
    drop(world, lambda envelope: envelope.kind is Kind.MEMBERS and envelope.addressee == "node0")
    world.vote(world.change, "node1", yes=False)
    world.wait(15 * DAY_MS)
    world.settle(20_000)
    node = world.node("node0")
    assert node.members.standing(node.members.roster_store.open[world.change], world.now).is_behind
    drop(world)
    assert world.run(node.catch_up.may_ripen, ms=20_000)
    assert not node.members.has_signed(world.change)


def is_frozen_at_node0(world):
    return bool(world.node("node0").judge.frozen(world.wallet.wallet_id))


def may_node0_deal(world):
    return not world.node("node0").freezes.stops_dealing(world.wallet.wallet_id)


def test_the_wall_clock_of_a_leaving_node_ends_a_freeze_for_dealing_but_not_for_signing(world):
    world.answer("node2", Freeze(world.wallet.wallet_id, everywhere_ms=3 * DAY_MS))
    assert world.run(lambda: is_frozen_at_node0(world), ms=1_000)
    for may_deal in (False, True):
        world.stop("node0")
        world.wait(2 * DAY_MS)
        come_back(world, "node0")
        assert bool(world.run(lambda: may_node0_deal(world), ms=40_000)) is may_deal
        assert is_frozen_at_node0(world)
    world.answer("node0", Freeze(world.wallet.wallet_id))
    world.run(ms=1_000)
    assert not may_node0_deal(world)


@pytest.mark.parametrize("is_restarted", [True, False])
def test_a_leaving_node_that_was_off_hears_of_a_later_freeze_before_it_outlasts_an_earlier_one(
    world, is_restarted
):
    world.answer("node2", Freeze(world.wallet.wallet_id, everywhere_ms=DAY_MS))
    assert world.run(lambda: is_frozen_at_node0(world), ms=1_000)
    seat = world.seats["node0"]
    machine = seat.machine
    world.stop("node0")
    world.wait(12 * HOUR_MS)
    world.answer("node1", Freeze(world.wallet.wallet_id, everywhere_ms=3 * DAY_MS))
    world.wait(DAY_MS)
    if is_restarted:
        world.restart("node0")
    else:
        seat.machine = machine
        world.perform("node0", machine.tick(replace(world.now, asleep_ms=36 * HOUR_MS), world.entropy()))
    assert not may_node0_deal(world)
    assert not world.run(lambda: may_node0_deal(world), ms=40_000)


def test_a_leaving_node_that_was_off_for_a_month_takes_the_next_freeze_of_the_same_issuer(world):
    freeze = Freeze(world.wallet.wallet_id, everywhere_ms=DAY_MS)
    world.answer("node2", freeze)
    assert world.run(lambda: is_frozen_at_node0(world), ms=1_000)
    world.stop("node0")
    world.wait(32 * DAY_MS)
    world.answer("node2", freeze)
    come_back(world, "node0")
    assert not world.run(lambda: may_node0_deal(world), ms=40_000)
    world.wait(2 * DAY_MS)
    assert world.run(lambda: may_node0_deal(world), ms=40_000)


def test_a_leaving_node_that_slept_deals_only_after_a_freeze():
    world = started()
    node, seat = world.node("node0"), world.seats["node0"]
    edits = world.node_edits("node1", world.new_node("new", replaces="node0"), node0=Exit.RENEWED)
    change = world.propose_members("node1", edits)
    world.vote(change, "node0", "node2")
    world.answer("node1", Freeze(world.wallet.wallet_id))  # so that node0 is needed as a dealer
    drop(world, lambda envelope: envelope.addressee == "node0" and node.members.has_signed(change))
    world.wait(15 * DAY_MS)
    drop(world)
    machine = seat.machine
    world.stop("node0")
    world.answer("node2", Freeze(world.wallet.wallet_id, everywhere_ms=DAY_MS))
    world.wait(HOUR_MS)

    def has_dealt():
        return any(isinstance(read(record), ShareDealt) for record in seat.disk)

    seat.machine = machine  # the same process wakes, and first asks for the time
    world.perform("node0", machine.tick(replace(world.now, asleep_ms=HOUR_MS), world.entropy()))
    assert not world.run(has_dealt, ms=40_000)
    assert is_frozen_at_node0(world)
    world.wait(2 * DAY_MS)
    assert world.run(has_dealt, ms=40_000)


def test_a_retiring_node_that_still_signs_ends_no_freeze_by_its_own_clock():
    world = started()
    edits = world.node_edits("node1", world.new_node("new", replaces="node0"), node0=Exit.RETIRED)
    world.vote(world.propose_members("node1", edits), "node0", "node2")
    world.wait(15 * DAY_MS)
    assert (
        world.node("node0").roster.standing(world.key("node0"), world.wallet.wallet_id) is Standing.RETIRING
    )
    world.answer("node2", Freeze(world.wallet.wallet_id, everywhere_ms=DAY_MS))
    assert world.run(lambda: is_frozen_at_node0(world), ms=1_000)
    for name in world.node_names:
        world.stop(name)
    world.wait(2 * DAY_MS)
    come_back(world, "node0")
    assert not world.run(lambda: may_node0_deal(world), ms=40_000)


def test_a_removed_member_of_a_channel_wallet_ends_no_freeze_by_its_own_clock():
    world = Changing(3, 4).accept()
    world.approve(world.replacement("node0", way=Exit.RENEWED))
    member = world.key("node0"), world.wallet.wallet_id
    assert world.run(lambda: not world.node("node0").roster.standing(*member).may_act, ms=70_000)
    world.answer("node2", Freeze(world.wallet.wallet_id, everywhere_ms=DAY_MS))
    assert world.run(lambda: is_frozen_at_node0(world), ms=5_000)
    for name in (*world.node_names, HOST):
        world.stop(name)
    world.advance(2 * DAY_MS)
    come_back(world, "node0")
    assert is_frozen_at_node0(world)
