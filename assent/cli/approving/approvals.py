"""`assent pending`, `approve` and `refuse`, the inbox of every kind of device; and `assent clock`."""

from __future__ import annotations

import time
from pathlib import Path

import click

from assent.cli.common.call import Call, common, passphrase_options, person_rescue
from assent.cli.common.owner import confirm, has_person, owner_signer
from assent.cli.inbox.devices import answer, show
from assent.cli.inbox.member_options import MemberOptions, member_options
from assent.cli.inbox.reply import Reply
from assent.cli.member.options import fingerprint_option, yes_option
from assent.cli.policy.shown import payee_file_option
from assent.events import Level
from assent.node import Node
from cluster.errors import UsageError

__all__ = ["approve", "clock", "pending", "refuse"]

_out_option = click.option(
    "--out",
    type=click.Path(path_type=Path),
    metavar="FOLDER",
    help="On an air-gapped signer: the folder in which to write the answer (default: the current folder).",
)


@click.command()
@common
@passphrase_options
@person_rescue
def pending(call: Call, *, gatherer: str) -> None:
    """List the payments, proofs, payees, wallets, and changes of policy or members that wait for your answer.

    Each entry says how to answer, and by when. Below them comes what waits for others, which you may still refuse.
    An approver's device and an air-gapped signer need the passphrase. A client or viewer has no vote, and says who has.

    \b
    Examples:
      assent pending
      assent pending --json
    """
    show(call, gatherer)


@click.command()
@common
@passphrase_options
@yes_option
@click.option(
    "--number",
    default="",
    help=(
        "Number shown on the device that requested the payment. Some policies require it, as proof that "
        "you can see that device."
    ),
)
@click.option(
    "--message",
    metavar="TEXT",
    help="Approve only a proof with exactly this text (for scripts).",
)
@payee_file_option
@fingerprint_option
@click.option(
    "--accept-unreviewed",
    is_flag=True,
    help=(
        "Acknowledge that nobody outside the project has reviewed the protocol of channels, or that for changing "
        "nodes (for scripts). Only mainnet asks for that, and no other option implies it."
    ),
)
@member_options
@person_rescue
@_out_option
@click.argument("subject", metavar="[ID]", required=False)
def approve(
    call: Call,
    *,
    subject: str | None,
    yes: bool,
    number: str,
    message: str | None,
    payee_files: tuple[Path, ...],
    words: str,
    accept_unreviewed: bool,
    gatherer: str,
    out: Path | None,
    setup: bool,
    **member: str,
) -> None:
    """Approve a payment, proof, payee or wallet, or a change of policy or members.

    ID is at least the first 8 hex digits of an id from `assent pending`. For a payment it may also be its txid, its
    payment id or its key. Only the first device knows the last two, so elsewhere they need your confirmation.
    Without ID, the command shows the only thing that waits for you, and asks; a script must give the ID.

    A proof (`assent prove`) always takes the passphrase, and without a confirmation its text in --message. If
    several have the same text, as for reserves, you can approve them together.

    For a channel wallet, --setup asks what this member still needs, waits for the other owners, and verifies a
    backup. A script gives the answers as options instead.

    \b
    Examples:
      assent approve
      assent approve 3f9a1c07
      assent approve 3f9a1c07 --number 42
    """
    if not subject and (yes or not has_person(call)):
        raise UsageError(
            "without a confirmation at a terminal, give the ID from `assent pending`", code="invalid-id"
        )
    answer(
        call,
        Reply(
            subject or "",
            True,
            yes,
            number,
            words,
            accept_unreviewed,
            payee_files,
            gatherer,
            out,
            MemberOptions(setup, **member),
            message,
        ),
    )


@click.command()
@common
@passphrase_options
@person_rescue
@_out_option
@click.argument("subject", metavar="ID")
def refuse(call: Call, *, subject: str, out: Path | None, gatherer: str) -> None:
    """Reject a payment, a payee, a wallet, or a change of policy or members.

    ID is as for `assent approve`. Refusing this device's own proposal withdraws it. A running node needs no
    passphrase to refuse. If all devices are yours, the wallet service also withdraws a refused payment, unless it is
    a sweep, a wallet move or a rescue. Without the service, that takes the passphrase.

    After an approver's rejection, other payments to the same payees need that approver for 7 days. If the approver is
    unavailable, each node's owner can end that with `assent member suspend NAME`.

    \b
    Examples:
      assent refuse 3f9a1c07
    """
    answer(call, Reply(subject, False, out=out, gatherer=gatherer))


@click.group()
def clock() -> None:
    """Tell the node that its clock is correct.

    A node may distrust its clock after a restart or a time jump. Its spending budgets do not refill until you
    confirm the time.
    """


@clock.command("confirm")
@common
@passphrase_options
@click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")
def clock_confirm(call: Call, *, yes: bool) -> None:
    """Confirm that this machine's clock is correct.

    A node may distrust its clock after a restart or a time jump, because a clock set forward would refill its
    spending budgets early. The budgets refill again once you confirm the time.
    """
    node, local_time = Node(call.locate()), time.strftime("%Y-%m-%d %H:%M:%S %Z")
    call.output.talk(f"this machine's clock shows {local_time}")
    if disagreement := node.status().clocks_say:
        call.output.talk(f"but {disagreement}", Level.WARNING)
    confirm(call, "Is that the correct time?", "not confirmed", skip=yes)
    call.output.give(node.confirm_clock(owner_signer(call, node)), f"confirmed: {local_time}")
