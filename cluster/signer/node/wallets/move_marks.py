"""Signs a node's marks on the wallets that have been moved. The board returns them to a restored node."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress

from cluster.protocol.board.board import Board
from cluster.protocol.board.moves import is_moved, markers
from cluster.protocol.board.statements import Kept
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.records.journal import WalletRecord
from cluster.protocol.records.log import Body
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.signer.node.wallets.keygen import KeygenHandler


class MoveMarks(Part):
    """Marks a wallet once the key of its successor exists, or two of its other nodes have marked it.

    An approval alone marks nothing, or a proposal that another owner rejects would stop deposits for good.
    """

    def __init__(self, board: Board, keygen: KeygenHandler, judge_again: Callable[[Turn], object]) -> None:
        self._board = board
        self._keygen = keygen
        self._judge_again = judge_again
        self._is_due = True
        board.watch([StatementKind.MOVED], self._receive)

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        self._is_due |= isinstance(entry, WalletRecord)

    def tick(self, turn: Turn) -> None:
        """Sign the marks that are due. Repeating the others' keeps them in force when those nodes are replaced."""
        if not self._is_due:
            return
        succeeded = {plan.succeeds for plan in self._keygen.plans.values() if plan.sealed}
        for wallet_id, wallet in self._keygen.wallets.items():
            if wallet_id in succeeded or is_moved(self._board, wallet):
                with suppress(ValueError):
                    self.mark(wallet_id, turn)
        self._is_due = False

    def mark(self, wallet_id: bytes, turn: Turn) -> None:
        """Mark a wallet for good. Raise ValueError for a channel wallet, or if this node's quota is full."""
        charter = self._keygen.wallets[wallet_id].charter
        if is_channel_wallet(charter):
            raise ValueError(f"wallet {charter.name} is a channel wallet, which cannot move")
        if self._board.me not in markers(self._board, wallet_id):
            self._board.sign(turn, StatementKind.MOVED, wallet_id, wallet_id=wallet_id)

    def _receive(self, marks: Sequence[Kept], turn: Turn) -> None:
        self._is_due = True
        if any(mark.author == self._board.me for mark in marks):
            self._judge_again(turn)
