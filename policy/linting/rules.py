"""Lint checks for single rules: contradictory conditions, past dates, and the need for a clock or chain backend."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from policy.judging.when.condition import CHAIN
from policy.judging.when.conditions import CONDITIONS
from policy.linting.remarks import Known, Remark
from policy.profile.profile import Clause, Profile
from policy.profile.values import CoinSet, Destinations
from policy.profile.windows import Calendar

_CLOCK = ("days", "hours", "before", "since")

GET_THE_CHAIN = (
    "configure one (`chain` in config.yaml; docs/guides/your-own-node.md), "
    "or name oracles in a `chain:` section of the profile"
)


@dataclass(frozen=True, slots=True)
class Rule:
    """The conditions of a deny rule or a tier. `path` is its location, such as `tiers[0]`."""

    path: str
    name: str
    line: int
    when: tuple[Clause, ...]
    unless: tuple[Clause, ...]
    limits: tuple[Clause, ...] = ()

    @property
    def is_tier(self) -> bool:
        """True for a tier, False for a deny rule."""
        return self.path.startswith("tiers")

    def places(self) -> Iterator[tuple[str, Clause]]:
        """Yield each of the rule's conditions with its path."""
        for section, clauses in (("when", self.when), ("unless", self.unless), ("limits", self.limits)):
            for clause in clauses:
                yield f"{self.path}.{section}.{clause.key}", clause


def rules_in(profile: Profile) -> Iterator[Rule]:
    """Yield the deny rules and tiers of a profile, excluding its base."""
    for number, deny in enumerate(profile.deny):
        yield Rule(f"deny[{number}]", deny.name, deny.line, deny.clauses, deny.unless)
    for number, tier in enumerate(profile.tiers):
        yield Rule(f"tiers[{number}]", tier.name, tier.line, tier.clauses, tier.unless, tier.limits)


def narrower(a: Clause, b: Clause) -> bool:
    """Return True if every spend that matches `a` provably matches `b`."""
    return a.key == b.key and CONDITIONS[a.key].narrower(a.value, b.value)


def implies(have: tuple[Clause, ...], wanted: tuple[Clause, ...]) -> bool:
    """Return True if every spend that matches all of `have` provably matches all of `wanted`."""
    return all(any(narrower(mine, theirs) for mine in have) for theirs in wanted)


def rules(profile: Profile, known: Known) -> Iterator[Remark]:
    """Yield the lint remarks that come from checking each deny rule, tier and velocity limit in isolation."""
    clocked = False
    for rule in rules_in(profile):
        yield from _contradicts(rule)
        yield from _excused(rule)
        yield from _past(rule, known)
        yield from no_source(rule) if profile.oracles is None else ()
        if not clocked:
            for remark in _clock(rule):
                clocked = True
                yield remark
                break
    for rule_ in profile.velocity or ():
        if isinstance(rule_.window, Calendar):
            yield Remark.note(
                rule_.line, "limits.velocity",
                f"after a restart or clock jump, this window covers the longest possible {rule_.window.period.value} "
                "until the clock is confirmed", "run `assent clock confirm` then, or use a duration",
            )  # fmt: skip
            break


# Contradictions.


def _contradicts(rule: Rule) -> Iterator[Remark]:
    for clause in rule.when:
        against = next((text for other in rule.when if (text := clash(clause, other))), "")
        if against:
            effect = "matches nothing" if rule.is_tier else "never holds"
            yield Remark.error(
                clause.line, f"{rule.path}.when.{clause.key}", f"`{rule.name}` {effect}: {against}",
                "change one of the two, or remove the rule",
            )  # fmt: skip
            break
    for limit in rule.limits:
        broken = next((text for clause in rule.when if (text := clash(limit, clause))), "")
        if broken:
            yield Remark.error(
                limit.line, f"{rule.path}.limits.{limit.key}",
                f"`{rule.name}` refuses every spend that it matches: {broken}", "raise the limit, or change `when`",
            )  # fmt: skip


def clash(a: Clause, b: Clause) -> str:
    """Return why no spend can match both conditions, or "" if one might."""
    if isinstance(a.value, int) and isinstance(b.value, int):
        stem = a.key.removesuffix("_up_to")
        if a.key.endswith("_up_to") and b.key == f"{stem}_above" and a.value <= b.value:
            return f"`{b.key}` is not below `{a.key}`"
        if (a.key, b.key) == ("before", "since") and a.value <= b.value:
            return "`before` is not after `since`"
        if (a.key, b.key) == ("round_trip", "sent_above") and a.value:
            return "a self-transfer sends nothing to others"
    if isinstance(a.value, Destinations) and isinstance(b.value, Destinations):
        apart = a.value.is_apart_from(b.value)
        return (
            "`pays_any` names nothing that `pays_only` does"
            if apart and (a.key, b.key) == ("pays_only", "pays_any")
            else ""
        )
    if isinstance(a.value, CoinSet) and isinstance(b.value, CoinSet):
        apart = not (a.value.outpoints & b.value.outpoints or a.value.paths or b.value.paths)
        if (a.key, b.key) == ("coins_only", "coins_any") and apart:
            return "`coins_any` names no coin that `coins_only` does"
    return ""


def _excused(rule: Rule) -> Iterator[Remark]:
    if rule.unless and implies(rule.when, rule.unless):
        yield Remark.error(
            rule.unless[0].line, f"{rule.path}.unless",
            f"`{rule.name}` never applies: every spend that matches `when` also matches `unless`",
            "make `unless` narrower than `when`",
        )  # fmt: skip


# Time.


def _past(rule: Rule, known: Known) -> Iterator[Remark]:
    if known.now_ms is None:
        return
    effect = "no longer matches anything" if rule.is_tier else "no longer applies"
    for clause in rule.when:
        if not isinstance(clause.value, int) or clause.value > known.now_ms:
            continue
        path = f"{rule.path}.when.{clause.key}"
        if clause.key == "before":
            text, fix = (
                f"the date has passed, so `{rule.name}` {effect}",
                "remove the rule, or write a later date",
            )
            yield Remark.warning(clause.line, path, text, fix)
        elif clause.key == "since":
            yield Remark.note(clause.line, path, "the date has passed, so this always holds", "leave it out")


def _clock(rule: Rule) -> Iterator[Remark]:
    for path, clause in rule.places():
        if clause.key in _CLOCK:
            effect = "the tier does not match" if rule.is_tier else "the rule refuses"
            yield Remark.note(
                clause.line, path,
                f"cannot be decided while the clock is untrusted, as after every restart; then {effect}",
                "run `assent clock confirm` then, or wait for peers to confirm the clock",
            )  # fmt: skip


# Facts that need a source.


def no_source(rule: Rule) -> Iterator[Remark]:
    """Say what a rule's conditions on the chain do at a node with neither a backend nor oracles."""
    for path, clause in rule.places():
        if CONDITIONS[clause.key].source != CHAIN:
            continue
        if ".limits." in path:
            effect = f"`{rule.name}` refuses"
        elif rule.is_tier:
            effect = (
                f"every spend that `{rule.name}` might match must meet both its demands "
                "and those of a later tier that matches"
            )
        elif ".unless." in path:
            effect = "it exempts nothing"
        else:
            effect = f"`{rule.name}` refuses all that its other conditions match"
        yield Remark.warning(
            clause.line, path,
            f"needs a chain backend; at a node without one, {effect}",
            GET_THE_CHAIN,
        )  # fmt: skip
