"""Describes the policies in a pairing plan to an owner, in text that this program generates.

Names were validated when the plan was decoded. A policy that is not built in is untrusted text, which a front
end must mark on every line. Otherwise the policy's author could embed a fake confirmation code in it.
"""

from __future__ import annotations

from collections.abc import Mapping

from cluster.joining.plan import CheckedPlan
from cluster.joining.planning import built_in_name
from policy.explaining.prose import tier_words
from policy.profile.profile import Profile

__all__ = ["built_in_policies", "custom_policies", "policy_words"]


def policy_words(profile: Profile) -> tuple[str, ...]:
    """Describe each tier (rule) of a policy in words: which payments it matches, and if the node signs or asks."""
    if profile.receive_only.value:
        return ("Shows addresses, and signs nothing.",)
    return tuple(tier_words(tier, profile.zone).partition(": ")[2] for tier in profile.tiers)


def built_in_policies(plan: CheckedPlan, built_in: Mapping[str, str]) -> dict[str, str]:
    """Map each node whose policy is one of the `built_in` policies to that policy's name."""
    names = {
        node.name: built_in_name(plan.plan.set_up, node, text, plan.roster, built_in)
        for node, text in zip(plan.roster.nodes, plan.plan.policies, strict=True)
    }
    return {node: name for node, name in names.items() if name}


def custom_policies(plan: CheckedPlan, built_in: Mapping[str, str]) -> dict[str, str]:
    """Map each node whose policy is not one of the `built_in` policies to its policy text."""
    known = built_in_policies(plan, built_in)
    return {
        node.name: text
        for node, text in zip(plan.roster.nodes, plan.plan.policies, strict=True)
        if node.name not in known
    }
