"""The whole loss matrix of the ready set-ups on the state machines, also with a phone and an air-gapped spare."""

from __future__ import annotations

from contextlib import suppress

import pytest
from worlds.bereft import SPARE, BereftWorld
from worlds.members import DAY_MS, HOUR_MS
from worlds.nodes import NodeWorld
from worlds.spends import STRANGER, payment
from worlds.started import NODES, TREASURERS

from assent_migrations.earlier_policies import EARLIER_POLICIES
from cluster.errors import Waiting
from cluster.features.pairing.protocol.set_ups import ready_policy
from cluster.protocol.members.nodes import Exit
from cluster.signer.node.owner_commands import Answer

PHONE = {"solo": "phone", "tiers": "phone", "shop": "phone"}

CELLS = [
    (set_up, lost, spare)
    for set_up, nodes in NODES.items()
    for lost in nodes
    for spare in (("off",) if set_up == "company" else ("off", "air-gapped"))
]


def bereft(set_up: str, lost: str, spare: str) -> BereftWorld:
    """Return a set-up that has suspended a lost device, and has a coordinator and a client."""
    is_first = lost == NODES[set_up][0]
    # A phone reaches only its own coordinator, so without the first device its node moves to a computer.
    phone = "" if is_first else PHONE.get(set_up, "")
    world = BereftWorld(set_up, air_gapped=spare == "air-gapped", phone=phone)
    world.lose_and_suspend(lost)
    if is_first:
        world.replace_first_device()
    return world


@pytest.mark.parametrize(("set_up", "lost", "spare"), CELLS)
def test_the_other_devices_pay_a_new_address(set_up: str, lost: str, spare: str) -> None:
    world = bereft(set_up, lost, spare)
    view = world.request_everything()
    if (set_up, lost == SPARE) in {("couple", False), ("tiers", True)}:
        world.wait(3 * DAY_MS - HOUR_MS)
        with suppress(Waiting):  # no bundle is made before the time
            world.is_signed(view)
        assert view.final is None
        world.wait(HOUR_MS)
    assert world.is_signed(view)


@pytest.mark.parametrize("set_up", NODES)
def test_the_rescue_needs_no_first_device(set_up: str) -> None:
    world = BereftWorld(set_up)
    world.lose(NODES[set_up][0])
    assert world.is_rescued()


@pytest.mark.parametrize("lost", TREASURERS)
def test_two_treasurers_go_on_paying_and_replace_the_third_in_48_hours(lost: str) -> None:
    world = BereftWorld("company")
    world.lose(lost)
    assert world.is_signed(world.request_everything())
    world.wait(15 * DAY_MS)  # until then the nodes remember that the spare was online at the set-up
    world.propose_successor(lost)
    world.wait(47 * HOUR_MS)
    assert world.epochs() == {1}
    world.wait(2 * HOUR_MS)
    assert world.epochs() == {2}
    world.admit_successor()
    assert world.is_signed(world.request_everything())


def test_a_shop_removes_its_till_at_once_and_pays() -> None:
    world = BereftWorld("shop")
    world.vote(world.propose_members("home", world.edits(world.newcomer("till", "viewer"))), "phone")
    world.vote(world.propose_members("home", world.edits(removed=["till"])), "phone")
    world.settle(6_000)
    assert world.epochs() == {3}
    world.look_up("client")
    assert world.is_signed(world.request_everything())


@pytest.mark.parametrize(("set_up", "lost", "spare"), CELLS)
def test_a_lost_node_is_replaced_and_its_successor_pays_from_the_same_wallet(
    set_up: str, lost: str, spare: str
) -> None:
    world = bereft(set_up, lost, spare)
    change = world.propose_node_successor(lost)
    delay_ms = (14 if set_up == "couple" and lost != SPARE else 3 if set_up == "tiers" else 2) * DAY_MS
    world.wait(delay_ms - HOUR_MS)
    assert not world.roster_store(world.running[0]).linked(change)
    world.wait(2 * HOUR_MS)
    if world.phone in world.running:
        world.vote(change, world.phone)
    world.visit_spare(is_needed=world.needs_spare)
    world.admit_node("new-node", world.policies[lost], world.running[0])
    world.visit_spare(is_needed=lost != SPARE and not world.offline)
    assert "new-node" in world.holders("new-node", world.wallet)[1]
    world.visit_spare(is_needed=lost != SPARE)
    assert world.is_final("new-node", world.wallet)

    for other in [name for name in world.running if name != "new-node"][world.t - 1 :]:
        world.stop(other)
    world.wallet = world.current(world.wallet)
    view = world.request_everything()
    world.wait(3 * DAY_MS if (set_up, lost == SPARE) in {("couple", True), ("tiers", False)} else 0)
    assert world.is_signed(view) and any(record.kind == "signed" for record in world.seats["new-node"].disk)


def test_a_shop_that_release_2s_policy_has_locked_is_freed_by_replacing_the_phone() -> None:
    """The till signs no payment, and its policy can be loosened only with the lost phone's consent."""
    world, (home, phone, till) = NodeWorld(""), ("node0", "node1", "node2")
    policies = {
        name: ready_policy(EARLIER_POLICIES["shop" if name == till else "solo"], name, world.roster)
        for name in world.node_names
    }
    for name, policy in policies.items():
        world.adopt(name, policy)
    wallet = world.make_wallet()
    world.stop(phone)
    assert world.signers(wallet) is None

    edits = world.node_edits(home, world.new_node("new", replaces=phone), node1=Exit.LOST)
    world.vote(world.propose_members(home, edits), till)
    world.wait(14 * DAY_MS - HOUR_MS)
    assert world.epochs() == {1}
    world.wait(2 * HOUR_MS)
    world.admit_node("new", policies[phone])
    world.settle(12_000)
    assert world.is_final(till, wallet)
    wallet = world.current(wallet)
    view = world.request(wallet, payment(wallet, script=STRANGER))
    world.settle(2_500)
    world.answer("new", Answer(view.subject.request_id, True))  # its pocket money starts out used up
    assert world.run(lambda: view.final is not None, ms=30_000)
