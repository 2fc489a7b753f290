"""What an owner is shown before they agree to a wallet, in this program's own words.

A name was checked when it was decoded. Of a policy that this program did not make each line is foreign, and the screen
marks it so: else somebody could put the words on the screen that another one expects.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence

from cluster.joining.plan import Read
from cluster.joining.planning import is_ready
from policy.explaining.prose import tier_words
from policy.profile.profile import Profile

__all__ = ["are_words", "policies_in_words", "policy_words", "strange_policies"]


def policy_words(profile: Profile) -> tuple[str, ...]:
    """What a device does by itself, and what it asks about."""
    if profile.receive_only.value:
        return ("Shows addresses, and signs nothing.",)
    return tuple(tier_words(tier, profile.zone).partition(": ")[2] for tier in profile.tiers)


def policies_in_words(read: Read, strange: Container[str]) -> tuple[tuple[str, tuple[str, ...]], ...]:
    """By node, what each does; of the `strange` ones only that they are shown elsewhere, as their names are foreign."""
    return tuple(
        (
            node.name,
            ("A policy of its own, as shown above.",) if node.name in strange else policy_words(profile),
        )
        for node, profile in zip(read.roster.nodes, read.profiles, strict=True)
    )


def strange_policies(read: Read, ready: Mapping[str, str]) -> dict[str, str]:
    """The policies that this program would not have made, by node; `ready` has the texts of its own, by name."""
    return {
        node.name: text
        for node, text in zip(read.roster.nodes, read.plan.policies, strict=True)
        if not is_ready(read.plan.set_up, node, text, read.roster, ready)
    }


def are_words(typed: str, wanted: Sequence[str]) -> bool:
    """Whether these are the words that another screen shows; the first four letters of each tell them apart."""
    words = typed.lower().replace(",", " ").replace("-", " ").split()
    return [word[:4] for word in words] == [word[:4] for word in wanted]
