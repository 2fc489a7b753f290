"""What the owner of a new node reads and confirms before the change that adds it is proposed."""

from __future__ import annotations

import click

from assent._device.members.sent_policies import policy_lines, profile_in
from assent._device.policies.ready import built_in_policy_texts
from assent.cli.call import Call
from assent.cli.joining.screen import custom_policy_lines, ready_policy_lines
from assent.cli.unreviewed import acknowledge
from assent.events import Level
from cluster.admin.node_changes import node_change
from cluster.errors import Refused, one_line
from cluster.features.pairing.protocol.admission.plan import NodePlan
from cluster.features.pairing.protocol.admission.policies import StartingPolicy
from cluster.features.pairing.ready_policies import recognised
from cluster.protocol.members.describing import lines
from cluster.protocol.members.holders import epoch_after, targets_of
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits
from cluster.signer.judge.noted_policy import noted_policy
from cluster.signer.judge.profiles import Texts

__all__ = ["accepts_terms"]


def accepts_terms(call: Call, plan: NodePlan, roster_store: RosterStore) -> bool:
    """Show the node's policies, who will hold each key and the limit, and return True if the owner accepts them."""
    talk, edits = call.output.talk, plan.proposal.edits
    wallets = {wallet.origin.wallet_id: wallet.origin.name for wallet in edits.wallets}
    for policy, summary in zip(plan.policies, policy_lines(plan.policies, wallets), strict=True):
        talk(f"\nThis node starts with the {one_line(summary)}. Read all of it:\n")
        words = _policy_words(policy, plan.proposal.edits, roster_store, verbose=call.output.verbose)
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


def _policy_words(
    policy: StartingPolicy, edits: Edits, roster_store: RosterStore, *, verbose: bool
) -> list[str]:
    """Return the set-up's table for a policy that has exactly the digest of a ready one, and else every rule."""
    profile, shapes = profile_in(policy), [(it.t, len(it.nodes)) for _, it in targets_of(roster_store, edits)]
    choices, texts = [noted_policy(profile)], built_in_policy_texts()
    rosters = epoch_after(roster_store, edits).roster, roster_store.roster
    for roster in () if verbose or profile.channel_rules else rosters:
        if ready := recognised(profile.digest, profile.name, choices, roster, texts):
            return ready_policy_lines(ready, shapes)
    return custom_policy_lines(Texts(policy.text, policy.base, policy.payees), verbose=verbose)
