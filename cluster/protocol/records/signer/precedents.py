"""Records of whom a refused or approved request paid. They outlast the request."""

from __future__ import annotations

from cluster.protocol.messages.kinds import Bytes32, Count, Millis, SignedMessage
from cluster.protocol.messages.spending.people import PassedReply
from cluster.protocol.records.journal import Coin, Sats
from cluster.protocol.records.log import Body


class RefusalRecord(Body, frozen=True):
    """An approver, or the owner of the node `party`, refused the PSBT that makes these `payments`.

    It replaces the party's earlier `changes` records about that PSBT, and takes the refusal back if it has no
    payments. If `psbt_id` is zeros, it stands for refusals beyond the party's limit, and so for every payee.
    `policy_ms` is `said_at_ms` on the budgets' clock.

    For a proof, `psbt_id` repeats `spend_id`, and the only payee is the id of its text.
    """

    request_id: Bytes32
    spend_id: Bytes32
    psbt_id: Bytes32
    party: Bytes32
    said_at_ms: Millis
    policy_ms: Millis
    changes: Count
    payments: tuple[tuple[bytes, Sats], ...]

    @property
    def is_proof(self) -> bool:
        """True if the record is about a proof or, with ids of zeros, about every text."""
        return self.psbt_id == self.spend_id


class ApprovalRecord(Body, frozen=True):
    """The owner approved a request that makes these `payments`, which other nodes may sign without this one."""

    request_id: Bytes32
    spend_id: Bytes32
    outpoints: tuple[Coin, ...]
    payments: tuple[tuple[bytes, Sats], ...]


class KeptVerdictRecord(Body, frozen=True):
    """A coordinator's copy of a node's refusal, or of the verdict that took it back. It is only read."""

    verdict: SignedMessage
    request: SignedMessage | None


class KeptReplyRecord(Body, frozen=True):
    """An approver's rejection, or the approval that took it back. It is no longer written (`assent_migrations`)."""

    passed: PassedReply
