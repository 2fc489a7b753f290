"""Finds the ready policy, of this or any earlier release, from which a node's policy was made."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass

from assent_migrations.earlier_policies import EARLIER_POLICIES, EARLIER_SET_UPS
from assent_migrations.ready_policies import as_before, as_in_14
from cluster.errors import ClusterError
from cluster.features.pairing.protocol.set_ups import (
    COMPANY,
    SPARE,
    TILL,
    TREASURER,
    node_policies,
    ready_policy,
)
from cluster.features.pairing.protocol.tiers import TIERS, tiers_in, with_tiers
from cluster.io.settings.files import profile_of_text
from cluster.io.settings.policy_merge import differences, section_at, tiers_of
from cluster.io.settings.policy_text import Section, read_values
from cluster.protocol.roster.roster import Roster

_EARLIER_RESCUE_FEE = "200_000sat"
_EARLIER_RESCUE: Section = {"ask": {"match": True}}
_EARLIER_COMPANY_RESCUE: Section = {"ask": {"owner": True, "people": {TREASURER: 2}, "within": "24h"}}
"""What `assent policy new --rescue` wrote in earlier releases."""


@dataclass(frozen=True, slots=True)
class Origin:
    """One reading of a node's policy, as the ready policy `name` of `set_up` beside the spare `spare`.

    Attributes:
        base: the values of the version that the owner started from. What differs from them is the owner's edit.
        text: today's policy for that place.
        is_recognised: False if only the owner's choice of a set-up gives this reading.
    """

    set_up: str
    spare: str
    name: str
    base: Section
    text: str
    is_recognised: bool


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


def origins(
    text: str, node: str, roster: Roster, profiles: Mapping[str, str], *, set_up: str, spare: str, rescue: str
) -> list[Origin]:
    """Return the readings that fit a node's policy best. `set_up` and `spare` are the owner's choices, or ""."""
    owner = {key: value for key, value in read_values(text).items() if key != "tests"}
    targets = list(_targets(node, roster, profiles, set_up, spare, rescue))
    targets += [] if set_up else _tiers_targets(text, node, roster, profiles, rescue)
    if fitting := _fitting(owner, targets):
        return [_origin(owner, target, is_recognised=True) for target in fitting]
    if not set_up:
        return []
    name = SPARE if spare == node else EARLIER_SET_UPS[set_up][0]
    return [_origin(owner, target, is_recognised=False) for target in targets if target.earlier == name]


def _origin(owner: Section, target: _Target, *, is_recognised: bool) -> Origin:
    if is_recognised and _is_upgraded(owner, target):
        base = target.previous if "rescue" in owner else target.previous | {"rescue": None}
    else:
        base = target.old | ({"rescue": _earlier_rescue(target)} if "rescue" in owner else {})
    return Origin(target.set_up, target.spare, target.earlier, base, target.text, is_recognised)


def _targets(
    node: str, roster: Roster, profiles: Mapping[str, str], chosen_set_up: str, chosen_spare: str, rescue: str
) -> Iterator[_Target]:
    """Yield each place that the node may have in a set-up: an ordinary node beside some spare, the spare, or a till."""
    names = [entry.name for entry in roster.nodes]
    has_treasurers = any(TREASURER in person.roles for person in roster.people)
    for set_up in [chosen_set_up] if chosen_set_up else EARLIER_SET_UPS:
        default, for_last = EARLIER_SET_UPS[set_up]
        for spare in [chosen_spare] if chosen_spare else names:
            for earlier in dict.fromkeys((SPARE, for_last) if spare == node else (default,)):
                if earlier == SPARE and not chosen_set_up and has_treasurers != (set_up == COMPANY):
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


def _earlier_rescue(target: _Target) -> Section:
    then = _EARLIER_COMPANY_RESCUE if target.earlier == COMPANY else _EARLIER_RESCUE
    return {
        "to": section_at(read_values(target.text), "rescue").get("to"),
        "fee": _EARLIER_RESCUE_FEE,
        "then": then,
    }
