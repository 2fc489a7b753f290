"""The record of a statement on the board."""

from __future__ import annotations

from cluster.protocol.messages.changes.board import SignedStatement
from cluster.protocol.messages.types import Millis
from cluster.protocol.records.log import Body

STATEMENT = "statement"
"""The stored name of `StatementKept`."""


class StatementKept(Body, frozen=True):
    """A verified statement. A node adds its policy clock, and whether peers had confirmed that (`Moment`)."""

    signed: SignedStatement
    policy_ms: Millis
    is_sure: bool
