"""`assent member add`, `replace` and `connect`: bring a newcomer into the cluster."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

import click

from assent.cli.call import Call, common, passphrase_options
from assent.cli.member.options import spare_option, threshold_option, unreviewed_option
from cluster.errors import UsageError

if TYPE_CHECKING:
    from assent._device.members.node_vacancies import NodeOptions, Offer
    from assent._device.members.voters import Voter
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
        click.option(
            "--air-gapped",
            is_flag=True,
            help="The new node is an air-gapped signer, and joins by files or QR codes.",
        ),
        click.option(
            "--policy",
            type=click.Path(path_type=Path),
            metavar="FILE",
            help="A new node's policy (default: its predecessor's, or else like this node's).",
        ),
        threshold_option,
        unreviewed_option,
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
    help="A person (who approves), treasurer (a person with that role), client, viewer, coordinator or node.",
)
@click.option(
    "--role", "roles", multiple=True, metavar="ROLE", help="A person's role in the policies. Repeatable."
)
@click.option(
    "--person", default="", metavar="NAME", help="The person who uses a client, and cannot approve for it."
)
@_newcomer_options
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
    listen: str,
    phone: bool,
    phone_link: str,
    air_gapped: bool,
    policy: Path | None,
    threshold: int,
    accept_unreviewed: bool,
    spares: tuple[str, ...],
) -> None:
    """Invite a person, client, viewer, coordinator or nodes, and propose to add them.

    The newcomer runs `assent join` with the invitation, and each of you types the other's confirmation code. The other
    owners then run `assent member approve`.

    Several nodes can join in one change, with an invitation each, and all nodes then get new shares of the same key.
    Old seed phrases and an old backup give the old shares for ever, so a higher threshold does not bind them.

    \b
    Examples:
      assent member add cara --as treasurer
      assent member add till --as viewer
      assent member add office shop --as node --threshold 3
      assent member add relay --as coordinator --listen 192.168.1.30:7711
    """
    from assent._device.members.node_vacancies import node_addition
    from assent._device.members.vacancies import addition
    from assent.cli.member.invitation import invite
    from assent.cli.member.new_nodes import InviteOptions, invite_nodes

    names, link = (name, *more_names), phone_link or ("" if phone else None)
    if added_as == "node":
        _refuse({"--role": roles, "--person": person}, "is not for a node, whose role is its name")
        options = _node_options(call, threshold, policy, listen, link, air_gapped=air_gapped)
        how = InviteOptions(spares, listen, link, accept_unreviewed, is_air_gapped=air_gapped)
        invite_nodes(call, lambda voter: node_addition(voter, names, options), how)
        return
    _refuse(
        {
            "--threshold": threshold,
            "--policy": policy,
            "--air-gapped": air_gapped,
            "a second name": names[1:],
        },
        "is only for nodes",
    )
    vacancy = addition(names[0], added_as, roles, person, listen)
    invite(call, lambda shown: vacancy, spares, listen=listen, phone_link=link)


def _refuse(options: Mapping[str, object], why: str) -> None:
    for option, value in options.items():
        if value:
            raise UsageError(f"{option} {why}", code="conflicting-options")


def _node_options(
    call: Call, t: int, policy: Path | None, listen: str, phone_link: str | None, *, air_gapped: bool
) -> NodeOptions:
    from assent._device.members.node_vacancies import NodeOptions
    from assent._device.profile_files import read_profile_files

    if air_gapped:
        _refuse({"--listen": listen, "--phone": phone_link is not None}, "does not go with --air-gapped")
    texts = None if policy is None else read_profile_files(policy, None, call.locate().network)
    return NodeOptions(
        t, texts, listen, has_client=phone_link is None and not air_gapped, is_air_gapped=air_gapped
    )


@click.command()
@common
@passphrase_options
@click.option(
    "--with", "successor", default="", metavar="NEW", help="The successor's name (default: the same)."
)
@click.option(
    "--lost", is_flag=True, help="The old device is gone for good, so a node's change does not wait for it."
)
@click.option(
    "--stolen",
    is_flag=True,
    help="Like --lost. Also freezes a node's wallets, and says how to stop the thief.",
)
@click.option("--new-words", is_flag=True, help="Make this node its own successor, with a new seed phrase.")
@click.option(
    "--kdf-memory", type=int, help="With --new-words: memory of the passphrase hash, in MiB (default: 256)."
)
@_newcomer_options
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
def replace(
    call: Call,
    *,
    names: tuple[str, ...],
    successor: str,
    lost: bool,
    stolen: bool,
    new_words: bool,
    kdf_memory: int | None,
    listen: str,
    phone: bool,
    phone_link: str,
    air_gapped: bool,
    policy: Path | None,
    threshold: int,
    accept_unreviewed: bool,
    spares: tuple[str, ...],
) -> None:
    """Invite the successor of a node, person, client, viewer or coordinator, and propose the exchange.

    The successor keeps the roles. A person's clients are removed too, unless the name stays. Give two names to replace
    a coordinator and a client with one device; that works even if no coordinator is left. A node is replaced with the
    client and coordinator on its device, and all nodes get new shares of the same key.

    Old seed phrases and an old backup give the old shares for ever. Replacing a node repairs a loss; after a theft the
    coins must still move (`assent wallet move`).

    \b
    Examples:
      assent member replace phone --lost --phone
      assent member replace home --lost --listen 192.168.1.30:7711
      assent member replace spare --lost --air-gapped
      assent member replace home --new-words
      assent member replace ben --with cara
      assent member replace home-coordinator home-client --listen 192.168.1.30:7711
    """
    from assent._client.boards import known_board
    from assent._device.members.devices import node_named
    from assent._device.members.node_changes import exit_of
    from assent._device.members.node_vacancies import node_replacement, renewed_node
    from assent._device.members.vacancies import replacement
    from assent.cli.member.invitation import invite
    from assent.cli.member.new_nodes import InviteOptions, invite_nodes
    from assent.cli.member.theft import answer_theft
    from assent.events import Level
    from cluster.members.nodes import Exit

    datadir, link = call.locate(), phone_link or ("" if phone else None)
    board = known_board(datadir)
    if new_words or any(node_named(board, name) for name in names):
        way = exit_of(lost=lost, stolen=stolen)
        if new_words and air_gapped:  # the old data directory still deals, and a new one joins
            _refuse({"--lost": lost, "--stolen": stolen}, "does not go with --new-words --air-gapped")
            way = Exit.RENEWED
        renewed = renewed_node(datadir, board, names) if new_words and not air_gapped else None
        others = [name for name in names if renewed is None or name != renewed.name]
        if not others:
            alone = {"--lost": lost, "--stolen": stolen, "--policy": policy, "--phone": link is not None}
            _refuse(alone, "is for another node, and this one keeps its device and its policies")

        def offer_of(voter: Voter) -> Offer:
            if stolen:  # first, since nothing may hold up the freeze
                answer_theft(call, voter, others)
            options = _node_options(call, threshold, policy, listen, link, air_gapped=air_gapped)
            keeps = datadir.beside("client").seed_file.exists()
            return node_replacement(
                voter, others, way, options, successor=successor, renewed=renewed, keeps_client=keeps
            )

        invite_nodes(
            call, offer_of, InviteOptions(spares, listen, link, accept_unreviewed, kdf_memory, air_gapped)
        )
        return
    _refuse({"--threshold": threshold, "--policy": policy, "--air-gapped": air_gapped}, "is only for nodes")

    def vacancy_of(shown: MembersShown) -> Vacancy:
        vacancy = replacement(shown, names, successor, listen)
        if stolen:
            advice = f"run `assent member suspend {' '.join(names)}` on every node now"
            call.output.talk(f"warning: the thief can act until this change counts; {advice}", Level.WARNING)
        return vacancy

    invite(call, vacancy_of, spares, listen=listen, phone_link=link)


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
