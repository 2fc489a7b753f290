"""The records by which a node follows its owner's holds."""

from __future__ import annotations

from cluster.protocol.messages.changes.holds import HoldBody
from cluster.protocol.messages.types import Bytes32, Millis
from cluster.protocol.records.log import Body


class HoldRestored(Body, frozen=True):
    """This node got back a hold that it had signed at `signed_ms` and then lost, and has applied it again."""

    hold_id: Bytes32
    subject: Bytes32
    hold: HoldBody
    signed_ms: Millis


class HoldSettled(Body, frozen=True):
    """This node no longer lacks the policy of a restored hold: its owner has set one, or a later hold replaces it."""

    hold_id: Bytes32


class PolicyAmended(Body, frozen=True):
    """The wallet id's latest policy came from a proposal to all nodes and not from the owner, so it needs no hold."""
