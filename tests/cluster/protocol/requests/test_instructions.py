# tier: quick
"""An instruction proves one digest of one client for one wallet, and no machine accepts it as a message."""

from __future__ import annotations

import pytest
from worlds.wire import Envelope
from worlds.world import TestIdentity, World

from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.requests.instructions import is_instruction, sign_instruction

CLIENT = TestIdentity("client")
ABOUT = (b"c" * 32, b"w" * 32, b"d" * 32)


def test_an_instruction_holds_for_exactly_what_was_signed() -> None:
    signed, claim = sign_instruction(CLIENT, *ABOUT), (CLIENT.public, *ABOUT)
    assert is_instruction(signed, *claim)
    for index in range(len(claim)):
        assert not is_instruction(signed, *claim[:index], b"x" * 32, *claim[index + 1 :])
    for damaged in (SignedMessage(signed.letter, bytes(64)), SignedMessage(b"\xc1", signed.signature)):
        assert not is_instruction(damaged, *claim)


@pytest.mark.parametrize(
    ("sender", "receiver"), [("client", "coord"), ("coord", "node0"), ("coord", "client")]
)
def test_a_machine_rejects_an_instruction(sender: str, receiver: str) -> None:
    world = World()
    world.run(ms=100)
    signed = sign_instruction(world.seats[sender].identity, world.roster.cluster_id, *ABOUT[1:])
    world.deliver(Envelope(sender, receiver, signed.letter, signed.signature))
    if receiver == "client":
        assert world.client.trouble.startswith("letter-addressee")
    else:
        assert [code for _, code in world.seats[receiver].machine.complaints.counts] == ["letter-role"]


@pytest.mark.parametrize("index", range(len(ABOUT)))
def test_no_instruction_is_signed_for_a_value_of_another_length(index: int) -> None:
    with pytest.raises(ValueError, match="32 bytes"):
        sign_instruction(CLIENT, *ABOUT[:index], b"x" * 31, *ABOUT[index + 1 :])
