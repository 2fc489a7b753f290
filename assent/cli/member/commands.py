"""The command group `assent member`."""

from __future__ import annotations

from pathlib import Path

import click

from assent._client.members.finished_steps import without_finished_steps
from assent._client.members.roster_stores import catch_up, known_members, known_roster_store
from assent._device.members.devices import node_named
from assent._device.members.files import export_members, import_members
from assent._device.members.node_changes import Cluster, exit_of, removal_of
from assent._device.members.reviewing import companions, own_fingerprint, successors
from assent._device.members.suspending import running_node, suspend_members
from assent._device.members.voters import signer_of
from assent._device.renewal.retiring import is_renewing
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import as_client
from assent.cli.common.output import words_table
from assent.cli.common.owner import unlock_node
from assent.cli.member.acknowledge import acknowledge
from assent.cli.member.add import add
from assent.cli.member.answering import approve_change, change_prefix, refuse_change
from assent.cli.member.old_words import forget_old_words
from assent.cli.member.options import (
    fingerprint_option,
    spare_option,
    threshold_option,
    unreviewed_option,
    yes_option,
)
from assent.cli.member.repeats import confirm_if_repeated
from assent.cli.member.replace import replace
from assent.cli.member.screens import (
    members_text,
    warn_of_other_releases,
)
from assent.cli.member.theft import answer_theft
from assent.cli.member.voting import as_voter, propose
from assent.events import Level
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.members.member_checks import member_named, resumption
from cluster.errors import AuthenticationError, PeerError, one_line
from cluster.process.settings.config import read_config

__all__ = ["member"]

_names = click.argument("names", metavar="NAME...", nargs=-1, required=True)
_change_id = click.argument("typed_id", metavar="[ID]", default="")
_file = click.argument("file", type=click.Path(path_type=Path))


# `assent member connect`: reach a new coordinator when no other is left.


@click.command()
@common
@passphrase_options
@click.argument("address")
def connect(call: Call, *, address: str) -> None:
    """Get the changes of members from a new coordinator, when no other coordinator is left.

    ADDRESS is on the new coordinator's screen, and `assent member list` on a node shows it once the owners have
    approved that coordinator. Until then, this device uses it for nothing else.

    \b
    Examples:
      assent member connect 192.168.1.30:7711/mfqwcylb-mfqwcylb-...
    """
    from assent._client.members.roster_stores import known_members
    from assent._device.members.connecting import connect_coordinator
    from assent.cli.member.screens import members_text
    from cluster.features.pairing.protocol.admission.invitation import CoordinatorAddress

    datadir = call.locate(may_be_pending=True)
    connect_coordinator(datadir, CoordinatorAddress.read(address), call.unlock)
    shown = known_members(datadir)
    call.output.give(shown, members_text(shown))


@click.group()
def member() -> None:
    """Show and change the nodes, people, clients, viewers and coordinators, or suspend one."""


member.add_command(add)
member.add_command(replace)
member.add_command(connect)
member.add_command(acknowledge)
member.add_command(forget_old_words)


@member.command("list")
@common
@passphrase_options
@click.option("--no-sync", is_flag=True, help="Show what this device knows, without asking a coordinator.")
def list_members(call: Call, *, no_sync: bool) -> None:
    """List the members, and the open changes with what they wait for.

    An approver or a client without a node first asks a coordinator, which needs the passphrase.

    \b
    Examples:
      assent member list
    """
    datadir = call.locate()
    shown, role = known_members(datadir), read_config(datadir).role
    if role in {"person", "client", "viewer"} and not no_sync and not shown.removed:
        try:
            shown = _fetched(call, role)
        except (PeerError, AuthenticationError) as error:
            if error.code == "device-removed":
                shown = known_members(datadir)
            elif isinstance(error, PeerError) or error.code == "unknown-device":
                call.output.talk(f"warning: this list may be outdated: {error}", Level.WARNING)
            else:
                raise
    shown = without_finished_steps(datadir, shown)
    call.output.give(shown, members_text(shown))
    if role == "node" and shown.epoch > 1:
        from assent._device.members.connecting import later_coordinators

        for name, address in later_coordinators(datadir).items():
            call.output.talk(f"a device that does not know {name} yet runs `assent member connect {address}`")
    warn_of_other_releases(call.output, shown)
    if shown.changes and (words := own_fingerprint(known_roster_store(datadir))):
        call.output.talk(
            f"\nWhoever approves the change that adds this device needs these words:\n\n{words_table(words)}"
        )
    if is_renewing(datadir):
        from assent.cli.member.new_words import renewal_note

        call.output.talk(renewal_note(datadir), Level.WARNING)


def _fetched(call: Call, role: str) -> MembersShown:
    if role == "person":
        with as_voter(call) as voter:
            return voter.shown()
    with as_client(call, reads=True) as client:
        return catch_up(client)


