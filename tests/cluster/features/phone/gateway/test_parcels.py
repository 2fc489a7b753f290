"""The encrypted backups that phones store at the gateway."""

import pytest
from worlds.members import MemberWorld
from worlds.nodes import OPEN, NodeWorld
from worlds.pairings import raises_code
from worlds.policed import FRIENDS

from cluster.errors import Refused, StateError
from cluster.features.phone.gateway.phone_backups import PhoneBackups
from cluster.features.phone.gateway.push import Push
from cluster.protocol.members.nodes import Exit
from cluster.protocol.roster.roster import Standing

ROLES = ("treasurer",)


def test_a_parcel_is_given_for_its_newest_ticket_only(tmp_path):
    parcels = PhoneBackups(tmp_path)
    parcels.keep("phone", b"first")
    parcels.keep("anna", b"hers")
    old = parcels.tickets()["phone"]
    parcels.keep("phone", b"first")
    assert PhoneBackups(tmp_path).give(old) == b"first"
    parcels.keep("phone", b"second")
    with pytest.raises(StateError, check=lambda error: error.code == "backup-too-large"):
        parcels.keep("phone", bytes(1024 * 1024))
    assert parcels.give(parcels.tickets()["phone"]) == b"second"
    for ticket in (old, b"", bytes(16)):
        with pytest.raises(StateError):
            parcels.give(ticket)


def test_a_removed_phones_parcel_and_subscription_go_and_its_successors_stay(tmp_path):
    world = MemberWorld(
        FRIENDS + "change: {cooldown: 1s}\n", people=dict.fromkeys(("ann", "ben", "eve"), ROLES)
    )
    world.settle()
    successor = world.newcomer("ann2", "person", name="ann", replaces="ann", roles=ROLES)
    world.vote(world.propose_members("node0", world.edits(successor, removed=["ben"])), "node1")
    world.settle(6_000)
    roster, parcels = world.coordinator.roster, PhoneBackups(tmp_path)
    push = Push(tmp_path / "push.json", "https://localhost", ["http://127.0.0.1:1"])
    for name in world.people:
        parcels.keep(name, b"old")
        assert not push.subscribe(world.key(name), '{"endpoint": "http://127.0.0.1:1/a"}')

    parcels.drop_removed(roster)
    push.keep_only(person.identity for person in roster.people)
    assert (
        list(parcels.tickets()) == [name for name in world.people if push.knows(world.key(name))] == ["eve"]
    )
    parcels.keep("ann", b"new")
    parcels.drop_removed(roster)
    assert parcels.give(parcels.tickets()["ann"]) == b"new"


def test_a_retiring_node_cannot_overwrite_the_parcel_of_its_successor(tmp_path):
    world = NodeWorld(OPEN)
    world.make_wallet()
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.RETIRED)
    world.vote(world.propose_members("node0", edits), "node1", "node2")
    world.wait(3 * 86_400_000)
    roster, parcels = world.coordinator.roster, PhoneBackups(tmp_path)
    assert roster.standing(world.key("node1")) is Standing.RETIRING
    parcels.keep("node1", b"old")
    parcels.drop_removed(roster)
    assert not parcels.tickets()
    parcels.keep_for(world.key("new1"), "node1", b"new")
    with raises_code(Refused, "member-removed"):
        parcels.keep_for(world.key("node1"), "node1", b"old")
    parcels.drop_removed(roster)
    assert parcels.give(parcels.tickets()["node1"]) == b"new"
