"""`assent offline members`, `suspend` and `acknowledge`: commands for an air-gapped signer, without a bundle."""

from __future__ import annotations

import click
from msgspec.structs import replace

from assent._device.airgap.members import acknowledge_epoch, answer_changes, suspend_members
from assent._device.airgap.signer import open_signer
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.member.acknowledge import confirm_acknowledgement
from assent.cli.member.options import yes_option
from assent.cli.member.screens import members_text
from assent.cli.offline.prompts import OwnerPrompts


@click.command(short_help="List the members, and answer open changes (air-gapped signer).")
@common
@passphrase_options
def members(call: Call) -> None:
    """List the members that this air-gapped signer knows, and answer the open changes.

    A bundle brings changes by itself. Use this command if no coordinator is left to make one: run `assent member
    import FILE` before it, and `assent member export FILE` after it.
    """
    output = call.output
    with open_signer(call.locate(may_be_pending=True), call.unlock, output.report) as signer:
        shown = answer_changes(signer, OwnerPrompts(output, signer), output.report)
    output.give(shown, members_text(replace(shown, changes=(), resharings=())))  # both were described above
    if shown.changes or shown.unacknowledged or shown.resharings:
        output.talk("To pass your answers on, run: assent member export FILE")


@click.command(short_help="Stop obeying a member at once (air-gapped signer).")
@common
@passphrase_options
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
def suspend(call: Call, *, names: tuple[str, ...]) -> None:
    """Suspend members at this air-gapped signer: it no longer signs with them, or for them.

    A node is suspended with the client and coordinator on its device, and a person with their clients.
    Ending a suspension takes as long as loosening the policy (`assent member resume` on an online node).

    \b
    Example:
      assent offline suspend home
    """
    with open_signer(call.locate(may_be_pending=True), call.unlock, call.output.report) as signer:
        shown = suspend_members(
            signer, names, lambda others: call.output.talk(f"this also suspends {' and '.join(others)}")
        )
    call.output.give(shown, f"suspended at {shown.me}: {', '.join(shown.suspended or ())}")


@click.command(short_help="Acknowledge the members despite a rival (air-gapped signer).")
@common
@passphrase_options
@yes_option
def acknowledge(call: Call, *, yes: bool) -> None:
    """Acknowledge the current epoch at an air-gapped signer that has acknowledged a rival.

    First check that `assent member list` shows the same epoch id on every node.
    """
    with open_signer(call.locate(may_be_pending=True), call.unlock, call.output.report) as signer:
        shown = acknowledge_epoch(signer, lambda before: confirm_acknowledgement(call, before, yes=yes))
    call.output.talk("The next answer to a bundle passes this on, and so does: assent member export FILE")
    call.output.give(shown, members_text(replace(shown, changes=())))
