"""Records of drills (test signatures) at a node: its partial signatures and the drills that passed."""

from __future__ import annotations

from cluster.protocol.messages.kinds import Bytes32, Bytes66, Count, Millis
from cluster.protocol.records.log import Body


class DrillSigned(Body, frozen=True):
    """This node made a partial test signature. It is stored with the nonce that it used before it is sent."""

    drill_id: Bytes32
    round: Count
    session_id: Bytes32
    pubnonces: tuple[Bytes66, ...]
    psigs: tuple[Bytes32, ...]
    policy_ms: Millis


class DrillPassed(Body, frozen=True):
    """A drill (test signature) passed: this node's share signed validly, and the client's wallet copy matches."""

    drill_id: Bytes32
    participants: tuple[Count, ...]
