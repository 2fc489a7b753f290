"""The records of freezes by others: what this node said, what it heard, and what a clock that was set cost nobody."""

from __future__ import annotations

from cluster.messages.kinds import Bytes32, Millis, SignedMessage
from cluster.records.log import Body


class FreezeIssued(Body, frozen=True):
    """This node's owner froze the wallet at every node: for how long, since when by the policy clock."""

    freeze_id: Bytes32
    wanted_ms: Millis
    policy_ms: Millis


class FreezeHeard(Body, frozen=True):
    """Another node or a person froze the wallet here: their letter, from when until when by the policy clock.

    `sure` says that peers vouched for the clock then.
    """

    word: SignedMessage
    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis
    sure: bool


class FreezeDelayed(Body, frozen=True):
    """What release 1 wrote for `FreezeMoved`, always as sure."""

    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis


class FreezeMoved(Body, frozen=True):
    """The clock was set anew while a freeze held: it counts anew from and until, so that it got no shorter.

    `sure` says that these times are not the owner's word alone.
    """

    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis
    sure: bool
