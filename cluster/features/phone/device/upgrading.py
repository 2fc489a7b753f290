"""The upgrades of its ready policy that a phone offers to its owner."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict

from cluster.admin.policy.policies import wallet_named
from cluster.features.pairing.policy_upgrade import Choices, is_outdated, possible_upgrades
from cluster.signer.node.node import Node

__all__ = ["offered_upgrades"]


def offered_upgrades(node: Node, wallet: str, profiles: Mapping[str, str]) -> list[dict[str, object]]:
    """Return the upgrades of a wallet's policy: several if the owner must choose, and none if one is pending.

    Each includes any other pending change, because proposing it replaces that change.
    """
    active = node.policies.profiles
    place = active.place(wallet_named(node, wallet))
    if place is None:
        return []
    pending = node.policies.own.pending.get(place)
    text = active.kept[place].text if pending is None else pending.texts.text
    arguments = text, node.roster.name_of(node.me), node.roster, profiles
    return [*map(asdict, possible_upgrades(*arguments, Choices()))] if is_outdated(*arguments) else []
