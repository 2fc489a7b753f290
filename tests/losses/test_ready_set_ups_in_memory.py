"""The whole loss matrix of the ready set-ups on the state machines, also with a phone and an air-gapped spare."""

from __future__ import annotations

from contextlib import suppress

import pytest
from worlds.bereft import SPARE, BereftWorld
from worlds.members import DAY_MS, HOUR_MS
from worlds.started import NODES, TREASURERS

from cluster.errors import Waiting

PHONE = {"solo": "phone", "shop": "phone"}


@pytest.mark.parametrize(
    ("set_up", "lost", "spare"),
    [
        (set_up, lost, spare)
        for set_up, nodes in NODES.items()
        for lost in nodes
        for spare in (("off",) if set_up == "company" else ("off", "air-gapped"))
    ],
)
def test_the_other_devices_pay_a_new_address(set_up: str, lost: str, spare: str) -> None:
    is_first = lost == NODES[set_up][0]
    # A phone reaches only its own coordinator, so without the first device its node moves to a computer.
    phone = "" if is_first else PHONE.get(set_up, "")
    world = BereftWorld(set_up, air_gapped=spare == "air-gapped", phone=phone)
    world.lose_and_suspend(lost)
    if is_first:
        world.replace_first_device()
    view = world.request_everything()
    if set_up == "couple" and lost != SPARE:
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
