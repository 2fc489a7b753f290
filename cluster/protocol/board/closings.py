"""Reads from the board whether a request is withdrawn, and which nodes refuse it."""

from __future__ import annotations

from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import Kept
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.spending.closing import Refusal, Refused
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster

REFUSALS = (StatementKind.REFUSAL, StatementKind.NODE_REFUSAL)
"""An owner's refusal, and any other of a node. A client can provoke the second at will, so each has its own quota."""


def withdrawals_of(board: Board, client: bytes, request_id: bytes) -> list[Kept]:
    """Return the withdrawals of a client's request. Their age is irrelevant, because ids are never reused."""
    withdrawals = board.on(StatementKind.WITHDRAWAL, request_id)
    return [kept for kept in withdrawals if _speaks_for(board.roster(), kept.author, client)]


def _speaks_for(roster: Roster, author: bytes, client: bytes) -> bool:
    """Return True for the client's own key, and for the one that has replaced it."""
    is_former = any(entry.identity == client for entry in roster.former)
    return author == client or (is_former and roster.name_of(author) == roster.name_of(client))


def refused_in(kept: Kept) -> Refused:
    """Return what a refusal of either kind covers."""
    return kept.read(Refusal).refused


def is_taken_back(board: Board, refusal: Kept) -> bool:
    """Return True if the author of a refusal has released it."""
    releases = (kept for kept in board.naming(refusal.id) if kept.kind is StatementKind.REFUSAL_RELEASE)
    return any(release.author == refusal.author for release in releases)


def standing_refusals(board: Board, rejection_id: bytes) -> list[Kept]:
    """Return the refusals of any request for a transaction or text, except those that were taken back."""
    refusals = (kept for kind in REFUSALS for kept in board.on(kind, rejection_id))
    return [kept for kept in refusals if not is_taken_back(board, kept)]


def refusals_of(board: Board, subject: Subject) -> dict[bytes, Kept]:
    """Return by node a standing refusal of this very request. A node also refuses what only claims the same id."""
    wanted = subject.wallet.wallet_id, subject.request_id, subject.spend_id
    return {
        kept.author: kept
        for kept in standing_refusals(board, subject.rejection_id)
        if (kept.statement.wallet_id, refused_in(kept).request_id, refused_in(kept).spend_id) == wanted
    }
