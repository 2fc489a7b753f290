"""The edits of a change of members as data. `cluster.protocol.members.describing` has the same as sentences."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.members.statements import Edits

__all__ = ["EditShown", "edits_shown", "suspended_by"]


class EditShown(Struct, frozen=True):
    """One edit of a change of members, for a screen that has its own words.

    Attributes:
        does: `add`, `remove`, `resume`, `spare`, or `refresh` if the present nodes get new shares.
        kind: as in `MemberShown`, like `roles`, `person`, `endpoint` and `receives_for`.
        replaces: the name of the party whose place a newcomer takes.
        left: why a removed or replaced node leaves: retired, renewed, lost or stolen.
    """

    does: str
    name: str = ""
    kind: str = ""
    roles: tuple[str, ...] = ()
    person: str = ""
    endpoint: str = ""
    replaces: str = ""
    left: str = ""
    receives_for: str = ""


def edits_shown(edits: Edits, roster_store: RosterStore) -> Iterator[EditShown]:
    """Yield every edit except who will hold each key, which `NodeChange` has."""
    name_of, nodes = roster_store.roster.name_of, roster_store.history.nodes
    exits = {key: Exit.in_edits(edits, key).name.lower() for key in edits.removed if key in nodes}
    if edits.wallets and not exits and not edits.nodes:
        yield EditShown("refresh")
    for new in edits.nodes:
        name, role = new.entry.name, new.entry.role
        old, left = (name_of(new.replaces), exits[new.replaces]) if new.replaces in exits else ("", "")
        yield EditShown("add", name, "node", () if role == name else (role,), replaces=old, left=left)
    for member in edits.added:
        old = "" if member.replaces is None else name_of(member.replaces)
        wallet = member.receives_for[0] if member.receives_for else ""
        yield EditShown(
            "add", member.name, member.kind, member.roles, member.person, member.endpoint, old, "", wallet
        )
    replaced = {new.replaces for new in edits.nodes} | {member.replaces for member in edits.added}
    for key in edits.removed:
        if key not in replaced:
            yield EditShown("remove", name_of(key), left=exits.get(key, ""))
    yield from (EditShown("resume", name_of(key)) for key in edits.resumed)
    yield from (EditShown("spare", name_of(key)) for key in edits.spares)


def suspended_by(change: Change, roster_store: RosterStore) -> list[str]:
    """Return the names of those whom an approval suspends at once. A party that still works is not one of them."""
    edits, roster = change.body.edits, roster_store.roster
    gone = (key for key in edits.removed if not roster_store.history.current.still_works(key, edits))
    return sorted(roster.name_of(key) for key in roster.acting(gone) if key != roster_store.me)
