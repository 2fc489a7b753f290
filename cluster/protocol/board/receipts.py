"""A node's receipts, which are the only proof that a statement has reached it."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import Kept
from cluster.protocol.board.table import RECEIPTED
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind


def sign_receipts(board: Board) -> None:
    """Make a node sign a receipt for each stop and permit, in the commit that stores it."""

    def sign(stored: Sequence[Kept], turn: Turn) -> None:
        for kept in stored:
            board.sign(turn, StatementKind.RECEIPT, kept.id)

    board.watch(RECEIPTED, sign)


def lacks_receipts(board: Board, now: Now) -> bool:
    """Return True if no node is known to keep one of this machine's running statements."""
    own = (kept for kind in RECEIPTED for kept in board.of_kind(kind, board.me))
    return any(board.is_running(kept, now) and not board.receipts(kept.id) for kept in own)
