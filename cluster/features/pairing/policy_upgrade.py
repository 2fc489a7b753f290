"""Works out the ready policy that should replace a node's policy, keeping its owner's edits."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from cluster.errors import UsageError
from cluster.features.pairing.protocol.set_ups import (
    SELLER,
    SET_UPS,
    TILL,
    is_plain_address,
)
from cluster.features.pairing.protocol.tiers import TIERS
from cluster.io.settings.policy_merge import Merge, section_at, tiers_of
from cluster.io.settings.policy_text import Section, inline, read_values, write_values
from cluster.protocol.roster.roster import Roster

if TYPE_CHECKING:
    from assent_migrations.policy_origins import Origin

__all__ = ["NAMED_SET_UPS", "Choices", "Upgrade", "is_outdated", "possible_upgrades", "upgrade_of"]

_ANY_ADDRESS = "A" * 26
"""Stands in for a `rescue.to` that is not one plain address. The merge puts the owner's value back."""

NAMED_SET_UPS = tuple(name for name in SET_UPS if name not in {TIERS, SELLER})
"""The set-ups that an owner can name. Only a policy tells the amounts of the tiers, and a seller's are `solo`."""


@dataclass(frozen=True, slots=True)
class Choices:
    """What the owner says about an upgrade. Each field is "" if not given.

    Attributes:
        set_up: the wallet's set-up.
        spare: the name of the node that is the spare.
        rescue_to: the rescue address to set.
    """

    set_up: str = ""
    spare: str = ""
    rescue_to: str = ""


@dataclass(frozen=True, slots=True)
class Upgrade:
    """A policy to propose.

    Attributes:
        set_up: a set-up for which this is the right policy.
        spare: a node that is then the spare, or "".
        recognised: the ready policy from which the node's policy was made, or "" if it is the owner's own.
        text: the new policy. It is the old text if there is nothing to change.
        kept: the owner's edits that are in the new policy, one line each.
        dropped: what the owner has now and would lose, one line each.
    """

    set_up: str
    spare: str
    recognised: str
    text: str
    kept: tuple[str, ...] = ()
    dropped: tuple[str, ...] = ()


def upgrade_of(
    text: str, node: str, roster: Roster, profiles: Mapping[str, str], choices: Choices
) -> Upgrade:
    """Return the upgrade of the policy `text` of the node named `node`. `profiles` holds the ready policies.

    Raises:
        UsageError: `choices` must say more, or contradicts the roster.
    """
    upgrades = possible_upgrades(text, node, roster, profiles, choices)
    if not upgrades:
        raise UsageError(
            "this node's policy is not made from a ready one; to replace it with one, name the set-up with --set-up",
            code="policy-not-ready",
        )
    if len({upgrade.set_up for upgrade in upgrades}) > 1:
        raise UsageError(
            f"this node's policy does not tell the wallet's set-up; give --set-up, one of {', '.join(NAMED_SET_UPS)}",
            code="set-up-needed",
        )
    if len(upgrades) > 1:
        raise UsageError(
            f"the new policy of a {upgrades[0].set_up} depends on which node is the spare; "
            f"give --spare, one of {', '.join(upgrade.spare for upgrade in upgrades)}",
            code="spare-needed",
        )
    return upgrades[0]


def possible_upgrades(
    text: str, node: str, roster: Roster, profiles: Mapping[str, str], choices: Choices
) -> list[Upgrade]:
    """Return the different upgrades that fit a node's policy and `choices`; none if it is not a ready policy."""
    from assent_migrations.policy_origins import origins

    names = [entry.name for entry in roster.nodes]
    if choices.spare not in {"", *names}:
        raise UsageError(
            f"--spare: there is no such node; choose one of {', '.join(names)}", code="unknown-node"
        )
    rescue = _rescue_address(_rules(text), choices)
    by_text: dict[str, Upgrade] = {}
    for origin in origins(
        text, node, roster, profiles, set_up=choices.set_up, spare=choices.spare, rescue=rescue
    ):
        upgrade = _upgrade(text, origin, choices.rescue_to)
        by_text.setdefault(upgrade.text, upgrade)
    return list(by_text.values())


