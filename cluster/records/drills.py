"""Records of drills at a node: its partial signatures and the drills that passed."""

from __future__ import annotations

from cluster.messages.kinds import Bytes32, Bytes66, Count, Millis
from cluster.records.log import Body


class DrillSigned(Body, frozen=True):
    """A drill's partial signature, stored before it is sent, with its session, used nonce and policy clock time."""

    drill_id: Bytes32
    round: Count
    session_id: Bytes32
    pubnonces: tuple[Bytes66, ...]
    psigs: tuple[Bytes32, ...]
    policy_ms: Millis


class DrillPassed(Body, frozen=True):
    """A drill passed at this node: a round that it signed has a valid signature, and the client's copy matches."""

    drill_id: Bytes32
    participants: tuple[Count, ...]
