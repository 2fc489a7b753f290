"""The table of statement kinds: who signs and reads each, its size, its life and its quota."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum

from msgspec import Struct

from cluster.protocol.messages.changes.board import NoBody, StatementKind
from cluster.protocol.messages.changes.device_notes import MAX_NOTE_BYTES, SignedNote
from cluster.protocol.messages.changes.holds import HoldBody
from cluster.protocol.messages.changes.payees import PayeeName, PayeeReport, ProposedAmounts, ProposedPayee
from cluster.protocol.messages.changes.policies import CHANGE_LIFE_MS, PolicyChange, PolicyEnded
from cluster.protocol.messages.changes.rejections import Rejected
from cluster.protocol.messages.changes.tags import WithdrawnPayment
from cluster.protocol.messages.spending.closing import Refusal, Refused

DAY_MS = 86_400_000
MIB = 1024 * 1024

LASTING_QUOTA = 4_096
"""How many statements of a kind that never expires are kept of one author."""


class Sort(IntEnum):
    """What a statement does. Statements travel in this order."""

    STOP = 0
    """It tightens. A node has caught up once it has every stop."""
    PERMIT = 1
    """It loosens, or proposes to."""
    FACT = 2
    """It permits nothing, and replaces its author's earlier fact of this kind on the subject."""


@dataclass(frozen=True, slots=True)
class Rule:
    """The rules for one kind of statement.

    Attributes:
        authors: the roles that may sign it.
        readers: the roles that keep it, besides coordinators and its author.
        size: the limit of the encoded statement, in bytes.
        life_ms: the longest life, or None if it never expires.
        quota: how many are kept of one author.
        space: the bytes at which that quota is full sooner, so that the largest statements cannot exhaust memory.
        follows_subject: True for a fact about the statement whose id is its subject. It is kept only beside that
            statement and for as long, so it needs no quota. That statement's author reads it.
    """

    sort: Sort
    body: type[Struct]
    authors: frozenset[str]
    readers: frozenset[str]
    size: int
    life_ms: int | None = None
    quota: int = LASTING_QUOTA
    space: int = 8 * MIB
    follows_subject: bool = False


NOBODY = frozenset[str]()
NODES = frozenset({"node"})
CLIENTS = frozenset({"client"})
PEOPLE = frozenset({"person"})
VIEWERS = frozenset({"viewer"})

RULES: dict[StatementKind, Rule] = {
    StatementKind.NOTE: Rule(Sort.FACT, SignedNote, NODES, NODES, MAX_NOTE_BYTES + 512, quota=1),
    StatementKind.RECEIPT: Rule(Sort.FACT, NoBody, NODES, NOBODY, 512, follows_subject=True),
    # Requests.
    StatementKind.WITHDRAWAL: Rule(Sort.STOP, NoBody, CLIENTS, NODES, 512, 90 * DAY_MS, 65_536, 32 * MIB),
    StatementKind.REFUSAL: Rule(Sort.STOP, Refusal, NODES, NODES, 16 * 1024, 90 * DAY_MS),
    StatementKind.NODE_REFUSAL: Rule(
        Sort.STOP, Refusal, NODES, NODES, 6 * 1024, 7 * DAY_MS, 16_384, 16 * MIB
    ),
    StatementKind.REFUSAL_RELEASE: Rule(Sort.PERMIT, Refused, NODES, NODES, 48 * 1024, 90 * DAY_MS),
    # Changes of a policy.
    StatementKind.POLICY_PROPOSAL: Rule(
        Sort.PERMIT, PolicyChange, NODES, NODES | PEOPLE, 514 * 1024, CHANGE_LIFE_MS, 256, 64 * MIB
    ),
    StatementKind.POLICY_END: Rule(Sort.STOP, PolicyEnded, NODES, NODES | PEOPLE, 1024, CHANGE_LIFE_MS),
    # Replies to proposals.
    StatementKind.CONSENT: Rule(
        Sort.PERMIT, NoBody, NODES | PEOPLE, NODES | PEOPLE, 1024, 60 * DAY_MS, 16_384
    ),
    StatementKind.CANCELLATION: Rule(
        Sort.STOP, NoBody, NODES | PEOPLE, NODES | PEOPLE, 1024, 60 * DAY_MS, 16_384
    ),
    StatementKind.REPORT: Rule(Sort.FACT, PayeeReport, NODES, NODES | PEOPLE, 8 * 1024, follows_subject=True),
    # Payees and amounts.
    StatementKind.PAYEE_PROPOSAL: Rule(
        Sort.PERMIT, ProposedPayee, NODES | PEOPLE, NODES | PEOPLE, 80 * 1024, 60 * DAY_MS, 256
    ),
    StatementKind.AMOUNTS_PROPOSAL: Rule(
        Sort.PERMIT, ProposedAmounts, NODES | PEOPLE, NODES | PEOPLE, 96 * 1024, 60 * DAY_MS, 256
    ),
    StatementKind.REMOVAL: Rule(Sort.STOP, ProposedPayee, NODES | PEOPLE, NODES | PEOPLE, 3 * 1024),
    StatementKind.LOWERING: Rule(Sort.STOP, ProposedAmounts, NODES | PEOPLE, NODES | PEOPLE, 20 * 1024),
    StatementKind.LOWERING_CONSENT: Rule(Sort.STOP, NoBody, NODES | PEOPLE, NODES | PEOPLE, 1024),
    StatementKind.PAYEE_NAME: Rule(Sort.FACT, PayeeName, NODES, NODES | PEOPLE | CLIENTS, 3 * 1024),
    # Approvers' rejections.
    StatementKind.REJECTION: Rule(Sort.STOP, Rejected, PEOPLE, NODES, 6 * 1024, 7 * DAY_MS, space=24 * MIB),
    # Owners' decisions.
    StatementKind.HOLD: Rule(Sort.STOP, HoldBody, NODES, NODES | PEOPLE, 8 * 1024),
    StatementKind.RELEASE: Rule(Sort.PERMIT, NoBody, NODES | PEOPLE, NODES | PEOPLE, 8 * 1024),
    StatementKind.MOVED: Rule(Sort.STOP, NoBody, NODES, NODES | PEOPLE | CLIENTS | VIEWERS, 512, quota=256),
    # Tags.
    StatementKind.REVOCATION: Rule(Sort.STOP, NoBody, CLIENTS, NODES, 512),
    StatementKind.TAG_WITHDRAWAL: Rule(
        Sort.STOP, WithdrawnPayment, CLIENTS, NODES, 512, 7 * DAY_MS, 65_536, 32 * MIB
    ),
}

REPORTED = frozenset(
    {
        StatementKind.PAYEE_PROPOSAL,
        StatementKind.AMOUNTS_PROPOSAL,
        StatementKind.REMOVAL,
        StatementKind.LOWERING,
    }
)
"""The kinds that can be the subject of a report. Their quotas are all that limits reports."""

RECEIPTED = frozenset(kind for kind, rule in RULES.items() if rule.sort is not Sort.FACT)
"""The kinds for which a node signs a receipt."""
