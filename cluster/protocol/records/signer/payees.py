"""A node's records of proposals to all nodes. Only these, and not its reports, say what it has decided."""

from __future__ import annotations

from cluster.protocol.messages.types import Bytes32, Code, Millis, SignedMessage
from cluster.protocol.records.log import Body


class PayeeStatement(Body, frozen=True):
    """A proposal, a reply or a report from before the board, which `assent_migrations.payees` reads."""

    proposal_id: Bytes32
    letter: SignedMessage


class PayeeTimed(Body, frozen=True):
    """The cooldown of a proposal counts from `since_ms` on this node's policy clock."""

    proposal_id: Bytes32
    since_ms: Millis
    sure: bool


class ProposalEnded(Body, frozen=True):
    """How a proposal has ended here, as in `PayeeReport`. Unless that `is_final`, a later reply or report reopens it.

    It is needed until `until_ms`. A policy with the proposal's payee or amounts directly follows it.
    """

    proposal_id: Bytes32
    until_ms: Millis
    state: Code
    why: Code
    by: Bytes32 | None
    unnamed: tuple[Bytes32, ...]
    is_final: bool


class StopsLifted(Body, frozen=True):
    """A permit has taken effect in this wallet id's policy, and names stops that this node has yet to apply.

    They no longer concern `subjects`, which are addresses or the keys of amounts.
    """

    stop_ids: tuple[Bytes32, ...]
    subjects: tuple[str, ...]


LIFE_MS = 30 * 24 * 3_600_000
"""The time from a proposal's date to its expiry. The board keeps it for as long again, so that its end can be seen."""
