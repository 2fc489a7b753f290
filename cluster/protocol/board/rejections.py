"""Signs and reads the approvers' rejections, and the releases that take them back.

A release names the rejections of a spend, and its subject is the PSBT that their author has since approved.
It ends a rejection of that very PSBT. One of another PSBT stays for all but the approved one.
"""

from __future__ import annotations

from itertools import batched

from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import Kept
from cluster.protocol.board.table import RULES
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.board import Statement, StatementKind
from cluster.protocol.messages.rejections import MAX_PAYEES, PAYEE_HASH_BYTES, Rejected
from cluster.protocol.requests.precedents import covered_by_refusal
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from curve import tagged_hash

_MAX_RELEASED = 200
"""The most rejections that fit into one release."""


def payee_hash(payee: bytes) -> bytes:
    """Return the hash by which a rejection names a payee."""
    return tagged_hash("assent/rejection/payee", payee)[:PAYEE_HASH_BYTES]


def sign_rejection(board: Board, subject: Subject, said_at_ms: int, turn: Turn) -> list[Kept]:
    """Sign the statements that reject a request. Raise ValueError, with nothing stored, if the quota is full."""
    kind = StatementKind.REJECTION
    payments = dict.fromkeys((payee_hash(payee), sats) for payee, sats in covered_by_refusal(subject))
    parts = list(batched(payments, MAX_PAYEES, strict=False)) or [()]
    running = sum(board.is_running(kept, turn.now) for kept in board.of_kind(kind, board.me))
    if running + len(parts) > RULES[kind].quota:
        raise ValueError(
            f"this device has signed {running:,} rejections in 7 days, and the nodes keep no more; "
            "freeze the wallet, or ask a node's owner to refuse the request"
        )
    bodies = (Rejected(subject.spend_id, subject.psbt_id, said_at_ms, part) for part in parts)
    wallet_id = subject.wallet.wallet_id
    return [board.sign(turn, kind, subject.request_id, body, wallet_id=wallet_id) for body in bodies]


def sign_release(board: Board, subject: Subject, turn: Turn) -> list[Kept]:
    """Sign the release that an approval needs, if this approver has rejected the spend. Raise ValueError as `sign`."""
    own = board.of_kind(StatementKind.REJECTION, board.me)
    of_spend = (kept for kept in own if kept.read(Rejected).spend_id == subject.spend_id)
    standing = [kept.id for kept in of_spend if is_standing(board, kept, subject.psbt_id)]
    if not standing:
        return []
    named, wallet_id = standing[-_MAX_RELEASED:], subject.wallet.wallet_id
    return [board.sign(turn, StatementKind.RELEASE, subject.psbt_id, wallet_id=wallet_id, after=named)]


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
