"""A client's withdrawals of its requests. The board delivers them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from cluster.protocol.board.board import Board
from cluster.protocol.board.sync import BoardSync
from cluster.protocol.board.table import DAY_MS, RULES
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind

WITHDRAWAL_LIFE_MS = 8 * DAY_MS
"""The usual life of a withdrawal. A payment's request lasts a week at most, and so does any request at a node."""

_KIND = StatementKind.WITHDRAWAL


def sign_withdrawals(
    board: Board, wallet_id: bytes, request_ids: Iterable[bytes], expires_at_ms: int, turn: Turn
) -> None:
    """Sign those that this key has not signed yet, to last until `expires_at_ms` at least.

    Raises ValueError at the first one that exceeds the quota.
    """
    longest_ms = RULES[_KIND].life_ms or 0
    life_ms = min(max(expires_at_ms - turn.now.wall_ms, WITHDRAWAL_LIFE_MS), longest_ms)
    for request_id in request_ids:
        if _own(board, request_id) is None:
            board.sign(turn, _KIND, request_id, wallet_id=wallet_id, until_ms=turn.now.wall_ms + life_ms)


def _own(board: Board, request_id: bytes) -> bytes | None:
    return next((kept.id for kept in board.on(_KIND, request_id) if kept.author == board.me), None)


@dataclass(frozen=True, slots=True, eq=False)
class Withdrawals:
    """How far the withdrawals of some requests have come. `trouble` says why some could not be signed."""

    board: Board
    sync: BoardSync
    coordinators: Sequence[bytes]
    request_ids: Sequence[bytes]
    trouble: str = ""

    @property
    def awaited(self) -> list[bytes]:
        """The coordinators that have yet to confirm a withdrawal, also one that runs another release."""
        keys = [key for request_id in self.request_ids if (key := _own(self.board, request_id))]
        return [
            peer for peer in self.coordinators if not all(self.sync.is_confirmed(peer, key) for key in keys)
        ]

    @property
    def is_acknowledged(self) -> bool:
        """True once one coordinator has confirmed every withdrawal. That does not prove that a node has any."""
        return not self.trouble and len(self.awaited) < len(self.coordinators)

    def confirming_nodes(self) -> set[bytes]:
        """Return the nodes whose receipts for all these withdrawals are here."""
        keys = (_own(self.board, request_id) for request_id in self.request_ids)
        receipts = (set() if key is None else self.board.receipts(key) for key in keys)
        return {node.identity for node in self.board.roster().nodes}.intersection(*receipts)
