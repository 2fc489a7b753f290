"""`assent member add`. The dialogues are imported late, so that the other member commands start fast."""

from __future__ import annotations

import click

from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.member.newcomer_options import NewcomerOptions, newcomer_options, refuse_given

__all__ = ["add"]


@click.command()
@common
@passphrase_options
@click.option(
    "--as",
    "added_as",
    required=True,
    type=click.Choice(["person", "treasurer", "client", "viewer", "receiver", "coordinator", "node"]),
    metavar="KIND",
    help=(
        "A person (who approves), treasurer (a person with that role), client, viewer, receiver (a web server that "
        "can only take Lightning payments), coordinator or node."
    ),
)
@click.option(
    "--role", "roles", multiple=True, metavar="ROLE", help="A person's role in the policies. Repeatable."
)
@click.option(
    "--person", default="", metavar="NAME", help="The person who uses a client, and cannot approve for it."
)
@click.option(
    "--wallet", default="", metavar="NAME", help="A receiver's channel wallet (default: the only one)."
)
@newcomer_options
@click.argument("name")
@click.argument("more_names", metavar="[NAME]...", nargs=-1)
def add(
    call: Call,
    *,
    name: str,
    more_names: tuple[str, ...],
    added_as: str,
    roles: tuple[str, ...],
    person: str,
    wallet: str,
    options: NewcomerOptions,
) -> None:
    """Invite a person, client, viewer, receiver, coordinator or nodes, and propose to add them.

    The newcomer runs `assent join` with the invitation, and each of you types the other's confirmation code. The other
    owners then run `assent member approve`.

    Several nodes can join in one change, with an invitation each, and all nodes then get new shares of the same key.
    Old seed phrases and an old backup give the old shares for ever, so a higher threshold does not bind them.

    \b
    Examples:
      assent member add cara --as treasurer
      assent member add till --as viewer
      assent member add web --as receiver
      assent member add office shop --as node --threshold 3
      assent member add relay --as coordinator --listen 192.168.1.30:7711
    """
    if added_as != "receiver":
        refuse_given({"--wallet": wallet}, "is only for a receiver")
    if added_as == "node":
        refuse_given({"--role": roles, "--person": person}, "is not for a node, whose role is its name")
        _add_nodes(call, (name, *more_names), options)
    else:
        options.check_not_for_nodes()
        refuse_given({"a second name": more_names}, "is only for nodes")
        if added_as == "receiver":
            given = {"--role": roles, "--person": person, "--listen": options.listen}
            refuse_given(given, "is not for a receiver")
            _add_receiver(call, name, wallet, options)
        else:
            _add_member(call, name, added_as, roles, person, options)


def _add_nodes(call: Call, names: tuple[str, ...], options: NewcomerOptions) -> None:
    from assent._device.members.node_vacancies import node_addition
    from assent.cli.member.new_nodes import invite_nodes, node_options

    for_nodes = node_options(call, options)
    invite_nodes(call, lambda voter: node_addition(voter, names, for_nodes), options)


def _add_receiver(call: Call, name: str, wallet: str, options: NewcomerOptions) -> None:
    from assent._device.members.receivers import receiver_addition
    from assent.cli.member.invitation import invite

    invite(call, lambda shown, roster_store: receiver_addition(name, wallet, roster_store), options)


def _add_member(
    call: Call, name: str, added_as: str, roles: tuple[str, ...], person: str, options: NewcomerOptions
) -> None:
    from assent._device.members.vacancies import addition
    from assent.cli.member.invitation import invite

    vacancy = addition(name, added_as, roles, person, options.listen)
    invite(call, lambda shown, roster_store: vacancy, options)
