"""Lint checks for a profile's oracles. They are loaded only for a profile that names some."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from policy.judging.registry import RULES
from policy.judging.rescuing import reads_chain
from policy.judging.when.condition import CHAIN
from policy.judging.when.conditions import CONDITIONS
from policy.linting.bypasses import is_anyone
from policy.linting.remarks import Remark
from policy.linting.rules import rules_in
from policy.profile.oracles import OracleRule
from policy.profile.profile import Profile


def oracles(profile: Profile, rule: OracleRule) -> Iterator[Remark]:
    """Yield the remarks on one policy file, to which the oracles `rule` apply."""
    if profile.chain is not None:
        yield from _section(profile, rule)
    if rule.by_filters:
        yield from _lower_bound(profile)
    if profile.rescue_scripts:
        for number, deny in enumerate(profile.deny):
            if reads_chain(deny):
                yield Remark.note(
                    deny.line, f"deny[{number}]", "does not apply to a rescue, which never waits for oracles",
                    "if part of it must, write that part as a rule without conditions on the chain",
                )  # fmt: skip


def _section(profile: Profile, rule: OracleRule) -> Iterator[Remark]:
    if len(rule.oracles) == 1:
        yield Remark.warning(
            rule.line, "chain.oracles", "has one oracle, which alone can deceive this node or make it wait",
            "name three, with `need: 2`",
        )  # fmt: skip
    elif rule.need == len(rule.oracles):
        kind, effect = (
            (Remark.warning, "payments can wait until it is back")
            if _can_wait(profile)
            else (Remark.note, "a payment must meet the demands of every tier that might match")
        )
        yield kind(
            rule.line, "chain.need", f"is all oracles, so while one is silent, {effect}",
            "name three, with `need: 2`" if rule.need == 2 else f"write `need: {rule.need - 1}`",
        )  # fmt: skip
    base = profile.base
    if base is not None and base.oracles is None and _has_chain_rule(base):
        yield Remark.warning(
            rule.line, "chain", f"gives no facts to the base `{base.name}`, whose rules still need a chain backend",
            "move the section to the base",
        )  # fmt: skip
    elif not _has_chain_rule(profile) and not _allows_swaps(profile):
        yield Remark.note(
            rule.line, "chain", "is not used: no rule depends on the chain",
            "leave it out, or write a rule on the balance (docs/guides/write-a-policy.md)",
        )  # fmt: skip


def _can_wait(profile: Profile) -> bool:
    """Return True if the chain can decide whether a spend is refused, and not only what it needs."""
    without_choices = tuple(replace(tier, clauses=(), unless=()) for tier in profile.tiers)
    return (
        profile.base is not None
        or _has_chain_rule(replace(profile, tiers=without_choices))
        or any(
            tier.then.refuse or tier.then.freeze or tier.then.grant or tier.limits for tier in profile.tiers
        )
        or not any(not tier.unless and all(map(is_anyone, tier.clauses)) for tier in profile.tiers)
    )


def _has_chain_rule(profile: Profile) -> bool:
    settings = (setting for tag in RULES if tag.source == CHAIN for setting in tag.settings)
    clauses = (clause for rule in rules_in(profile) for _, clause in rule.places())
    return (
        any(profile.value(setting) is not None for setting in settings)
        or any(CONDITIONS[clause.key].source == CHAIN for clause in clauses)
        or (profile.base is not None and _has_chain_rule(profile.base))
    )


def _allows_swaps(profile: Profile) -> bool:
    return profile.swaps is not None if profile.base is None else _allows_swaps(profile.base)


def _lower_bound(profile: Profile) -> Iterator[Remark]:
    for rule in rules_in(profile):
        for path, clause in rule.places():
            if clause.key == "balance_share_above":
                yield Remark.warning(
                    clause.line, path,
                    "is never true with `use: filters`, since deposits can be hidden; above the share it is undecided",
                    "write `balance_share_up_to` in an earlier tier, and let the next tier take the rest",
                )  # fmt: skip
