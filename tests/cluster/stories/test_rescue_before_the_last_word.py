"""A node that confirmed its backup joins a rescue, even if it never received the others' confirmations."""

from __future__ import annotations

from worlds.rescuing import POLICY, Rescue, RescueWorld
from worlds.spends import RESCUE, sweep

from cluster.protocol.messages.kinds import Kind
from cluster.signer.node.owner_commands import QuarantineEnded


def story(*, heard: bool) -> str:
    world = RescueWorld(POLICY)
    if not heard:
        world.hook = lambda e: () if (e.kind, e.addressee) == (Kind.KEYGEN_FINAL, "node1") else (e,)
    wallet = world.make_wallet()  # complete at the client: addresses are shown
    for name in ("coord", "client", "node2"):
        world.stop(name)
    world.open("node0", "node0", "node1")
    for name in ("node0", "node1"):
        world.answer(name, QuarantineEnded())
    rescue = Rescue(world, wallet, sweep(wallet, RESCUE))
    rescue.greet("node0", "node1")
    for name in ("node0", "node1"):
        if world.node(name).ticket(rescue.subject.request_id) is not None:
            rescue.answer(name)
    for _ in range(4):
        rescue.tick()
    return rescue.state


def test_control() -> None:
    assert story(heard=True) == "final"


def test_a_node_that_missed_the_last_word_takes_part_in_a_rescue() -> None:
    assert story(heard=False) == "final"
