"""A phone that has scanned two coordinators' links exchanges messages with both."""

import pytest
from worlds.absences import drop
from worlds.members import DAY_MS, MemberWorld
from worlds.policed import FRIENDS
from worlds.seated_phone import SECRET, SeatedPhone

from cluster.errors import ClusterError
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.owner_commands import Freeze

POLICY = FRIENDS + "change: {cooldown: 48h}\n"


@pytest.fixture
def seated(monkeypatch):
    phones = []

    def seat(name):
        world = MemberWorld(POLICY, people={"ann": ("treasurer",)}, coordinators=("coord", "second"))
        phones.append(phone := SeatedPhone(world, name, monkeypatch))
        world.wallet = world.make_wallet()
        phone.open()
        assert phone.phone.state()["second"] == {"name": "second", "door": ""}
        phone.does(phone.phone.add_gateway("#d=second:1", SECRET))
        assert (phone.host.other, phone.phone.state()["second"]["door"]) == ("second:1", "second:1")
        phone.open()
        return world, phone

    yield seat
    for phone in phones:
        phone.close()


def drop_freezes(world):
    drop(world, lambda envelope: envelope.sender == "coord" and "FREEZE" in envelope.kind.name)


@pytest.mark.parametrize("seat", ["node1", "ann"])
def test_its_freeze_passes_a_first_device_that_drops_it(seated, seat):
    world, phone = seated(seat)
    assert (phone.host.where, phone.host.other) == ("coord:1", "second:1")
    drop_freezes(world)
    phone.asks("freeze", everywhere_ms=DAY_MS, proven=True)
    assert world.run(lambda: world.node("node2").judge.frozen(world.wallet.wallet_id), ms=10_000)


def test_a_freeze_reaches_it_past_a_first_device_that_drops_it(seated):
    world, phone = seated("node1")
    drop_freezes(world)
    world.answer("node0", Freeze(NO_WALLET, DAY_MS))
    assert world.run(lambda: phone.phone._running.node.judge.frozen(world.wallet.wallet_id), ms=10_000)


def test_a_new_address_of_its_coordinator_keeps_the_other(seated):
    _, phone = seated("node1")
    phone.does(phone.phone.move("#d=coord:2", SECRET))
    assert (phone.host.where, phone.host.other) == ("coord:2", "second:1")


@pytest.mark.parametrize("seat", ["node1", "ann"])
def test_a_successor_of_the_first_device_keeps_the_other(seated, seat):
    world, phone = seated(seat)
    successor = world.newcomer("coord2", "coordinator", replaces="coord")
    world.vote(world.propose_members("node0", world.edits(successor)), "node2")
    world.wait(3 * DAY_MS)
    world.settle(11_000)
    world.admit("coord2", successor)
    world.stop("coord")
    phone.open()
    phone.does(phone.phone.move("#d=coord2:1", SECRET))
    assert (phone.host.where, phone.host.other) == ("coord2:1", "second:1")


@pytest.mark.parametrize(
    ("where", "code"), [("coord:1", "same-coordinator"), ("second:2", "second-device-unreachable")]
)
def test_it_adds_only_another_coordinator_that_answers(seated, where, code):
    world, phone = seated("node1")
    world.stop("second")
    with pytest.raises(ClusterError) as refused:
        phone.does(phone.phone.add_gateway(f"#d={where}", SECRET))
    assert (refused.value.code, phone.host.where, phone.host.other) == (code, "coord:1", "second:1")


def test_a_move_to_the_other_keeps_both_keys_although_that_is_off(seated):
    world, phone = seated("node1")
    world.stop("second")
    phone.does(phone.phone.move("#d=second:1", SECRET))
    assert (phone.host.where, phone.host.other) == ("second:1", "coord:1")
    assert phone.phone._running.running.coordinator == world.key("second")


def test_it_leaves_a_coordinator_that_was_removed(seated):
    world, phone = seated("ann")
    world.vote(world.propose_members("node0", world.edits(removed=["second"])), "node1", "node2")
    world.wait(3 * DAY_MS)
    world.settle(11_000)
    assert world.roster_store("node0").roster.coordinator(world.key("second")) is None
    assert not phone.host.other
