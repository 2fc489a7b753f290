"""`assent member add`, `replace` and `connect`: bring a newcomer into the cluster."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

import click

from assent.cli.call import Call, common, passphrase_options
from assent.cli.member.voting import spare_option

if TYPE_CHECKING:
    from cluster.admin.member_replies import MembersShown
    from cluster.joining.admission.inviter import Vacancy

__all__ = ["add", "connect", "replace"]


def _newcomer_options(command: Callable[..., None]) -> Callable[..., None]:
    options = (
        click.option(
            "--listen",
            default="",
            metavar="HOST:PORT",
            help="The address at which a new coordinator is reached.",
        ),
        click.option("--phone", is_flag=True, help="Also show a link for the newcomer's phone."),
        click.option(
            "--phone-link",
            default="",
            metavar="LINK",
            help="Like --phone, on a device without the gateway. LINK is what `assent phone link` shows there.",
        ),
        spare_option,
    )
    for option in reversed(options):
        command = option(command)
    return command


@click.command()
@common
@passphrase_options
@click.option(
    "--as",
    "added_as",
    required=True,
    type=click.Choice(["person", "treasurer", "client", "viewer", "coordinator", "node"]),
    metavar="KIND",
    help="A person (who approves), treasurer (a person with that role), client, viewer or coordinator.",
)
@click.option(
    "--role", "roles", multiple=True, metavar="ROLE", help="A person's role in the policies. Repeatable."
)
@click.option(
    "--person", default="", metavar="NAME", help="The person who uses a client, and cannot approve for it."
)
@_newcomer_options
@click.argument("name")
def add(
    call: Call,
    *,
    name: str,
    added_as: str,
    roles: tuple[str, ...],
    person: str,
    listen: str,
    phone: bool,
    phone_link: str,
    spares: tuple[str, ...],
) -> None:
    """Invite a person, client, viewer or coordinator, and propose to add them.

    The newcomer runs `assent join` with the invitation, and each of you types the other's confirmation code. The other
    owners then run `assent member approve`.

    \b
    Examples:
      assent member add cara --as treasurer
      assent member add till --as viewer
      assent member add relay --as coordinator --listen 192.168.1.30:7711
    """
    from assent._device.members.vacancies import addition
    from assent.cli.member.invitation import invite

    vacancy = addition(name, added_as, roles, person, listen)
    invite(
        call, lambda shown: vacancy, spares, listen=listen, phone_link=phone_link or ("" if phone else None)
    )


@click.command()
@common
@passphrase_options
@click.option(
    "--with", "successor", default="", metavar="NEW", help="The successor's name (default: the same)."
)
@click.option("--lost", is_flag=True, help="The old device is lost. This changes nothing about the proposal.")
@click.option("--stolen", is_flag=True, help="The old device is stolen. Also says how to stop it meanwhile.")
@_newcomer_options
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
def replace(
    call: Call,
    *,
    names: tuple[str, ...],
    successor: str,
    lost: bool,
    stolen: bool,
    listen: str,
    phone: bool,
    phone_link: str,
    spares: tuple[str, ...],
) -> None:
    """Invite the successor of a person, client, viewer or coordinator, and propose the exchange.

    The successor keeps the roles. A person's clients are removed too, unless the name stays. Give two names to replace
    a coordinator and a client with one device; that works even if no coordinator is left.

    \b
    Examples:
      assent member replace ben --with cara
      assent member replace home-coordinator home-client --listen 192.168.1.30:7711
    """
    from assent._device.members.vacancies import replacement
    from assent.cli.member.invitation import invite
    from assent.events import Level

    def vacancy_of(shown: MembersShown) -> Vacancy:
        vacancy = replacement(shown, names, successor, listen)
        if stolen:
            advice = f"run `assent member suspend {' '.join(names)}` on every node now"
            call.output.talk(f"warning: the thief can act until this change counts; {advice}", Level.WARNING)
        return vacancy

    invite(call, vacancy_of, spares, listen=listen, phone_link=phone_link or ("" if phone else None))


@click.command()
@common
@passphrase_options
@click.argument("address")
def connect(call: Call, *, address: str) -> None:
    """Get the changes of members from a new coordinator, when no other coordinator is left.

    ADDRESS is on the new coordinator's screen (`assent join` there shows it again). Until the owners have approved that
    coordinator, this device uses it for nothing else.

    \b
    Examples:
      assent member connect 192.168.1.30:7711/mfqwcylb-mfqwcylb-...
    """
    from assent._client.boards import known_members
    from assent._device.members.connecting import connect_coordinator
    from assent.cli.member.screens import members_text
    from cluster.joining.admission.invitation import CoordinatorAddress

    datadir = call.locate(may_be_pending=True)
    connect_coordinator(datadir, CoordinatorAddress.read(address), call.unlock)
    shown = known_members(datadir)
    call.output.give(shown, members_text(shown))
