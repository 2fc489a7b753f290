"""Records of proposed payees (see `cluster.protocol.requests.payee_book`)."""

from __future__ import annotations

from cluster.protocol.messages.kinds import Bytes32, Millis, SignedMessage
from cluster.protocol.records.log import Body


class PayeeStatement(Body, frozen=True):
    """A signed proposal of a payee, a reply to one, or its end at a node."""

    proposal_id: Bytes32
    letter: SignedMessage


class PayeeTimed(Body, frozen=True):
    """The cooldown of a proposed payee counts from `since_ms` on this node's policy clock."""

    proposal_id: Bytes32
    since_ms: Millis
    sure: bool


LIFE_MS = 30 * 24 * 3_600_000
"""The longest time from a proposal's date to its expiry."""
