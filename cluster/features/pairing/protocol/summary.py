"""Describes the nodes' proposed policies to an owner who is about to approve a pairing.

Built-in policies are described in our own words, using only validated names. A custom policy is untrusted text
that could contain a fake confirmation code, so a front end must mark each of its lines as such.
"""

from __future__ import annotations

from collections.abc import Mapping

from cluster.features.pairing.protocol.plan import CheckedPlan
from cluster.features.pairing.protocol.set_ups import SPARE, built_in_name, shared_rescue
from cluster.features.pairing.protocol.tiers import DEVICES, THRESHOLD, TIERS, tiers_in, with_tiers
from policy.explaining.prose import tier_words
from policy.profile.profile import Profile

__all__ = ["built_in_policies", "custom_policies", "policy_words", "rescue_address"]


def policy_words(profile: Profile) -> tuple[str, ...]:
    """Return one sentence for each rule of a policy, saying which payments it matches and what the node then does."""
    if profile.receive_only.value:
        return ("Shows addresses, and signs nothing.",)
    return tuple(tier_words(tier, profile.zone).partition(": ")[2] for tier in profile.tiers)


def rescue_address(plan: CheckedPlan, built_in: Mapping[str, str]) -> str:
    """Return the rescue address that the built-in policies of all nodes share, or "" if there is none."""
    built_in = with_tiers(built_in, tiers_in(*plan.profiles))
    return shared_rescue(plan.plan.set_up, plan.plan.policies, plan.roster, built_in)


def built_in_policies(plan: CheckedPlan, built_in: Mapping[str, str], rescue: str = "") -> dict[str, str]:
    """Map each node whose policy is one of the `built_in` policies to that policy's name.

    `rescue` is the address that the caller shows to the owner. A policy with any other rescue counts as custom.
    """
    built_in = with_tiers(built_in, tiers_in(*plan.profiles))
    names = {
        node.name: built_in_name(plan.plan.set_up, node, text, plan.roster, built_in, rescue)
        for node, text in zip(plan.roster.nodes, plan.plan.policies, strict=True)
    }
    if plan.plan.set_up == TIERS and not _has_tiers(plan, names):
        return {}
    return {node: name for node, name in names.items() if name}


def _has_tiers(plan: CheckedPlan, names: Mapping[str, str]) -> bool:
    """Return True if both other nodes of a 2-of-3 wait for the signer.

    Otherwise the first device could show tiers that only its own policy has.
    """
    tiers = tiers_in(*plan.profiles)
    if tiers is None or (plan.charter.t, plan.charter.n) != (THRESHOLD, DEVICES):
        return False
    return names == dict.fromkeys(names, TIERS) | {tiers.signer: SPARE}


def custom_policies(plan: CheckedPlan, built_in: Mapping[str, str], rescue: str = "") -> dict[str, str]:
    """Map each node whose policy is not one of the `built_in` policies to its policy text."""
    known = built_in_policies(plan, built_in, rescue)
    return {
        node.name: text
        for node, text in zip(plan.roster.nodes, plan.plan.policies, strict=True)
        if node.name not in known
    }
