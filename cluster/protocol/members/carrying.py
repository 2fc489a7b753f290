"""Builds the messages with which a new coordinator carries a change that no coordinator of the roster can."""

from __future__ import annotations

from collections.abc import Collection

from cluster.protocol.members.exchange import Offer, catalogue, lacking
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.changes.members import Held, Members


def members_for(
    roster_store: RosterStore, theirs: Collection[Held] | None, *, with_statements: bool = True
) -> Members:
    """Return a roster store's inventory, and what a peer with the inventory `theirs` lacks, if that is known."""
    items = catalogue(roster_store, with_statements=with_statements, with_countdowns=True)
    offer = Offer() if theirs is None else lacking(items, theirs)
    return Members(tuple(items), offer.links, offer.statements, wants_reply=True)


def is_awaited(roster_store: RosterStore, transport: bytes) -> bool:
    """Return True if an open change adds the coordinator with this transport key, and has no link yet."""
    waiting = (change for change in roster_store.open.values() if not roster_store.linked(change.id))
    return any(member.transport == transport for change in waiting for member in change.body.edits.added)
