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
    """Another node or an approver froze the wallet at this node, from `heard_ms` to `until_ms` (policy clock).

    `word` is the signed request. `sure` is True if peers had confirmed this node's clock when the request
    arrived.
    """

    word: SignedMessage
    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis
    sure: bool


class FreezeDelayed(Body, frozen=True):
    """A wallet freeze's new times after a clock change, from an older release. Read as `FreezeMoved` with `sure`."""

    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis


class FreezeMoved(Body, frozen=True):
    """The clock was advanced during a freeze, so the freeze's start and end were moved to keep its length.

    `sure` is True if peers, and not only the owner, had confirmed the clock that gave these times.
    """

    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis
    sure: bool
