"""The nodes' policies and their payees, as an approver's phone or dashboard shows them."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct, to_builtins

from cluster.admin.policy.node_policies import NodePolicies, NodePolicy
from cluster.admin.policy.policy_payees import merge_payees, payees_in
from cluster.errors import one_line
from cluster.protocol.requests.changes.destinations_shown import DestinationShown
from cluster.signer.node.policies.payees.payee_texts import is_in_growing_list, is_payee, scripts_in
from policy.explaining.prose import Sentence, explain_profile
from policy.profile.profile import Profile

__all__ = ["Explanation", "explain_policy", "policy_facts"]


class Explanation(Struct, frozen=True):
    """What a policy's texts mean. Without a `digest`, they are invalid or too large."""

    digest: str | None = None
    sentences: tuple[Sentence, ...] = ()
    payees: tuple[DestinationShown, ...] = ()
    is_too_large: bool = False
    removable: frozenset[str] = frozenset()


def explain_policy(policy: NodePolicy) -> Explanation:
    """Parse a policy, and return its rules in sentences and its payees."""
    if (profile := policy.profile) is None:
        return Explanation()
    payees = tuple(payees_in(profile, policy.whole_text))
    removable = frozenset(payee.to for payee in payees if _is_removable(payee.to, profile))
    return Explanation(profile.digest.hex(), explain_profile(profile), payees, removable=removable)


def _is_removable(to: str, profile: Profile) -> bool:
    """Return True for a payee, and False for an address that only a deny rule names, or that the rescue pays."""
    if " " in to:  # a descriptor with its range, or a missing file
        return False
    try:
        scripts = scripts_in([to], profile)
    except ValueError:
        return False
    if is_in_growing_list(scripts, profile):
        return True
    return is_payee(scripts, profile) and scripts.isdisjoint(profile.rescue_scripts)


def policy_facts(shown: NodePolicies, explanations: Sequence[Explanation] | None = None) -> dict[str, object]:
    """Return the reply to the act `node-policies`. `explanations`, if given, has one for each of the groups."""
    groups = shown.groups()
    if explanations is None:
        explanations = [explain_policy(group[0]) for group in groups]
    explained = list(zip(groups, explanations, strict=True))
    payees = {policy.node: explanation.payees for group, explanation in explained for policy in group}
    return {
        "threshold": shown.threshold,
        "groups": [_group(group, explanation) for group, explanation in explained],
        "removable": sorted({to for explanation in explanations for to in explanation.removable}),
        "missing": to_builtins(shown.missing),
        "payees": to_builtins(merge_payees((policy.node, payees[policy.node]) for policy in shown.policies)),
    }


def _group(group: Sequence[NodePolicy], explanation: Explanation) -> dict[str, object]:
    sentences = [
        {"part": sentence.part, "text": one_line(sentence.text), "is_default": sentence.is_default}
        for sentence in explanation.sentences
    ]
    return {
        "nodes": [policy.node for policy in group],
        "digest": explanation.digest,
        "is_too_large": explanation.is_too_large,
        "sentences": sentences,
        "text": "" if explanation.is_too_large else _escaped(group[0].text),
        "base": "" if explanation.is_too_large else _escaped(group[0].base or ""),
    }


def _escaped(text: str) -> str:
    return "\n".join(line if line.isprintable() else one_line(line) for line in text.splitlines())
