"""Records of cluster-wide freezes: those issued, those received, and their adjustment after a clock change."""

from __future__ import annotations

from cluster.messages.kinds import Bytes32, Millis, SignedMessage
from cluster.records.log import Body


class FreezeIssued(Body, frozen=True):
    """This node's owner froze the wallet at every node for `wanted_ms`, from `policy_ms` on the policy clock."""

    freeze_id: Bytes32
    wanted_ms: Millis
    policy_ms: Millis


class FreezeReceived(Body, frozen=True):
    """Another node or an approver froze the wallet here: the signed message, and the period on the policy
    clock.

    `sure` is True if peers had confirmed the clock at that time.
    """

    word: SignedMessage
    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis
    sure: bool


class FreezeDelayed(Body, frozen=True):
    """The older form of `FreezeMoved`, read as if `sure` were True."""

    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis


class FreezeMoved(Body, frozen=True):
    """The clock was set during a freeze, whose period was moved so that it is not shortened.

    `sure` is True if these times do not rest on the owner's clock confirmation alone.
    """

    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis
    sure: bool
