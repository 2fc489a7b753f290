"""The gateway after a change of nodes: a retiring phone may still connect, and a lost one may not."""

from types import SimpleNamespace

import pytest
from websockets.exceptions import ConnectionClosed
from worlds.members import DAY_MS
from worlds.nodes import OPEN, NodeWorld
from worlds.phones import open_gateway
from worlds.ports import free_port

from assent._device.gateway import PUSH_FILE, open_phones
from cluster.gateway.push import Push
from cluster.joining.gateway import DONE, answer_to
from cluster.members.nodes import Exit
from cluster.process.gateway_config import GatewayConfig

SERVICES = ("http://127.0.0.1:1",)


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
    party = SimpleNamespace(
        need_roster=lambda: world.coordinator.roster,
        need_board=lambda: world.coordinator.board,
        datadir=SimpleNamespace(path=tmp_path),
        part=SimpleNamespace(identity=world.key("coord")),
        config=SimpleNamespace(tell=()),
    )
    port = free_port()
    with open_phones(
        GatewayConfig(f"127.0.0.1:{port}", push_services=SERVICES), party, print, lambda _: None
    ):
        assert call("node1").startswith(DONE) and call("new1").startswith(DONE)
        with pytest.raises(ConnectionClosed):
            call("node3")
    assert [push().knows(world.key(seat)) for seat in ("node1", "node3")] == [True, False]
