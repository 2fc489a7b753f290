"""Decides from the nodes' marks whether a wallet has been moved, so that nobody should pay into it."""

from __future__ import annotations

from cluster.protocol.board.board import Board
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.wallets.wallet import Wallet


def markers(board: Board, wallet_id: bytes) -> set[bytes]:
    """Return the present and former nodes that have marked a wallet as moved."""
    return {mark.author for mark in board.on(StatementKind.MOVED, wallet_id)}


def is_moved(board: Board, wallet: Wallet) -> bool:
    """Return True if this node has marked a wallet, or two of its present nodes have, or the only one that is left.

    One stolen node must not stop deposits, nor may the former keys that a thief has collected.
    """
    authors = markers(board, wallet.wallet_id)
    if not authors:
        return False
    roster = board.roster()
    holders = {member.identity for member in wallet.charter.members}
    holders -= {entry.identity for entry in roster.former}
    return board.me in authors or len(authors & holders) >= (2 if len(holders) > 1 else 1)
