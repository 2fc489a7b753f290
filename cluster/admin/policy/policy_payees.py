"""Lists the destinations that the nodes' policies name, with the rules and lists that name each."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from msgspec import Struct

from cluster.admin.policy.node_policies import NodePolicies
from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations
from cluster.protocol.requests.changes.destinations_shown import DestinationShown
from policy.profile.profile import Profile

__all__ = [
    "NamedProfile",
    "PayeeUse",
    "PolicyPayee",
    "merge_payees",
    "payees_in",
    "policy_payees",
    "readable_profiles",
]


class NamedProfile(NamedTuple):
    """A node's policy. `text` includes that of the base."""

    node: str
    profile: Profile
    text: str


class PayeeUse(Struct, frozen=True):
    """The rules and lists that name a destination at `nodes`. `name` is their comment beside it, or ""."""

    nodes: tuple[str, ...]
    name: str
    rules: tuple[str, ...]


class PolicyPayee(Struct, frozen=True):
    """An address, a Lightning node, a descriptor or a payee file. A deny rule may be what names it."""

    to: str
    uses: tuple[PayeeUse, ...]


def readable_profiles(shown: NodePolicies) -> list[NamedProfile]:
    """Return the policies that this release can parse."""
    return [
        NamedProfile(policy.node, profile, policy.whole_text)
        for policy in shown.policies
        if (profile := policy.profile) is not None
    ]


def policy_payees(profiles: Iterable[NamedProfile]) -> list[PolicyPayee]:
    """Return the destinations of all the policies, each once."""
    return merge_payees((node, payees_in(profile, text)) for node, profile, text in profiles)


def payees_in(profile: Profile, text: str) -> Iterator[DestinationShown]:
    """Yield the destinations of one policy, named by the comments in its `text`."""
    return ChangedDestinations(None, profile, new_text=text).without_keywords()


def merge_payees(by_node: Iterable[tuple[str, Iterable[DestinationShown]]]) -> list[PolicyPayee]:
    """Return each destination once. Nodes share an entry of `uses` only if they name it in the same way."""
    by_payee = defaultdict[str, dict[tuple[str, tuple[str, ...]], list[str]]](dict)
    for node, payees in by_node:
        for payee in payees:
            use = (payee.unverified_name or "", tuple(payee.now_in))
            by_payee[payee.to].setdefault(use, []).append(node)
    return [
        PolicyPayee(to, tuple(PayeeUse(tuple(nodes), *use) for use, nodes in uses.items()))
        for to, uses in by_payee.items()
    ]
