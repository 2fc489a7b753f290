"""`assent member acknowledge`: free a node that has acknowledged a change of members which then lost."""

from __future__ import annotations

import click

from assent._device.members.suspending import running_node
from assent._device.members.voters import signer_of
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import confirm, unlock_node
from assent.cli.member.options import yes_option
from assent.cli.member.screens import members_text
from assent.events import Level
from cluster.admin.control.member_replies import MembersShown
from cluster.errors import StateError

__all__ = ["acknowledge", "confirm_acknowledgement"]


@click.command()
@common
@passphrase_options
@yes_option
def acknowledge(call: Call, *, yes: bool) -> None:
    """Acknowledge the current epoch at a node that has acknowledged a rival. This always needs the passphrase.

    Two changes that are made at the same time can cause that. Payments and further changes go on meanwhile, but no
    epoch becomes final. First check that `assent member list` shows the same epoch id on every node, including any
    that either change adds. If a node may be stolen, remove it first, since its thief could make the rival final.

    \b
    Examples:
      assent member acknowledge
    """
    node = running_node(call.locate())
    shown = node.members()
    confirm_acknowledgement(call, shown, yes=yes)
    signer = signer_of(unlock_node(call, node.datadir), node.datadir)
    shown = node.acknowledge_epoch(shown.epoch_id, signer)
    call.output.give(shown, members_text(shown))


def confirm_acknowledgement(call: Call, shown: MembersShown, *, yes: bool) -> None:
    """Show the risk and have it confirmed. Raise StateError if this node is not bound to a rival."""
    if shown.me not in shown.bound_to_rival:
        raise StateError(
            f"{shown.me} is not bound to a rival of version {shown.epoch}; see `assent member list`",
            code="command-not-applicable",
        )
    call.output.talk(
        f"{shown.me} has acknowledged a rival of version {shown.epoch}. If both become final, the cluster is split for "
        f"good. Go on only if no node is stolen, and every node shows the id {shown.epoch_id[:16]} in "
        "`assent member list`, including any that either change adds.",
        Level.WARNING,
    )
    confirm(call, f"Acknowledge version {shown.epoch} of the members?", "not acknowledged", skip=yes)
