"""What the owner of a new node reads and confirms before the change that adds it is proposed."""

from __future__ import annotations

import click

from assent._device.members.sent_policies import policy_lines
from assent.cli.call import Call
from assent.cli.joining.screen import custom_policy_lines
from assent.cli.unreviewed import acknowledge
from assent.events import Level
from cluster.admin.node_changes import node_change
from cluster.errors import Refused, one_line
from cluster.features.pairing.protocol.admission.plan import NodePlan
from cluster.protocol.members.describing import lines
from cluster.protocol.members.roster_store import RosterStore
from cluster.signer.judge.profiles import Texts

__all__ = ["accepts_terms"]


def accepts_terms(call: Call, plan: NodePlan, roster_store: RosterStore) -> bool:
    """Show the node's policies, who will hold each key and the limit, and return True if the owner accepts them."""
    talk, edits = call.output.talk, plan.proposal.edits
    wallets = {wallet.origin.wallet_id: wallet.origin.name for wallet in edits.wallets}
    for policy, summary in zip(plan.policies, policy_lines(plan.policies, wallets), strict=True):
        talk(f"\nThis node starts with the {one_line(summary)}. Read all of it:\n")
        words = custom_policy_lines(
            Texts(policy.text, policy.base, policy.payees), verbose=call.output.verbose
        )
        click.echo("\n".join(words), err=True)  # `talk` would convert its amounts
    talk(
        "\n".join(
            ("", "The change will", *(f"  {one_line(line)}" for line in lines(edits, roster_store)), "")
        )
    )
    change = node_change(roster_store, edits)
    assert change is not None  # the plan is of a change of nodes
    for note in (*change.warnings, change.limit):
        talk(note, Level.WARNING)
    try:
        acknowledge(call, roster_store, edits, is_given=False)
    except Refused:
        return False
    return click.confirm("\nJoin with this policy and these holders?", default=False, err=True)
