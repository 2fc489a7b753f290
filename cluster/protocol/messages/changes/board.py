"""The statements on the board, and the message by which two machines exchange them."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Bytes16, Bytes32, Bytes64, Count, Millis

NEVER = 2**53
"""The expiry of a statement that does not expire."""

MAX_NAMED = 8_192
"""The most ids that one statement can come after. The size of its kind may allow fewer."""

MAX_STATEMENT_BYTES = 640 * 1024

MAX_ROUND = 256
"""The most statements that one message offers or carries."""

Ids = Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_ROUND)]


class StatementKind(StrEnum):
    """The kinds of statement. `cluster.protocol.board.table` has their rules."""

    NOTE = "note"
    RECEIPT = "receipt"

    WITHDRAWAL = "withdrawal"
    REFUSAL = "refusal"
    NODE_REFUSAL = "node-refusal"
    REFUSAL_RELEASE = "refusal-release"

    POLICY_PROPOSAL = "policy-proposal"
    POLICY_END = "policy-end"

    CONSENT = "consent"
    CANCELLATION = "cancellation"
    REPORT = "report"

    PAYEE_PROPOSAL = "payee-proposal"
    AMOUNTS_PROPOSAL = "amounts-proposal"
    REMOVAL = "removal"
    LOWERING = "lowering"
    LOWERING_CONSENT = "lowering-consent"
    PAYEE_NAME = "payee-name"

    REJECTION = "rejection"

    HOLD = "hold"
    RELEASE = "release"
    MOVED = "moved"

    REVOCATION = "revocation"
    TAG_WITHDRAWAL = "tag-withdrawal"


class NoBody(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The body of a statement whose kind and subject say everything."""


class Statement(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """What an author signs. It has no sequence number, so a restored author cannot fork.

    `signed_ms` is shown to people, and orders only an author's own facts. `after` has the ids of the statements that
    this one overrides. `salt` tells a repeated decision from the earlier one, which may have been overridden.
    """

    cluster_id: Bytes32
    wallet_id: Bytes32
    author: Bytes32
    kind: StatementKind
    subject: Bytes32
    body: bytes
    signed_ms: Millis
    until_ms: Millis
    after: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_NAMED)]
    salt: Bytes16


class SignedStatement(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """An encoded `Statement` with its author's signature."""

    data: Annotated[bytes, Meta(max_length=MAX_STATEMENT_BYTES)]
    signature: Bytes64


class Round(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The next statements that the receiver has not confirmed: by id, whole, or at first all in one `digest`.

    `has_more_stops` is False if the receiver has every stop of the sender once it has read `statements`, and
    `has_more` is False if it then has every statement.
    """

    number: Count
    digest: Bytes32 | None
    offered: Ids
    statements: Annotated[tuple[SignedStatement, ...], Meta(max_length=MAX_ROUND)]
    has_more_stops: bool
    has_more: bool


class RoundAnswer(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The answer to a round. `confirmed` also lists what was dropped. `same_digest` repeats a digest that matched."""

    number: Count
    same_digest: Bytes32 | None
    wanted: Ids
    confirmed: Ids


class BoardMessage(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A round, an answer or both, for the process with the boot id `to_boot`.

    A sender changes its `generation` to void its confirmations without a restart. `peer_generation` is the latest
    that it has seen of the receiver.
    """

    to_boot: Bytes16
    generation: Count
    peer_generation: Count
    round: Round | None
    answer: RoundAnswer | None
