"""`assent policy amounts`: list a policy's amounts, or propose other ones to all nodes."""

from __future__ import annotations

import click

from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import confirm, owner_signer
from assent.cli.entry_rows import lacking_at
from assent.cli.policy.past_stops import past_stops
from assent.events import Level
from assent.node import Node
from cluster.admin.control.limit_replies import AmountsShown
from cluster.errors import one_line

__all__ = ["policy_amounts"]


@click.command("amounts", short_help="Change amounts on every node.")
@common
@passphrase_options
@click.option(
    "--wallet", default="", help="The wallet whose policy has the amounts. Needed if there are several."
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")
@click.argument("pairs", metavar="[NAME=VALUE]...", nargs=-1)
def policy_amounts(call: Call, *, pairs: tuple[str, ...], wallet: str, yes: bool) -> None:
    """Propose other amounts or payment counts to all nodes. Without arguments, list them with their names.

    Run the command once, on a node. The others consent with `assent approve`, or on the phone.

    A node takes the proposal after its own consents and cooldown. Lower amounts of tiers that approve without asking
    need no cooldown. The node's owner must consent too, unless the policy has `change.amounts`. Where that owner
    consents, any tightening applies at once. For any other change, use `assent policy set`.

    Only one proposal for a tier can wait, so propose all its amounts together. A node whose amounts differ from yours
    asks its owner, and the changed policy loses its `tests:`. A lowering that has its consents never expires and
    cannot be cancelled. Any other proposal misses a node that is restored or is off for 30 days, so repeat it there.

    \b
    Examples:
      assent policy amounts
      assent policy amounts larger=0.5btc
      assent policy amounts usual=1btc usual.sum=5btc
    """
    from assent._device.policies.endings import warn_of_ends, with_ended
    from assent._device.policies.propose_payee import proposal_waits, with_receipts
    from cluster.io.settings.named_amounts import read_pairs
    from cluster.protocol.board.payee_words import amount_line

    node, output = Node(call.locate()), call.output
    node.require_running()
    amounts = node.amounts(read_pairs(pairs), wallet=wallet)
    if not pairs:
        output.give({"amounts": amounts.amounts}, _table(amounts))
        return
    output.talk("\n".join(map(amount_line, amounts.changes)))
    for warning in amounts.warnings:
        output.talk(output.styled(warning, Level.WARNING))
    warn_of_ends(amounts.ends, output.report)
    confirm(call, "Propose this to all nodes? That is also your consent.", "not proposed", skip=yes)
    signer = owner_signer(call, node)
    proposal = past_stops(
        call,
        lambda: with_receipts(node, node.propose_amounts(amounts, signer, wallet=wallet)),
        skip_prompt=yes,
    )
    proposal = with_ended(node, proposal, amounts.ends)
    output.talk("\n".join(map(one_line, proposal.standing)))
    if any(it.state in {"pending", "unknown"} for it in proposal.nodes) or proposal.state != "in-force":
        output.give(proposal, proposal.id)
        raise proposal_waits(proposal)
    line = "; ".join([f"in force: {proposal.id}", *lacking_at(proposal)])
    output.give(proposal, output.styled(line, Level.APPROVAL))


def _table(shown: AmountsShown) -> str:
    names = max((len(amount.name) for amount in shown.amounts), default=0)
    values = max((len(amount.value) for amount in shown.amounts), default=0)
    return "\n".join(f"{it.name:<{names}}  {it.value:>{values}}  {it.label}" for it in shown.amounts)
