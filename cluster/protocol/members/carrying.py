"""Builds the messages with which a new coordinator carries a change that no coordinator of the roster can."""

from __future__ import annotations

from collections.abc import Collection

from cluster.protocol.members.board import Board
from cluster.protocol.members.exchange import Offer, catalogue, lacking
from cluster.protocol.messages.members import Held, Members


def members_for(board: Board, theirs: Collection[Held] | None, *, with_statements: bool = True) -> Members:
    """Return a board's inventory, and what a peer with the inventory `theirs` lacks, if that is known."""
    items = catalogue(board, with_statements=with_statements, with_countdowns=True)
    offer = Offer() if theirs is None else lacking(items, theirs)
    return Members(tuple(items), offer.links, offer.statements, wants_reply=True)


def is_awaited(board: Board, transport: bytes) -> bool:
    """Return True if an open change adds the coordinator with this transport key, and has no link yet."""
    waiting = (change for change in board.open.values() if not board.linked(change.id))
    return any(member.transport == transport for change in waiting for member in change.body.edits.added)
