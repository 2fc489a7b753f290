"""Which holds stand. A hold binds only its author, so only that node's own statements end it."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import Kept
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.holds import HoldBody, HoldKind

_ENDING = (StatementKind.RELEASE, StatementKind.HOLD)


def is_standing(board: Board, hold: Kept) -> bool:
    """Return True unless the hold's author has released it, or replaced it by a later one."""
    return not any(later.author == hold.author and later.kind in _ENDING for later in board.naming(hold.id))


def standing(board: Board, holds: Iterable[Kept], kind: HoldKind) -> list[Kept]:
    """Return those of `holds` that are of this kind and still stand."""
    return [hold for hold in holds if hold.read(HoldBody).kind is kind and is_standing(board, hold)]


def suspenders(board: Board, identity: bytes) -> set[bytes]:
    """Return the roster's nodes whose owner has suspended a member, as far as this board knows."""
    holds = standing(board, board.on(StatementKind.HOLD, identity), HoldKind.SUSPENSION)
    return {hold.author for hold in holds if board.roster().node(hold.author)}