def is_outdated(text: str, node: str, roster: Roster, profiles: Mapping[str, str]) -> bool:
    """Return True if a node's policy is made from a ready policy that has a newer version. A till's does not count."""
    upgrades = possible_upgrades(text, node, roster, profiles, Choices())
    return bool(upgrades) and all(upgrade.text != text and upgrade.recognised != TILL for upgrade in upgrades)


def _rules(text: str) -> Section:
    """Return a policy's values without its test cases, which are written for its present figures."""
    return {key: value for key, value in read_values(text).items() if key != "tests"}


def _rescue_address(owner: Section, choices: Choices) -> str:
    present = section_at(owner, "rescue").get("to")
    if choices.rescue_to or present is None:
        return choices.rescue_to
    return present if isinstance(present, str) and is_plain_address(present) else _ANY_ADDRESS


def _upgrade(text: str, origin: Origin, rescue_to: str) -> Upgrade:
    owner, old, new = _rules(text), origin.base, read_values(origin.text)
    merge = Merge()
    if not origin.is_recognised:
        replaced = {key: old[key] for key in ("limits", "tiers", "change")}
        merge.dropped += _own_rules(owner, new)
        owner = owner | replaced | {"lists": section_at(new, "lists") | section_at(owner, "lists") or None}
    else:
        owner = _with_added_lists(owner, old, new)
        new = new if _may_grow(owner, new) else _without_proposals(new)
    if origin.name == TILL:
        merge.dropped.append("receive_only: true (the till would sign what its owner approves on it)")
    rescue = section_at(owner, "rescue")
    if rescue_to and rescue.get("to", rescue_to) != rescue_to:
        merge.dropped.append(f"rescue.to: {inline(rescue['to'])}")
        owner = owner | {"rescue": rescue | {"to": rescue_to}}
    merged = merge.policy(old | {"name": owner.get("name")}, owner, new | {"name": owner.get("name")})
    if merged != _rules(text):
        text = (
            origin.text if merged == read_values(origin.text) else write_values(merged, (origin.text, text))
        )
    recognised = origin.name if origin.is_recognised else ""
    return Upgrade(origin.set_up, origin.spare, recognised, text, tuple(merge.kept), tuple(merge.dropped))


def _with_added_lists(owner: Section, old: Section, new: Section) -> Section:
    """Give the owner's policy the lists that only the new ready policy has, since `change.payees` may name one."""
    added = {
        name: items
        for name, items in section_at(new, "lists").items()
        if name not in section_at(old, "lists")
    }
    return owner | {"lists": added | section_at(owner, "lists")} if added else owner


def _may_grow(owner: Section, new: Section) -> bool:
    """Return False if the owner has removed the list that `change.payees` would name, or uses it to restrict."""
    name = section_at(new, "change").get("payees")
    if not isinstance(name, str):
        return True
    tiers = [section_at(tier) for tier in tiers_of(owner).values()]
    others = [tier | {"name": None, "when": section_at(tier, "when") | {"pays_only": None}} for tier in tiers]
    lists = section_at(owner, "lists")
    return name in lists and name not in inline(
        [*others, *lists.values(), owner.get("deny"), owner.get("rescue")]
    )


def _without_proposals(policy: Section) -> Section:
    change = {key: value for key, value in section_at(policy, "change").items() if key != "payees"}
    return policy | {"change": change}


def _own_rules(owner: Section, new: Section) -> Iterator[str]:
    """Yield the limits, tiers and change rule of a policy that is replaced as a whole, unless the new one has them."""
    for key in ("limits", "tiers", "change"):
        own, ready = (
            tiers_of(policy) if key == "tiers" else section_at(policy, key) for policy in (owner, new)
        )
        yield from (
            f"{key}.{name}: {inline(value)}" for name, value in own.items() if ready.get(name) != value
        )
