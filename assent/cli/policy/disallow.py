"""`assent policy disallow`: remove a payee from the policies of all nodes."""

from __future__ import annotations

import click

from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import confirm, owner_signer
from assent.events import Level
from assent.node import Node
from cluster.admin.control.payee_requests import PayeeFound
from cluster.admin.control.pending import RemovalProposed
from cluster.errors import one_line
from cluster.io.presence import exists
from cluster.process.settings.config import read_config

__all__ = ["policy_disallow"]


@click.command("disallow", short_help="Remove a payee from every node's policy.")
@common
@passphrase_options
@click.option(
    "--wallet",
    default="",
    help="Remove it only from this wallet's lists (default: from all). Wallets that do not list it ask too.",
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")
@click.argument("payee")
def policy_disallow(call: Call, *, payee: str, wallet: str, yes: bool) -> None:
    """Remove a payee from the policies of all nodes, without a cooldown.

    PAYEE is the name under which it was added, or its address, offer, node:KEY, descriptor or wallet:NAME.

    Run the command once, on an approver's device or a node. Each node at which you may cancel changes removes the
    payee at once from the list of `change.payees`, and ends proposals that would add it. Any other node asks its owner.
    A node that is off gets the removal when it returns.

    The payee loses its name. Until it is listed again, no tier or grant pays it unasked, also in other wallets that do
    not list it themselves. Approvers can still pay its address.

    The command names the nodes that have not confirmed. It exits with 5 if they can sign without the others.

    \b
    Examples:
      assent policy disallow acme
    """
    from assent._device.policies.propose_payee import check_removal

    datadir = call.locate()
    is_approver = exists(datadir.config_file) and read_config(datadir).role == "person"
    removal = (_at_approver if is_approver else _at_node)(call, payee, wallet, skip_prompt=yes)
    call.output.talk("\n".join(map(one_line, removal.standing)))
    call.output.give(removal, _outcome(call, removal) if removal.is_enough else removal.id)
    check_removal(removal)


def _outcome(call: Call, removal: RemovalProposed) -> str:
    notes, heard = list[str](), [node for node in removal.nodes if node.state == "in-force"]
    if all(node.why == "unchanged" for node in heard):
        notes.append(
            "no node that answered listed it, but payments to it now need approval; "
            "check the address if you meant a listed payee"
        )
    if removal.unconfirmed:
        notes.append(
            f"not confirmed by {', '.join(removal.unconfirmed)}, which cannot sign without the others"
        )
    line = "; ".join([f"disallowed: {removal.name or ', '.join(removal.addresses)}", *notes])
    return call.output.styled(line, Level.WARNING if notes else Level.APPROVAL)


def _at_approver(call: Call, typed: str, wallet: str, *, skip_prompt: bool) -> RemovalProposed:
    from assent._client.approver.payees import find_removable, remove_payee
    from assent.cli.people import as_person

    with as_person(call) as connection:
        payee = find_removable(connection, typed, wallet=wallet)
        _confirm(call, payee, skip_prompt=skip_prompt)
        return remove_payee(connection, payee, wallet=wallet)


def _at_node(call: Call, typed: str, wallet: str, *, skip_prompt: bool) -> RemovalProposed:
    from assent._device.policies.endings import warn_of_ends, with_ended
    from assent._device.policies.propose_payee import with_receipts

    node = Node(call.locate())
    node.require_running()
    payee = node.find_payee(typed, wallet=wallet)
    warn_of_ends(payee.ends, call.output.report)
    _confirm(call, payee, skip_prompt=skip_prompt)
    removal = with_receipts(node, node.remove_payee(payee, owner_signer(call, node), wallet=wallet))
    return with_ended(node, removal, payee.ends)


def _confirm(call: Call, payee: PayeeFound, *, skip_prompt: bool) -> None:
    call.output.talk(f"{payee.name or 'the payee'}: {', '.join(payee.addresses)}")
    question = (
        "Remove it from every node, so that payments to it need approval? "
        "Adding it again takes the consents and the cooldown."
    )
    confirm(call, question, "not removed", skip=skip_prompt)
