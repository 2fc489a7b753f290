"""Lets a cancellation outlast its author's membership. Each node that honours it vouches for it with an end.

An end is a stop, so a node that was off has it before its cooldown can end. A report might come too late.
"""

from __future__ import annotations

from contextlib import suppress

from cluster.protocol.board.board import Board
from cluster.protocol.board.table import RULES
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.policies import PolicyEnded
from cluster.protocol.messages.states import ChangeState

_END = StatementKind.POLICY_END

_MAX_ENDS = RULES[_END].quota // 2
"""The rest of a node's quota is kept for the ends of its own changes."""


def vouch(board: Board, subject: bytes, canceller: bytes, until_ms: int, turn: Turn) -> None:
    """Sign that a member's cancellation of a proposal counts at this node, unless that is signed."""
    own = (it for it in board.on(StatementKind.CANCELLATION, subject) if it.author == canceller)
    cancellation = max(own, key=lambda it: it.statement.until_ms, default=None)
    if cancellation is None or board.me in _vouchers(board, subject, canceller):
        return
    until_ms = min(until_ms, cancellation.statement.until_ms)
    if turn.now.wall_ms < until_ms and len(board.of_kind(_END, board.me)) < _MAX_ENDS:
        end = PolicyEnded(subject, ChangeState.CANCELLED, canceller)
        with suppress(ValueError):  # a full quota must not hold up the cancellation
            board.sign(
                turn, _END, subject, end, wallet_id=cancellation.statement.wallet_id, until_ms=until_ms
            )


def vouched_cancellers(board: Board, subject: bytes, wallet_id: bytes) -> list[bytes]:
    """Return those who have cancelled a proposal and left since, if two other nodes vouch for that.

    One of the two may have left as well, since of three nodes it is often the canceller. Keys of one name count once.
    """
    roster, vouched = board.roster(), list[bytes]()
    cancellers = {kept.author for kept in board.on(StatementKind.CANCELLATION, subject)}
    for who in sorted(it for it in cancellers if not roster.standing(it, wallet_id).may_act):
        nodes = _vouchers(board, subject, who)
        others = {node for node in nodes if roster.name_of(node) != roster.name_of(board.me)}
        if len(set(map(roster.name_of, others))) >= 2 and roster.acting(others, wallet_id):
            vouched.append(who)
    return vouched


def _vouchers(board: Board, subject: bytes, canceller: bytes) -> set[bytes]:
    end = PolicyEnded(subject, ChangeState.CANCELLED, canceller)
    return {kept.author for kept in board.on(_END, subject) if kept.body == end}
