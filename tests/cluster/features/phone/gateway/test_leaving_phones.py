# tier: all
"""The gateway after a change of nodes: a retiring phone may still connect, and a lost one may not."""

from types import SimpleNamespace

import pytest
from websockets.exceptions import ConnectionClosed
from worlds.members import DAY_MS
from worlds.nodes import OPEN, NodeWorld
from worlds.phones import open_gateway
from worlds.ports import free_port

from assent._device.phone.gateway import PUSH_FILE, open_phones
from cluster.features.pairing.protocol.gateway import DONE, answer_to
from cluster.features.phone.gateway.phone_backups import PhoneBackups
from cluster.features.phone.gateway.push import Push
from cluster.process.settings.gateway_config import GatewayConfig
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.nodes import Exit

KEYS = Seed(b"c" * 32).keys("regtest")
SERVICES = ("http://127.0.0.1:1",)


def party_of(world, path):
    return SimpleNamespace(
        need_roster=lambda: world.coordinator.roster,
        need_roster_store=lambda: world.coordinator.roster_store,
        datadir=SimpleNamespace(path=path),
        part=SimpleNamespace(identity=world.key("coord")),
        config=SimpleNamespace(tell=()),
    )


def test_only_a_retiring_phone_keeps_its_connection_and_subscription(tmp_path):
    world = NodeWorld(OPEN, 2, 4)
    world.make_wallet()
    joining = world.new_node("new1", replaces="node1")
    edits = world.node_edits("node0", joining, node1=Exit.RETIRED, node3=Exit.LOST)
    world.vote(world.propose_members("node0", edits), "node1", "node2")
    world.wait(3 * DAY_MS)

    def push():
        return Push(tmp_path / PUSH_FILE, "https://localhost", SERVICES)

    def call(seat):
        with open_gateway(port, "/push") as line:
            line.send(answer_to(line.recv(), world.key("coord"), world.seats[seat].identity))
            line.send(b"")
            return line.recv()

    for seat in ("node1", "node3"):
        assert not push().subscribe(world.key(seat), '{"endpoint": "http://127.0.0.1:1/a"}')
    party = party_of(world, tmp_path)
    port = free_port()
    with open_phones(
        GatewayConfig(f"127.0.0.1:{port}", push_services=SERVICES), party, print, KEYS, lambda _: None, print
    ):
        assert call("node1").startswith(DONE) and call("new1").startswith(DONE)
        with pytest.raises(ConnectionClosed):
            call("node3")
    assert [push().knows(world.key(seat)) for seat in ("node1", "node3")] == [True, False]


def test_a_lost_phones_parcel_stays_until_the_shares_without_it_are_final(tmp_path):
    world, parcels = NodeWorld(OPEN), PhoneBackups(tmp_path)
    world.make_wallet()
    parcels.keep("node1", b"the only copy of its seed")
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.LOST)
    world.vote(world.propose_members("node0", edits), "node2")
    world.wait(15 * DAY_MS)

    def kept():
        with open_phones(
            GatewayConfig(f"127.0.0.1:{free_port()}"), party_of(world, tmp_path), print, KEYS, print, print
        ):
            return {name: parcels.give(ticket) for name, ticket in parcels.tickets().items()}

    assert kept() == {"node1.old": b"the only copy of its seed"}
    parcels.keep("node1", b"new")
    assert kept() == {"node1.old": b"the only copy of its seed", "node1": b"new"}
    world.stop("node2")
    world.admit_node("new1", OPEN)
    [chain] = world.coordinator.roster_store.history.shares.values()
    assert world.key("node1") not in chain.current.target.holders and chain.current is not chain.final
    assert kept() == {"node1.old": b"the only copy of its seed", "node1": b"new"}
    world.restart("node2")
    world.settle(24_000)
    assert kept() == {"node1": b"new"}
