"""Parses and verifies one statement, whatever else a machine holds."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache
from typing import TYPE_CHECKING

from msgspec import Struct

from cluster.protocol.board.table import RULES, Rule, Sort
from cluster.protocol.messages.changes.board import NEVER, SignedStatement, Statement, StatementKind
from cluster.protocol.messages.codec import STATEMENT_PURPOSE, BadMessage, decode, verify_signature
from cluster.protocol.roster.roster import ROLES, Roster
from curve import tagged_hash

if TYPE_CHECKING:
    from policy.budget.elapsed import Moment


@dataclass(frozen=True, slots=True, eq=False)
class Kept:
    """A statement on this machine's board.

    `number` rises in the order of storing. `stored_ms` is the wall time of that, and `since` a node's policy clock.
    """

    id: bytes
    signed: SignedStatement
    statement: Statement
    body: Struct
    number: int
    stored_ms: int
    since: Moment

    @property
    def kind(self) -> StatementKind:
        """The statement's kind."""
        return self.statement.kind

    @property
    def author(self) -> bytes:
        """The identity key that signed it."""
        return self.statement.author

    @property
    def subject(self) -> bytes:
        """What it is about. Each kind says what these 32 bytes are."""
        return self.statement.subject

    @property
    def rule(self) -> Rule:
        """The rules of its kind."""
        return RULES[self.statement.kind]

    def read[B: Struct](self, body_type: type[B]) -> B:
        """Return the body, as the type that the table gives for its kind."""
        assert isinstance(self.body, body_type)
        return self.body


def statement_id(signed: SignedStatement) -> bytes:
    """Return a statement's id."""
    return tagged_hash("assent/board/statement", signed.data)


@lru_cache(maxsize=4)  # a new statement is parsed when it is checked, and by each handler of its record
def parse(signed: SignedStatement) -> tuple[Statement, Struct]:
    """Decode a statement and its body. Raise BadMessage if it breaks the rules of its kind."""
    try:
        statement = decode(signed.data, Statement)
        rule = RULES[statement.kind]
        body = decode(statement.body, rule.body)
    except ValueError:
        raise BadMessage("statement-form", "malformed statement") from None
    if len(signed.data) > rule.size:
        raise BadMessage(
            "statement-form", f"a {statement.kind} has {len(signed.data)} bytes, and the limit is {rule.size}"
        )
    if not _has_valid_life(statement, rule):
        raise BadMessage("statement-form", f"a {statement.kind} has an expiry that its kind does not allow")
    if rule.sort is Sort.FACT and statement.after:
        raise BadMessage("statement-form", f"a {statement.kind} cannot come after other statements")
    return statement, body


def _has_valid_life(statement: Statement, rule: Rule) -> bool:
    if rule.follows_subject:
        return True
    if rule.life_ms is None:
        return statement.until_ms == NEVER
    return statement.until_ms - statement.signed_ms <= rule.life_ms


def check_signed(signed: SignedStatement, statement: Statement) -> None:
    """Raise BadMessage unless the author has signed the statement."""
    if not verify_signature(statement.author, STATEMENT_PURPOSE + signed.data, signed.signature):
        raise BadMessage(
            "statement-signature", "the signature of a statement does not match its author's key"
        )


def may_write(roster: Roster, author: bytes, kind: StatementKind) -> bool:
    """Return True if a present or former member has a role that signs this kind."""
    return ROLES.get(type(roster.entry(author))) in RULES[kind].authors
