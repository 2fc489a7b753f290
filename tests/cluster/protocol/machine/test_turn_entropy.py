# tier: quick
"""A state machine derives its random values from exactly 32 bytes."""

import pytest
from worlds.world import TestIdentity

from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.records.log import Head


@pytest.mark.parametrize("size", [0, 31, 33])
def test_a_turn_refuses_entropy_of_another_size(size):
    signer = MessageSigner(TestIdentity("node"), bytes(32), bytes(16))
    with pytest.raises(ValueError, match="32 bytes"):
        Turn(Now(0, 0), bytes(size), Head(), signer)
