"""What a phone shows of a new wallet's plan before its owner approves it."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import to_builtins

from cluster.features.pairing.protocol.plan import CheckedPlan
from cluster.features.pairing.protocol.risks import plan_risks, threshold_note
from cluster.features.pairing.protocol.summary import custom_policies, policy_words, rescue_address
from cluster.features.phone.device.joining.approval_table import approval_table
from cluster.features.phone.device.joining.policy_sentences import policy_sentences
from cluster.protocol.wallets.parties import membership_of

__all__ = ["plan_shown"]


def plan_shown(plan: CheckedPlan, me: str, built_in: Mapping[str, str], now_ms: int) -> dict[str, object]:
    """Describe a plan to the owner of the phone `me`. `built_in` has the text of each built-in policy, by name."""
    rescue = rescue_address(plan, built_in)
    custom = custom_policies(plan, built_in, rescue)
    profiles = {node.name: profile for node, profile in zip(plan.roster.nodes, plan.profiles, strict=True)}
    ready = {name: profile for name, profile in profiles.items() if name not in custom}
    table = approval_table(membership_of(plan.roster, plan.charter, ready), me, now_ms, with_lists=True)
    policies = [
        {
            "name": name,
            "lines": list(policy_words(profile)),
            "foreign": name in custom,
            **(policy_sentences(profile, custom[name]) if name in custom else {}),
        }
        for name, profile in profiles.items()
    ]
    return {
        "wallet": plan.charter.name,
        "threshold": plan.charter.t,
        "names": list(profiles),
        "people": [{"name": person.name, "roles": list(person.roles)} for person in plan.roster.people],
        "network": plan.roster.network,
        "second_host": plan.second_host,
        "table": to_builtins(table),
        "policies": policies,
        "threshold_note": threshold_note(plan),
        "rescue": rescue,
        "risks": to_builtins(plan_risks(plan, ready, now_ms)),
    }
