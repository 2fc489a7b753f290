"""Records of the approvers' rejections that a device has signed or a node has applied. They outlast the board's."""

from __future__ import annotations

from cluster.protocol.messages.changes.board import SignedStatement, Statement
from cluster.protocol.messages.changes.rejections import Rejected
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.types import Bytes32, Millis
from cluster.protocol.records.log import Body


class RejectionRecord(Body, frozen=True):
    """A rejection whose author was a member when it arrived.

    `stops_booking` is True if the node had booked that payment through channels, and now withdraws its approval.
    """

    signed: SignedStatement
    stops_booking: bool

    def opened(self) -> tuple[Statement, Rejected]:
        """Return the statement and its body. Raise ValueError if it is malformed."""
        statement = decode(self.signed.data, Statement)
        return statement, decode(statement.body, Rejected)


class RejectionLifted(Body, frozen=True):
    """The author of a rejection has released it for the PSBT that she approved, while she was a member."""

    rejection_id: Bytes32
    psbt_id: Bytes32


class RejectionEnded(Body, frozen=True):
    """The owner of an air-gapped signer has confirmed that an approver's rejection no longer binds its payees."""

    person: Bytes32
    said_at_ms: Millis
