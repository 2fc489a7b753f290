"""Builds the messages with which a new coordinator carries a change that no coordinator of the roster can."""

from __future__ import annotations

from collections.abc import Collection

from cluster.protocol.members.board import Board
from cluster.protocol.members.exchange import READS_COUNTDOWNS, Offer, catalogue, lacking
from cluster.protocol.messages.members import Held, Members


def members_for(
    board: Board, theirs: Collection[Held] | None, *, with_statements: bool = True, is_caller: bool = False
) -> Members:
    """Return a board's inventory, and what a peer with the inventory `theirs` lacks, if that is known.

    The caller of a new coordinator says that it reads countdowns, and they are exchanged if the reply does too.
    """
    is_read = READS_COUNTDOWNS in (theirs or ())
    items = catalogue(board, with_statements=with_statements, with_countdowns=is_read)
    offer = Offer() if theirs is None else lacking(items, theirs)
    inventory = (*items, READS_COUNTDOWNS) if is_read or is_caller else tuple(items)
    return Members(inventory, offer.links, offer.statements, wants_reply=True)


def is_awaited(board: Board, transport: bytes) -> bool:
    """Return True if an open change adds the coordinator with this transport key, and has no link yet."""
    waiting = (change for change in board.open.values() if not board.linked(change.id))
    return any(member.transport == transport for change in waiting for member in change.body.edits.added)
