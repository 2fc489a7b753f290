"""Keeps a repeated `member replace` or `remove` from meaning the successor, or from making a rival change."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from assent.cli.common.call import Call
from assent.cli.common.owner import confirm
from assent.cli.member.voting import is_interactive
from assent.events import Level
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits

__all__ = ["confirm_if_repeated"]


def confirm_if_repeated(
    call: Call, roster_store: RosterStore, names: Sequence[str], verb: str, *, yes: bool = False
) -> None:
    """Warn of earlier and open changes of these members. If a name has passed to a successor, ask before going on.

    An open change asks nothing, since it may be about the same stolen device, and nothing may hold up that freeze.
    """
    current = roster_store.history.current
    present = {roster_store.roster.name_of(key): key for key in (*current.nodes.present, *current.members)}
    named = {name: present[name] for name in names if name in present}
    passed = {name: epoch for name, key in named.items() if (epoch := _took_name_in(roster_store, name, key))}
    for name, epoch in passed.items():
        call.output.talk(
            f"warning: {name} has ALREADY been replaced, in version {epoch} of {current.number}, so this is about its "
            "SUCCESSOR; `assent member list` shows whether that change is done",
            Level.WARNING,
        )
    for name, key in named.items():
        for warning in _open_changes(roster_store, name, key):
            call.output.talk(f"warning: {warning}", Level.WARNING)
    if passed:
        question = f"{verb.capitalize()} the NEW {' and '.join(passed)}?"
        confirm(call, question, "not confirmed", skip=not is_interactive(call, yes=yes))


def _took_name_in(roster_store: RosterStore, name: str, key: bytes) -> int:
    """Return the number of the epoch in which a party replaced one of the same name, or 0."""
    for epoch in roster_store.history.current.line():
        if (replaced := _replaced_by(epoch.edits).get(key)) and roster_store.roster.name_of(replaced) == name:
            return epoch.number
    return 0


def _replaced_by(edits: Edits) -> dict[bytes, bytes | None]:
    nodes = {new.entry.identity: new.replaces for new in edits.nodes}
    return nodes | {member.identity: member.replaces for member in edits.added}


def _open_changes(roster_store: RosterStore, name: str, key: bytes) -> Iterator[str]:
    for change in roster_store.open.values():
        edits, short_id = change.body.edits, change.id.hex()[:16]
        if key in edits.removed and not roster_store.linked(change.id):
            what = "replaces" if key in _replaced_by(edits).values() else "removes"
            do = (
                f"to start anew, first withdraw it with `assent member refuse {short_id}`"
                if change.author == roster_store.me
                else f"to join it, stop here and run `assent member approve {short_id}`"
            )
            yield f"the open change {short_id} ALREADY {what} {name}; {do}"
