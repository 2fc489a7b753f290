# tier: ci
"""A coordinator gives a removed client or till the links that remove it, and nothing else."""

import pytest
from worlds.members import DAY_MS, MemberWorld

from cluster.coordinator import dismissed
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import Kind


def change(world, *added, removed=()):
    world.vote(world.propose_members("node0", world.edits(*added, removed=removed)), "node1", "node2")
    world.wait(15 * DAY_MS)


def sent_to(world, seat, since):
    said = world.seats["coord"].said[since:]
    return [header_of(out.letter).kind for out in said if out.addressee == world.key(seat)]


@pytest.fixture(params=["viewer", "client"])
def world(request):
    """A cluster that has removed `till` in epoch 4 while that was off, and has changed once more."""
    world = MemberWorld("", 2, 3)
    world.make_wallet()
    till = world.newcomer("till", request.param)
    change(world, till)
    world.admit("till", till)
    world.stop("till")
    change(world, world.newcomer("before", "viewer"))
    change(world, removed=["till"])
    change(world, world.newcomer("after", "viewer"))
    return world


def test_it_verifies_its_removal_and_learns_of_no_later_change(world):
    since = len(world.seats["coord"].said)
    world.look_up("till")
    history = world.roster_store_on_disk("till").history
    assert world.key("till") in history.removed
    assert (history.current.number, world.epochs()) == (4, {5})
    assert set(sent_to(world, "till", since)) == {Kind.HELLO, Kind.MEMBERS}
    assert not world.coordinator.members.has_greeted(world.key("till"))


def test_its_thief_gets_only_a_few_answers(world, monkeypatch):
    monkeypatch.setattr(dismissed, "_ANSWERS_AT_ONCE", 3)
    monkeypatch.setattr(dismissed, "_ANSWER_EVERY_MS", 60_000)
    world.restart("coord")
    since = len(world.seats["coord"].said)
    for _ in range(6):
        world.look_up("till")
    assert sent_to(world, "till", since).count(Kind.MEMBERS) == 3
