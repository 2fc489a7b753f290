"""Works out the ready policy that should replace a node's policy from an earlier release."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass

from cluster.errors import ClusterError, UsageError
from cluster.features.pairing.protocol.earlier_policies import EARLIER_POLICIES, EARLIER_SET_UPS
from cluster.features.pairing.protocol.set_ups import (
    COMPANY,
    SPARE,
    TILL,
    TREASURER,
    as_before,
    as_in_14,
    is_plain_address,
    node_policies,
    ready_policy,
)
from cluster.features.pairing.protocol.tiers import TIERS, tiers_in, with_tiers
from cluster.io.settings.files import profile_of_text
from cluster.io.settings.policy_merge import Merge, differences, section_at, tiers_of
from cluster.io.settings.policy_text import Section, inline, read_values, write_values
from cluster.protocol.roster.roster import Roster

__all__ = ["Choices", "Upgrade", "is_outdated", "possible_upgrades", "upgrade_of"]

_ANY_ADDRESS = "A" * 26
"""Stands in for a `rescue.to` that is not one plain address. The merge puts the owner's value back."""

_EARLIER_RESCUE_FEE = "200_000sat"
_EARLIER_RESCUE: Section = {"ask": {"match": True}}
_EARLIER_COMPANY_RESCUE: Section = {"ask": {"owner": True, "people": {TREASURER: 2}, "within": "24h"}}
"""What `assent policy new --rescue` wrote in earlier releases."""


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


@dataclass(frozen=True, slots=True)
class _Target:
    """One reading of a node's policy: it is the `earlier` ready policy of `set_up`, and should become `text`.

    `old` is that policy in releases 0.2 to 0.5, and `previous` in 0.6 to 0.13.
    """

    set_up: str
    spare: str
    earlier: str
    old: Section
    previous: Section
    text: str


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
            f"this node's policy does not tell the wallet's set-up; give --set-up, one of {', '.join(EARLIER_SET_UPS)}",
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
    names = [entry.name for entry in roster.nodes]
    if choices.spare not in {"", *names}:
        raise UsageError(
            f"--spare: there is no such node; choose one of {', '.join(names)}", code="unknown-node"
        )
    owner = _rules(text)
    rescue = _rescue_address(owner, choices)
    targets = list(_targets(node, roster, profiles, choices, rescue))
    targets += [] if choices.set_up else _tiers_targets(text, node, roster, profiles, rescue)
    fitting = _fitting(owner, targets)
    named = [target for target in targets if choices.set_up and target.earlier == _role(node, choices)]
    by_text: dict[str, Upgrade] = {}
    for target in fitting or named:
        upgrade = _upgrade(text, target, choices.rescue_to, is_recognised=bool(fitting))
        by_text.setdefault(upgrade.text, upgrade)
    return list(by_text.values())


def is_outdated(text: str, node: str, roster: Roster, profiles: Mapping[str, str]) -> bool:
    """Return True if a node's policy is made from an earlier release's ready policy. A till's does not count."""
    upgrades = possible_upgrades(text, node, roster, profiles, Choices())
    return bool(upgrades) and all(upgrade.text != text and upgrade.recognised != TILL for upgrade in upgrades)


def _rules(text: str) -> Section:
    """Return a policy's values without its test cases, which are written for its present figures."""
    return {key: value for key, value in read_values(text).items() if key != "tests"}


def _role(node: str, choices: Choices) -> str:
    return SPARE if choices.spare == node else EARLIER_SET_UPS[choices.set_up][0]


def _rescue_address(owner: Section, choices: Choices) -> str:
    present = section_at(owner, "rescue").get("to")
    if choices.rescue_to or present is None:
        return choices.rescue_to
    return present if isinstance(present, str) and is_plain_address(present) else _ANY_ADDRESS


def _targets(
    node: str, roster: Roster, profiles: Mapping[str, str], choices: Choices, rescue: str
) -> Iterator[_Target]:
    """Yield each place that the node may have in a set-up: an ordinary node beside some spare, the spare, or a till."""
    names = [entry.name for entry in roster.nodes]
    has_treasurers = any(TREASURER in person.roles for person in roster.people)
    for set_up in [choices.set_up] if choices.set_up else EARLIER_SET_UPS:
        default, for_last = EARLIER_SET_UPS[set_up]
        for spare in [choices.spare] if choices.spare else names:
            for earlier in dict.fromkeys((SPARE, for_last) if spare == node else (default,)):
                if earlier == SPARE and not choices.set_up and has_treasurers != (set_up == COMPANY):
                    continue
                offline = [node] if earlier == SPARE else []
                previous, text = (
                    node_policies(set_up, roster, each, last=spare, offline=offline, rescue=rescue)[
                        names.index(node)
                    ]
                    for each in (as_before(profiles), profiles)
                )
                old = read_values(ready_policy(EARLIER_POLICIES[earlier], node, roster))
                yield _Target(set_up, spare, earlier, old, read_values(previous), text)


