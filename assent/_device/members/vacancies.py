"""Turns the arguments of `assent member add` and `replace` into the seats that a newcomer is offered."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.admin.control.member_replies import MemberShown, MembersShown
from cluster.admin.members.member_checks import member_named, removal
from cluster.errors import UsageError
from cluster.features.pairing.protocol.admission.inviter import Vacancy
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.pairing.protocol.planning import TREASURER
from cluster.io.transport import check_endpoint
from cluster.protocol.members.statements import MemberKind
from cluster.protocol.roster.roster import MAX_ROLES, NAME

__all__ = ["KINDS", "addition", "check_names", "listen_endpoint", "replacement"]

KINDS: dict[str, MemberKind] = {
    "person": "person",
    TREASURER: "person",
    "client": "client",
    "viewer": "viewer",
    "coordinator": "coordinator",
}
"""The kind of member for each value of `--as`."""


def addition(
    name: str, added_as: str, roles: Sequence[str] = (), person: str = "", listen: str = ""
) -> Vacancy:
    """Return the vacancy for a further member. Raise UsageError if the arguments do not fit its kind."""
    kind = KINDS[added_as]
    roles = tuple(dict.fromkeys((TREASURER, *roles) if added_as == TREASURER else roles))
    for option, value, owner in (("--role", roles, "person"), ("--person", person, "client")):
        if value and kind != owner:
            raise UsageError(f"{option} is only for a {owner}", code="conflicting-options")
    if len(roles) > MAX_ROLES:
        raise UsageError(f"a person has at most {MAX_ROLES} roles", code="invalid-member-change")
    check_names(name, *roles, *filter(None, [person]))
    return Vacancy(
        (Seat(kind, name, roles, person, listen_endpoint(listen, is_needed=kind == "coordinator")),)
    )


def replacement(shown: MembersShown, names: Sequence[str], successor: str = "", listen: str = "") -> Vacancy:
    """Return the vacancy for the successor of one member, or of a coordinator and a client on one device.

    A person's clients are removed too, unless the successor keeps the name.
    """
    leaving = sorted((member_named(shown, name) for name in dict.fromkeys(names)), key=lambda m: m.kind)
    kinds = [member.kind for member in leaving]
    if len(leaving) > 1 and (successor or kinds != ["client", "coordinator"]):
        raise UsageError(
            "one newcomer replaces one member, or a coordinator and a client, which then keep their names",
            code="conflicting-options",
        )
    check_names(*filter(None, [successor]))
    endpoint = listen_endpoint(listen, is_needed="coordinator" in kinds)
    seats = tuple(_seat_of(member, successor or member.name, endpoint) for member in leaving)
    with_clients = removal(shown, names).removed
    keeps_name = seats[0].name == leaving[0].name
    return Vacancy(seats, tuple(bytes.fromhex(m.identity) for m in leaving) if keeps_name else with_clients)


def _seat_of(member: MemberShown, name: str, endpoint: str) -> Seat:
    endpoint = endpoint if member.kind == "coordinator" else ""
    return Seat(
        KINDS[member.kind], name, member.roles, member.person, endpoint, bytes.fromhex(member.identity)
    )


def check_names(*names: str) -> None:
    """Raise UsageError unless each is a valid name of a member or role."""
    if not all(map(NAME.fullmatch, names)):
        raise UsageError(
            "invalid name; use up to 31 characters of a-z, 0-9 and -, not starting with -",
            code="invalid-name",
        )


def listen_endpoint(listen: str, *, is_needed: bool) -> str:
    """Return the endpoint in `--listen`. Raise UsageError unless it is given exactly if it `is_needed`."""
    if listen and not is_needed:
        raise UsageError("--listen is only for a coordinator", code="conflicting-options")
    if is_needed and not listen:
        raise UsageError(
            "give the address at which the others will reach the new coordinator, with --listen HOST:PORT",
            code="listen-required",
        )
    return listen and check_endpoint(f"tcp://{listen.removeprefix('tcp://')}")
