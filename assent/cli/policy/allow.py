"""`assent policy allow`: add a payee to the policy with one command on each node."""

from __future__ import annotations

import click

from assent._client.values import duration_s
from assent._device.policies.allow_payee import allow_payee, parse_payee, plan_allow
from assent._device.policies.policies import change_waits
from assent.cli.call import Call, common, passphrase_options
from assent.cli.owner import confirm, owner_signer
from assent.cli.policy.options import policy_wallet_option
from assent.events import Level
from assent.node import Node

__all__ = ["policy_allow"]


@click.command("allow", short_help="Add a payee to the policy.")
@common
@passphrase_options
@click.option("--name", "note", default="", help="The payee's name, written as a comment in the profile.")
@click.option(
    "--list",
    "list_name",
    default="",
    help=(
        "Name of the list in the policy that gets the new payee. Needed only if the policy has several "
        "payee lists."
    ),
)
@policy_wallet_option
@click.option(
    "--timeout",
    default="10m",
    show_default=True,
    help="How long to wait for the other nodes' owners to consent.",
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")
@click.argument("payee", metavar="ADDRESS")
def policy_allow(
    call: Call, *, payee: str, note: str, list_name: str, wallet: str, timeout: str, yes: bool
) -> None:
    """Add a payee to the active policy.

    ADDRESS is a Bitcoin address, node:KEY for a Lightning node, or the descriptor of the payee's wallet. Run
    the command on each node that should sign payments to this payee.

    Adding a payee loosens the policy, so the command may wait for the other nodes' owners to consent.
    Meanwhile, it gives your consent to any other node that adds the same payee and changes nothing else.

    \b
    Examples:
      assent policy allow ADDRESS --name landlord
    """
    node, timeout_s = Node(call.locate()), duration_s(timeout, "--timeout")
    node.require_running()
    plan = plan_allow(
        node, parse_payee(payee, node.datadir.network, list_name, note), wallet, call.output.report
    )
    call.output.talk(f"{plan.payee.note or 'the payee'}: {plan.payee.text}")
    call.output.talk("Verify it with the payee over a different channel than the one it arrived by.")
    confirm(call, "Allow it?", "not allowed", skip=yes)
    result = allow_payee(node, plan, owner_signer(call, node), timeout_s, call.output.report)
    if result.change is not None:
        call.output.give(result, result.change.id)
        raise change_waits(result.change)
    call.output.give(result, call.output.styled(f"allowed: {result.payee}", Level.APPROVAL))
