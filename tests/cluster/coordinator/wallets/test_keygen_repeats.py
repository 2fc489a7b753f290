"""How often a coordinator repeats the messages of a key generation."""

from __future__ import annotations

from itertools import pairwise

from worlds.world import Envelope, World

from cluster.coordinator.wallets.keygen_replies import LONGEST_REPEAT_MS, REPEAT_MS
from cluster.protocol.messages.kinds import Kind


def test_a_proposal_is_repeated_ever_more_slowly_until_its_node_is_back() -> None:
    world = World(2, 3)
    world.run(ms=1_000)
    sent_ms: list[int] = []
    is_cut_off = True

    def hook(envelope: Envelope) -> list[Envelope]:
        if (envelope.kind, envelope.addressee) == (Kind.KEYGEN_PROPOSE, "node0"):
            sent_ms.append(world.now.monotonic_ms)
        return [] if is_cut_off and "node0" in (envelope.sender, envelope.addressee) else [envelope]

    world.hook = hook
    world.propose(world.charter())
    assert world.run(lambda: len(sent_ms) == 6)
    assert [(later - earlier) // REPEAT_MS for earlier, later in pairwise(sent_ms)] == [1, 2, 4, 8, 8]
    is_cut_off = False
    assert world.run(lambda: len(sent_ms) == 7, ms=LONGEST_REPEAT_MS // 2)
