"""`assent unlock` and `assent lock`: pay from this terminal without the passphrase, for a limited time."""

from __future__ import annotations

import click

from assent._client.parsing.values import duration_s
from assent._device.keys.unlocking import lock_terminals, unlock_terminal
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import owner_signer
from assent.node import Node

__all__ = ["lock", "unlock"]


@click.command()
@common
@passphrase_options
@click.option(
    "--for",
    "duration",
    default="15m",
    show_default=True,
    help="How long to stay unlocked, such as 90s or 30m; at most 1h.",
)
def unlock(call: Call, *, duration: str) -> None:
    """Let this terminal request payments without the passphrase, for a limited time.

    The policies still check every payment. To require the passphrase again sooner, run `assent lock` or restart
    the node.

    Approving a payment still needs the passphrase, unless the policy rule that covers the payment has
    `unlocked: true`. Approving a new wallet or a looser policy always needs it.

    \b
    Examples:
      assent unlock
      assent unlock --for 1h
    """
    node = Node(call.locate())
    terminal = unlock_terminal(node, duration_s(duration, "--for"), lambda: owner_signer(call, node))
    allowed = "ask for payments" if terminal.can_pay else "approve payments, where the policy allows that,"
    call.output.give({"unlocked_s": terminal.duration_s}, f"this terminal may {allowed} for {duration}")


@click.command()
@common
def lock(call: Call) -> None:
    """Require the passphrase again on every unlocked terminal of this device.

    \b
    Examples:
      assent lock
    """
    lock_terminals(Node(call.locate()))
    call.output.give({"locked": True}, "locked")
