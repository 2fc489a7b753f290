"""Records of cluster-wide freezes: those issued, those received, and their adjustment after a clock change."""

from __future__ import annotations

from cluster.protocol.messages.kinds import Bytes32, Millis, SignedMessage
from cluster.protocol.records.log import Body


class FreezeIssued(Body, frozen=True):
    """This node's owner asked all nodes to freeze the wallet, or under `NO_WALLET` all wallets, for `wanted_ms`.

    `policy_ms` is when, on the budgets' clock.
    """

    freeze_id: Bytes32
    wanted_ms: Millis
    policy_ms: Millis


class FreezeReceived(Body, frozen=True):
    """This node froze the wallet because another node or an approver asked it to. `word` is the signed request.

    The freeze lasts from `heard_ms` to `until_ms` on the budgets' clock. `sure` is True if peers had confirmed
    that clock. A freeze of all wallets has a record under `NO_WALLET`, and one for each wallet that it reaches.
    """

    word: SignedMessage
    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis
    sure: bool


class FreezeMoved(Body, frozen=True):
    """A wallet freeze was rescheduled, so that a forward clock jump does not shorten it.

    `sure` is True if peers, not just the owner, had confirmed the clock.
    """

    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis
    sure: bool
