"""Tells which changes of the roster need no delay."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits, Member, NodeEdits

if TYPE_CHECKING:
    from policy.profile.profile import Profile


def is_minor(edits: Edits, roster_store: RosterStore, profiles: Collection[Profile]) -> bool:
    """Return True if a change concerns only viewers, coordinators and clients that no policy tells apart."""
    if isinstance(edits, NodeEdits):
        return False
    current = roster_store.history.current
    known = {**current.former, **current.members}
    parties = (*edits.added, *(known[key] for key in edits.removed))
    return not edits.resumed and not any(_is_named(party, edits, profiles) for party in parties)


def _is_named(party: Member, edits: Edits, profiles: Collection[Profile]) -> bool:
    if party.kind != "client":
        return party.kind == "person"
    has_new_name = party in edits.added and party.replaces is None
    return bool(party.person) or any(
        party.name in profile.client_names or (has_new_name and profile.has_client_budgets)
        for profile in profiles
    )
