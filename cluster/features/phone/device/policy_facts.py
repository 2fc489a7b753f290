"""The nodes' policies and their payees, as an approver's dashboard shows them."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import to_builtins

from cluster.admin.node_policies import NodePolicies, NodePolicy
from cluster.admin.policy_payees import policy_payees, readable_profiles
from cluster.errors import one_line
from policy.explaining.prose import explain_profile

__all__ = ["policy_facts"]


def policy_facts(shown: NodePolicies) -> dict[str, object]:
    """Return the reply to the act `node-policies`."""
    return {
        "threshold": shown.threshold,
        "groups": [_group(group) for group in shown.groups()],
        "missing": to_builtins(shown.missing),
        "payees": to_builtins(policy_payees(readable_profiles(shown))),
    }


def _group(group: Sequence[NodePolicy]) -> dict[str, object]:
    first = group[0]
    sentences = () if first.profile is None else explain_profile(first.profile)
    return {
        "nodes": [policy.node for policy in group],
        "digest": first.digest,
        "sentences": [{"part": sentence.part, "text": one_line(sentence.text)} for sentence in sentences],
        "text": _escaped(first.text),
        "base": _escaped(first.base or ""),
    }


def _escaped(text: str) -> str:
    return "\n".join(map(one_line, text.splitlines()))
