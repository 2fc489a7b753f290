"""Reads the approvers' rejections, and the releases that take them back.

A release names the rejections of a spend, and its subject is the PSBT that their author has since approved.
It ends a rejection of that very PSBT. One of another PSBT stays for all but the approved one.
"""

from __future__ import annotations

from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import Kept
from cluster.protocol.messages.changes.board import Statement, StatementKind
from cluster.protocol.messages.changes.rejections import PAYEE_HASH_BYTES, Rejected
from cluster.protocol.roster.roster import Roster
from curve import tagged_hash


def payee_hash(payee: bytes) -> bytes:
    """Return the hash by which a rejection names a payee."""
    return tagged_hash("assent/rejection/payee", payee)[:PAYEE_HASH_BYTES]


def is_by_approver(roster: Roster, statement: Statement) -> bool:
    """Return True if a statement's author is a present approver of its wallet."""
    author = statement.author
    return roster.person(author) is not None and roster.standing(author, statement.wallet_id).may_act


def releases_of(board: Board, rejection_id: bytes, author: bytes) -> list[Kept]:
    """Return the releases of a rejection. Only its own author's count."""
    naming = board.naming(rejection_id)
    return [kept for kept in naming if kept.kind is StatementKind.RELEASE and kept.author == author]


def is_standing(board: Board, rejection: Kept, psbt_id: bytes = b"") -> bool:
    """Return True unless a rejection was taken back, altogether or for this PSBT."""
    approved = {release.subject for release in releases_of(board, rejection.id, rejection.author)}
    return approved.isdisjoint((psbt_id, rejection.read(Rejected).psbt_id))


def rejections_of(board: Board, request_id: bytes) -> dict[bytes, Kept]:
    """Return a standing rejection of a request by each present approver who has one."""
    roster = board.roster()
    return {
        kept.author: kept
        for kept in board.on(StatementKind.REJECTION, request_id)
        if is_by_approver(roster, kept.statement) and is_standing(board, kept)
    }
