"""Copies a node's rescue, deny rules and approvers into the first policy of a channel wallet."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.io.settings.policy_text import Section, Value, read_values, write_values
from cluster.signer.judge.profiles import Texts
from policy.profile.profile import Profile, Tier
from policy.profile.values import Destinations
from policy.profile.wording import duration

__all__ = ["BASE_NAME", "approvers_of", "needed_lists", "pays_anyone", "with_own_rules", "words_in"]

BASE_NAME = "channels-base"


def with_own_rules(built_in: str, own: Profile, texts: Texts) -> Texts:
    """Return the policy `built_in` with those rules of `own`, which `texts` define.

    The rules of a base go into a base, so that they combine with the others as they did before.
    """
    used = set[str]()
    values = _carried(built_in, own, read_values(texts.text), used)
    if own.base is None:
        return Texts(write_values(values, [built_in]), "", texts.payees)
    base = _carried(built_in, own.base, read_values(texts.base), used) | {"name": BASE_NAME}
    values.pop("chain", None)  # only one file may name oracles
    values["extends"] = BASE_NAME
    return Texts(write_values(values, [built_in]), write_values(base, [built_in]), texts.payees)


def _carried(built_in: str, layer: Profile, written: Section, used: set[str]) -> Section:
    """Return the values of `built_in` with the rules of one file. `used` collects the words that may name lists."""
    values = read_values(built_in) | {
        key: written[key] for key in ("zone", "deny", "rescue") if key in written
    }
    used.update(words_in([written.get("deny"), written.get("rescue")]))
    for key in ("lists", "coins"):
        if isinstance(lists := written.get(key), dict) and (needed := needed_lists(lists, used)):
            values[key] = needed
    if ask := approvers_of(layer):
        tiers = values["tiers"]
        assert isinstance(tiers, list)
        assert isinstance(tiers[-1], dict)
        tiers[-1]["then"] = {"ask": ask}
    return values


def needed_lists(lists: Section, used: set[str]) -> Section:
    """Return the lists that are named in `used`, and add what they include to `used`."""
    for name in reversed(lists):  # a list can include only earlier ones
        if name in used:
            used.update(words_in(lists[name]))
    return {name: items for name, items in lists.items() if name in used}


def words_in(value: Value) -> Iterator[str]:
    """Yield every string in a value."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, list | dict):
        for item in value.values() if isinstance(value, dict) else value:
            yield from words_in(item)


def approvers_of(layer: Profile) -> Section:
    """Return an `ask` that demands all that the tiers of one file do, or {} if none of them asks approvers.

    Approvers of some payees are left out if others can pay anyone any amount. The owner is asked too, unless the
    approvers can do that alone and at once.
    """
    open_tier = next(filter(_takes_all, layer.tiers), None)
    tiers = [tier for tier in layer.tiers if not _only_rescues(tier, layer)]
    asks = [tier.then.ask for tier in tiers if tier.then.ask and (open_tier is None or pays_anyone(tier))]
    # The highest count of a role stays.
    people: Section = dict(sorted(group for ask in asks for group in ask.people.groups))
    distinct = max((ask.distinct for ask in asks), default=0)
    if not people and not distinct:
        return {}
    within_ms = min((ask.within_ms for ask in asks if ask.within_ms), default=0)
    merged: Section = {
        "owner": any(ask.owner for ask in asks) or not (open_tier and _only_asks(open_tier)),
        "match": any(ask.match for ask in asks),
        "people": people,
        "distinct": distinct,
        "within": within_ms and duration(within_ms),
    }
    return {key: value for key, value in merged.items() if value}


def pays_anyone(tier: Tier) -> bool:
    """Return True if a tier is not restricted to certain payees."""
    payees = (clause.value for clause in tier.clauses if clause.key == "pays_only")
    return all(isinstance(to, Destinations) and to.anyone for to in payees)


def _takes_all(tier: Tier) -> bool:
    has_conditions = tier.unless or tier.limits or any(clause.key != "pays_only" for clause in tier.clauses)
    return pays_anyone(tier) and not has_conditions


def _only_asks(tier: Tier) -> bool:
    return tier.then.ask is not None and tier.then.wait is None and tier.quorum is None


def _only_rescues(tier: Tier, layer: Profile) -> bool:
    rescue = Destinations(layer.rescue_scripts, own=True)
    payees = (clause.value for clause in tier.clauses if clause.key == "pays_only")
    return any(isinstance(to, Destinations) and bool(to.scripts) and to.within(rescue) for to in payees)
