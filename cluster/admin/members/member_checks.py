"""Turns the names and ids that an owner gives into a change of members, or into an error with a stable code."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.admin.control.member_replies import MemberChange, MemberShown, MembersShown
from cluster.errors import StateError, UsageError, one_line
from cluster.protocol.members.proposing import ChangeOpen, check_free
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.members.statements import MAX_EDITS, Edits
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.roster.roster import RosterError

__all__ = [
    "change_with",
    "check_proposal",
    "member_named",
    "parts_among",
    "removal",
    "resumption",
    "spare_keys",
]


def check_proposal(roster_store: RosterStore, edits: Edits, waiting: Iterable[Change]) -> None:
    """Raise StateError if this device's own change is among the `waiting` ones, and UsageError for invalid edits."""
    try:
        check_free(roster_store, waiting)
        roster_store.check(decode(encode(edits), type(edits)))
    except ChangeOpen as error:
        raise StateError(str(error), code="member-change-open") from None
    except RosterError as error:
        raise UsageError(str(error), code="invalid-member-change") from None
    except ValueError:
        raise UsageError(
            f"a change has valid names, and adds and removes at most {MAX_EDITS} parties each",
            code="invalid-member-change",
        ) from None


def member_named(shown: MembersShown, name: str) -> MemberShown:
    """Return the member with this name, or a removed party that a wallet still keeps. Raise UsageError if none."""
    for member in (*shown.members, *(former for former in shown.former if former.kept_in)):
        if member.name == name:
            return member
    if any(former.name == name for former in shown.former):
        raise UsageError(f"{name} has already been removed", code="member-removed")
    raise UsageError(
        f"the cluster has no member {name}; `assent member list` shows them", code="unknown-member"
    )


def parts_among(shown: MembersShown, members: Iterable[MemberShown]) -> list[MemberShown]:
    """Return the other parties that are suspended and resumed together with these."""
    members = list(members)
    parts = {part for member in members for part in member.parts}
    return [it for it in (*shown.members, *shown.former) if it.identity in parts and it not in members]


def spare_keys(shown: MembersShown, names: Iterable[str]) -> tuple[bytes, ...]:
    """Return the identity keys of the nodes that are named as spares. Raise UsageError for any other party."""
    spares = [member_named(shown, name) for name in dict.fromkeys(names)]
    for spare in spares:
        if spare.kind != "node" or spare.name == shown.me:
            raise UsageError(f"{spare.name} cannot be a spare; only another node can", code="invalid-spare")
    return _keys(spares)


def removal(shown: MembersShown, names: Iterable[str], spares: Iterable[str] = ()) -> Edits:
    """Return the edits that remove these members without a share, and the clients of the people among them."""
    leaving = [member_named(shown, name) for name in names]
    for member in leaving:
        if member.kind == "node":
            raise UsageError(
                f"{member.name} holds a share, so only a change of nodes removes it (`assent member remove`)",
                code="node-not-removable",
            )
        if member in shown.former:
            raise UsageError(
                f"{member.name} has been removed; to drop it from wallet {member.kept_in[0]} too, more owners "
                "must run `assent member approve`",
                code="member-removed",
            )
    people = {member.name for member in leaving if member.kind == "person"}
    clients = (member for member in shown.members if member.person in people)
    return Edits(removed=_keys((*leaving, *clients)), spares=spare_keys(shown, spares))


def resumption(shown: MembersShown, names: Iterable[str], spares: Iterable[str] = ()) -> Edits:
    """Return the edits that end the suspension of these members, and of their parts."""
    members = [member_named(shown, name) for name in names]
    for member in members:
        if shown.suspended is not None and not member.suspended:
            raise UsageError(
                f"{member.name} is not suspended at this node; run this on a node at which it is",
                code="member-not-suspended",
            )
    parts = (part for part in parts_among(shown, members) if part not in shown.former)
    members += (part for part in parts if part.suspended or shown.suspended is None)
    return Edits(resumed=_keys(members), spares=spare_keys(shown, spares))


def change_with(shown: MembersShown, prefix: str) -> MemberChange:
    """Return the open change whose id starts with `prefix`, or the only one. Raise UsageError if that is unclear."""
    matches = [change for change in shown.changes if change.id.startswith(prefix)]
    if len(matches) > 1:
        listed = ", ".join(f"{c.id[: len(prefix) + 8]} ({_title(c)})" for c in matches)
        raise UsageError(f"several changes of members are open; give one id: {listed}", code="ambiguous-id")
    if not matches:
        raise UsageError(
            f"no change of members {f'{prefix} ' if prefix else ''}is open here: it may have been made, withdrawn "
            "or not yet heard of; see `assent member list`",
            code="unknown-id",
        )
    return matches[0]


def _title(change: MemberChange) -> str:
    return one_line("; ".join((*change.lines[:1], "...") if change.lines[1:] else change.lines))


def _keys(members: Iterable[MemberShown]) -> tuple[bytes, ...]:
    return tuple(dict.fromkeys(bytes.fromhex(member.identity) for member in members))
