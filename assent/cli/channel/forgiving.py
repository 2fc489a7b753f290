"""`assent channel forgive`: a member's owner frees what loop outs owe."""

from __future__ import annotations

import click

from assent.cli.call import Call, common, passphrase_options
from assent.cli.channel.options import LIMITS, wallet_option
from assent.cli.money.options import yes_option
from assent.cli.owner import confirm, owner_signer
from assent.node import Node
from cluster.errors import StateError, UsageError
from policy.profile.wording import sats

__all__ = ["forgive"]


@click.command(epilog=LIMITS)
@common
@passphrase_options
@wallet_option
@yes_option
def forgive(call: Call, *, wallet: str, yes: bool) -> None:
    """Let this node lend for loop outs again, without proof that the coins came back.

    Run it on a member that is new or was restored, or that missed a proof. First compare `assent status` on the other
    members with `assent channel loop-outs`. A debt that you cannot explain means that a client's key is stolen, and
    the thief could take `channels.loop_out.open` again.

    \b
    Examples:
      assent channel forgive
    """
    node = Node(call.locate())
    node.require_running()
    known = {it.wallet: it.loop_outs for it in node.status().channels or () if wallet in {"", it.wallet}}
    owing = {
        name: debts for name, debts in known.items() if debts and (debts.owed_sats or debts.is_incomplete)
    }
    if not owing:
        text = f"loop outs {'of that wallet ' * bool(wallet)}owe this node nothing; see `assent status`"
        raise StateError(text, code="command-not-applicable")
    if len(owing) > 1:
        raise UsageError(f"choose one of {', '.join(owing)} with --wallet", code="ambiguous-wallet")
    [(name, debts)] = owing.items()
    unknown = ", and all that this node cannot know of" * debts.is_incomplete
    call.output.talk(
        f"forgive the {sats(debts.owed_sats)} that loop outs owe wallet {name}{unknown}\n"
        "  if a client's key is stolen, remove that client first, or the thief can take `loop_out.open` again"
    )
    confirm(call, "Go ahead?", "nothing was forgiven", skip=yes)
    forgiven = node.forgive_debts(name, debts.owed_sats, owner_signer(call, node))
    call.output.give(forgiven, "forgiven at this node; each member keeps its own count")
