"""`assent policy allow`: propose a payee to all nodes, or add one to this node's policy."""

from __future__ import annotations

import click

from assent._client.parsing.values import duration_s
from assent._device.policies.allow_payee import allow_payee, parse_payee, plan_allow, with_wallet_id
from assent._device.policies.policies import change_waits
from assent._device.policies.propose_payee import check_payee_name, shares_its_policy, takes_proposals
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import confirm, owner_signer
from assent.cli.policy.options import policy_wallet_option
from assent.events import Level
from assent.node import Node
from cluster.io.presence import exists
from cluster.process.settings.config import read_config

__all__ = ["policy_allow"]


@click.command("allow", short_help="Add a payee to the policy.")
@common
@passphrase_options
@click.option(
    "--name",
    "note",
    default="",
    help="The payee's name: a comment in the profile, and after a proposal also its name for `assent pay`.",
)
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
@click.option("--here", is_flag=True, help="Change only this node's policy, even if it takes proposals.")
@click.option(
    "--timeout",
    default="10m",
    show_default=True,
    help="How long to wait for the other nodes' owners to consent.",
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")
@click.argument("payee", metavar="ADDRESS")
def policy_allow(
    call: Call, *, payee: str, note: str, list_name: str, wallet: str, here: bool, timeout: str, yes: bool
) -> None:
    """Add a payee to the nodes' policies.

    ADDRESS is a Bitcoin address, an offer, node:KEY for a Lightning node, the descriptor of the payee's wallet, or
    wallet:NAME for another wallet of this cluster.

    Run the command once, on a node or an approver's device. It proposes the payee to all nodes, and the others consent
    with `assent approve`, or by running the same command.

    That needs `change.payees` in the policy, which the ready ones have. Without it, run the command on each node that
    should sign payments to this payee. It may wait for the other nodes' owners to consent, and meanwhile gives your
    consent to any other node that adds the same payee and changes nothing else.

    A node that is off begins its cooldown when it returns, and one with a pending policy change waits for that. An
    air-gapped signer with a list approves the payee from a bundle after the cooldown. Propose a payee again if a new
    or restored node lacks it. A policy holds at most 8 descriptors, and those cannot be paid by name.

    \b
    Examples:
      assent policy allow ADDRESS --name landlord
      assent policy allow wallet:hot
    """
    datadir, timeout_s = call.locate(), duration_s(timeout, "--timeout")
    is_approver = exists(datadir.config_file) and read_config(datadir).role == "person"
    node = None if is_approver and not (here or list_name) else Node(datadir)
    if node is not None:
        node.require_running()
    typed = parse_payee(payee, datadir.network, list_name, note)
    if node is not None:
        typed = with_wallet_id(node, typed)
    if node is None or not (here or _is_local(node, wallet, list_name)):
        from assent.cli.policy.propose_payee import propose_to_all

        check_payee_name(note)
        propose_to_all(call, typed, wallet, node, skip_prompt=yes)
        return
    plan = plan_allow(node, typed, wallet, call.output.report)
    if not here and not wallet:
        from assent._device.policies.upgrade import report_upgrade

        report_upgrade(node, call.output.report)  # an outdated ready policy may take no proposals
    call.output.talk("\n".join(plan.payee.shown))
    confirm(call, "Allow it?", "not allowed", skip=yes)
    result = allow_payee(node, plan, owner_signer(call, node), timeout_s, call.output.report)
    if result.change is not None:
        call.output.give(result, result.change.id)
        raise change_waits(result.change)
    call.output.give(result, call.output.styled(f"allowed: {result.payee}", Level.APPROVAL))


def _is_local(node: Node, wallet: str, list_name: str) -> bool:
    """Return True if no proposal to all nodes could add the payee to this wallet's policy."""
    return not takes_proposals(node, wallet, list_name) or shares_its_policy(node, wallet)
