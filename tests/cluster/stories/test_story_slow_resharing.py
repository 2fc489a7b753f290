# tier: all
"""Key generation and resharing where every link has a round trip of 2 s and carries 50 kB/s, in simulated time."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

from worlds.nodes import DAY_MS, OPEN, NodeWorld
from worlds.world import Envelope

ONE_WAY_MS, BYTES_PER_MS = 1_000, 50


def test_a_wallet_is_made_and_reshared_and_no_link_fills_up() -> None:
    world = NodeWorld(OPEN, 2, 3)
    busy_until_ms: Counter[tuple[str, str]] = Counter()

    def slowly(envelope: Envelope) -> list[Envelope]:
        link, now_ms = (envelope.sender, envelope.addressee), world.now.monotonic_ms
        busy_until_ms[link] = max(busy_until_ms[link], now_ms) + len(envelope.letter) // BYTES_PER_MS
        assert busy_until_ms[link] - now_ms < 2_000
        return [replace(envelope, delay_ms=busy_until_ms[link] - now_ms + ONE_WAY_MS)]

    world.hook = slowly
    wallet = world.make_wallet()
    world.settle(10_000)
    proposal_id = world.propose_members("node0", world.node_edits("node0", world.new_node("office"), t=3))
    world.settle(10_000)
    world.vote(proposal_id, "node1", "node2")
    world.settle(10_000)
    world.wait(15 * DAY_MS)
    world.settle(10_000)
    world.admit_node("office", OPEN)
    holders = ("node0", "node1", "node2", "office")
    assert world.run(lambda: all(world.is_final(seat, wallet) for seat in holders))
    assert world.holders("office", wallet) == (3, holders)