@member.command()
@common
@passphrase_options
@click.option("--lost", is_flag=True, help="The node is gone for good, so the change does not wait for it.")
@click.option(
    "--stolen", is_flag=True, help="Somebody else may have the node. Also freezes its wallets at once."
)
@threshold_option
@spare_option
@unreviewed_option
@yes_option
@_names
def remove(
    call: Call,
    *,
    names: tuple[str, ...],
    lost: bool,
    stolen: bool,
    threshold: int,
    spares: tuple[str, ...],
    accept_unreviewed: bool,
    yes: bool,
) -> None:
    """Propose to remove nodes, people, clients, viewers or coordinators. A person's clients are removed too.

    On a node, this also suspends them there at once. The other owners then run `assent member approve`.

    The nodes that stay get new shares of the same key. A node that still works takes part until that is done; a lost
    or stolen one is removed with the client and coordinator on its device. Old seed phrases and an old backup give
    the old shares for ever, so after a theft the coins must still move (`assent wallet move`).

    \b
    Examples:
      assent member remove laptop-client
      assent member remove ben --spare drawer
      assent member remove shop --lost --threshold 2
    """
    way = exit_of(lost=lost, stolen=stolen)
    with as_voter(call) as voter:
        confirm_if_repeated(call, voter.roster_store(), names, "remove", yes=yes)
        if stolen:
            answer_theft(call, voter, names)
        cluster = Cluster.at(voter)
        edits = removal_of(cluster, names, way, threshold, spares)
        nodes = (node.identity for name in names if (node := node_named(cluster.roster_store, name)))
        if left := [
            m.name for key in nodes for m in cluster.companions(key) if m.identity not in edits.removed
        ]:
            call.output.talk(f"note: this leaves {' and '.join(left)}, which you have not named")
        propose(call, voter, edits, yes=yes, accept_unreviewed=accept_unreviewed)
    if left:
        call.output.talk(
            f"this change leaves {' and '.join(left)} in the cluster; to remove the rest of the device, run "
            f"`assent member remove {' '.join(left)}` once it is done",
            Level.WARNING,
        )


@member.command()
@common
@passphrase_options
@spare_option
@yes_option
@_names
def resume(call: Call, *, names: tuple[str, ...], spares: tuple[str, ...], yes: bool) -> None:
    """Propose to end a suspension. It takes as long as loosening a policy.

    It includes the client and coordinator on a node's device, and a person's clients.
    The suspension ends at each node whose owner has approved, after that node's delay.

    \b
    Examples:
      assent member resume phone
    """
    with as_voter(call) as voter:
        propose(call, voter, resumption(voter.shown(), names, spares), yes=yes)
    call.output.talk(
        "at each other node, the suspension stays unless its owner runs `assent member approve` "
        "(on a phone, use Members)"
    )


@member.command()
@common
@passphrase_options
@fingerprint_option
@unreviewed_option
@yes_option
@_change_id
def approve(call: Call, *, typed_id: str, words: str, accept_unreviewed: bool, yes: bool) -> None:
    """Approve a change of members. This always needs the passphrase.

    ID comes from `assent member list`. At a terminal it may be left out if only one change waits for this device.
    On a node, approving a removal suspends the removed members there at once, except a node that still works.

    Approving a change of nodes is like approving a payment of everything: this node then deals its share to the new
    holders. Old seed phrases and an old backup give the old shares for ever.

    \b
    Examples:
      assent member approve
      assent member approve 3f9a1c07
    """
    prefix = change_prefix(call, typed_id, approves=True, yes=yes)
    with as_voter(call) as voter:
        approve_change(call, voter, prefix, words=words, accept_unreviewed=accept_unreviewed, yes=yes)


@member.command()
@common
@passphrase_options
@_change_id
def refuse(call: Call, *, typed_id: str) -> None:
    """Refuse a change of members, or withdraw this device's own.

    A refusal is no veto: it lengthens the delay, and every owner is told. Only an approver needs the passphrase.

    \b
    Examples:
      assent member refuse 3f9a1c07
    """
    prefix = change_prefix(call, typed_id, approves=False)
    with as_voter(call) as voter:
        refuse_change(call, voter, prefix)


@member.command()
@common
@passphrase_options
@click.option(
    "--whole-device", is_flag=True, expose_value=False, help="Changes nothing; this is always done."
)
@_names
def suspend(call: Call, *, names: tuple[str, ...]) -> None:
    """Stop this node from obeying a member, at once. This needs the passphrase; `assent freeze` does not.

    A node is suspended with the client and coordinator on its device, and a person with their clients.
    This works at this node only, so run it on every node. Undoing it takes `assent member resume` and its delay.

    \b
    Examples:
      assent member suspend phone
      assent member suspend laptop-client
    """
    node = running_node(call.locate())
    before = node.members()
    chosen = [member_named(before, name).name for name in names]
    for name in successors(before, chosen):
        call.output.talk(
            f"warning: the earlier {name} has already been removed, so this suspends its SUCCESSOR",
            Level.WARNING,
        )
    others = () if before.me in chosen else companions(before, chosen)
    if others:
        call.output.talk(f"this also suspends {' and '.join(others)}")
    shown, warnings = suspend_members(
        node, chosen, lambda: signer_of(unlock_node(call, node.datadir), node.datadir)
    )
    chosen += others
    call.output.give(
        {"suspended": chosen, "warnings": warnings, "roster": shown},
        f"suspended at {shown.me}: {', '.join(chosen)}",
    )
    call.output.talk("the other nodes go on as before until their owners run this command too")
    for warning in warnings:
        call.output.talk(f"warning: {one_line(warning)}", Level.WARNING)
    warn_of_other_releases(call.output, shown)


@member.command()
@common
@_file
def export(call: Call, *, file: Path) -> None:
    """Write the changes of members to a file, for a device that no coordinator reaches.

    The file names the members, but holds no secret, and nobody can forge its content.

    \b
    Examples:
      assent member export members.json
    """
    epoch = export_members(call.locate(), file)
    call.output.give(
        {"file": str(file), "epoch": epoch},
        f"wrote version {epoch} of the members and the open changes to {file}",
    )


@member.command("import")
@common
@_file
def import_(call: Call, *, file: Path) -> None:
    """Verify and store the changes of members in a file from `assent member export`.

    \b
    Examples:
      assent member import members.json
    """
    shown = import_members(call.locate(may_be_pending=True), file)
    call.output.give(shown, members_text(shown))