def _tiers_targets(
    text: str, node: str, roster: Roster, profiles: Mapping[str, str], rescue: str
) -> list[_Target]:
    """Return the reading of a policy as the three tiers, if it has them. Their first version is 0.14's."""
    with suppress(ValueError, ClusterError):  # a policy with a base or payee files does not parse alone
        if tiers := tiers_in(profile_of_text(text)):
            ready = with_tiers(profiles, tiers)
            old = read_values(ready_policy(as_in_14(ready)[TIERS], node, roster))
            new = ready_policy(ready[TIERS], node, roster, rescue)
            return [_Target(TIERS, tiers.signer, TIERS, old, old, new)]
    return []


def _fitting(owner: Section, targets: list[_Target]) -> list[_Target]:
    """Return the targets most like the owner's policy, if they share at least half of its tier names."""
    best = max([0.5, *(_likeness(owner, target) for target in targets)])
    alike = [target for target in targets if _likeness(owner, target) == best]
    upgraded = [target for target in alike if _is_upgraded(owner, target)]
    nearest = min((_distance(owner, target.previous) for target in upgraded), default=0)
    return [target for target in upgraded if _distance(owner, target.previous) == nearest] or alike


def _is_upgraded(owner: Section, target: _Target) -> bool:
    """Return True if the owner's policy comes from release 0.6 or later."""
    return _distance(owner, target.previous) < _distance(owner, target.old)


def _likeness(owner: Section, target: _Target) -> float:
    """Return the share of tier names that the owner's policy has in common with the target's old or new policy."""
    if "extends" in owner or owner.get("receive_only") is True:
        return float("extends" not in owner and target.earlier == TILL)
    own = tiers_of(owner).keys()
    ready = [] if target.earlier == TILL else [target.old, read_values(target.text)]
    return max(
        (len(own & tiers_of(policy).keys()) / len(own | tiers_of(policy).keys()) for policy in ready),
        default=0,
    )


def _distance(owner: Section, ready: Section) -> int:
    """Return the number of values in which two policies differ, apart from the rescue."""
    first, second = (policy | {"tiers": tiers_of(policy), "rescue": None} for policy in (ready, owner))
    return len(list(differences(first, second, "")))


def _upgrade(text: str, target: _Target, rescue_to: str, *, is_recognised: bool) -> Upgrade:
    owner, new, merge = _rules(text), read_values(target.text), Merge()
    old = target.old | ({"rescue": _earlier_rescue(target, new)} if "rescue" in owner else {})
    if not is_recognised:
        replaced = {key: old[key] for key in ("limits", "tiers", "change")}
        merge.dropped += _own_rules(owner, new)
        owner = owner | replaced | {"lists": section_at(new, "lists") | section_at(owner, "lists") or None}
    elif _is_upgraded(owner, target):
        old = target.previous if "rescue" in owner else target.previous | {"rescue": None}
    new = new if not is_recognised or _may_grow(owner, new) else _without_proposals(new)
    if target.earlier == TILL:
        merge.dropped.append("receive_only: true (the till would sign what its owner approves on it)")
    rescue = section_at(owner, "rescue")
    if rescue_to and rescue.get("to", rescue_to) != rescue_to:
        merge.dropped.append(f"rescue.to: {inline(rescue['to'])}")
        owner = owner | {"rescue": rescue | {"to": rescue_to}}
    merged = merge.policy(old | {"name": owner.get("name")}, owner, new | {"name": owner.get("name")})
    if merged != _rules(text):
        text = (
            target.text if merged == read_values(target.text) else write_values(merged, (target.text, text))
        )
    recognised = target.earlier if is_recognised else ""
    return Upgrade(target.set_up, target.spare, recognised, text, tuple(merge.kept), tuple(merge.dropped))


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


def _earlier_rescue(target: _Target, new: Section) -> Section:
    then = _EARLIER_COMPANY_RESCUE if target.earlier == COMPANY else _EARLIER_RESCUE
    return {"to": section_at(new, "rescue").get("to"), "fee": _EARLIER_RESCUE_FEE, "then": then}
