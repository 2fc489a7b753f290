"""Proves implications between rule conditions (clauses): that if one holds, another must be true or must be false.

Every function here returns True for "proved" and False for "not proved", which does not mean "disproved". A
clause's meaning depends on its profile's time zone, payee lists and assumed number of malicious nodes, so each
clause is paired with those values (a `Ground`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from policy.judging.when.condition import read_flag
from policy.judging.when.conditions import CONDITIONS
from policy.profile.profile import Clause, Deny, Profile, Tier
from policy.profile.values import CoinSet, Destinations, Hours, Words

# Limits the work spent on proving one policy stricter than another, so a hostile policy cannot stall a node.


class TooHard(Exception):
    """Comparing two policies took too many steps, so neither is proved to be stricter."""


@dataclass(slots=True)
class Effort:
    """The number of steps left for comparing two policies. One step is roughly one comparison of two conditions."""

    left: int

    def spend(self, steps: int) -> None:
        """Use up `steps`, raising TooHard if that exceeds the limit."""
        self.left -= steps
        if self.left < 0:
            raise TooHard


@dataclass(frozen=True, slots=True)
class Ground:
    """The profile-wide values that affect what a condition means: time zone, `evil_nodes` and payee lists.

    `evil` ranks the number of nodes assumed malicious: 0 for none, 1 for the default, and n + 1 for an explicit
    n. `listed` has all scripts in the lists of the profile and its base.
    """

    zone: str | None
    evil: int
    listed: frozenset[bytes]


def ground_of(profile: Profile, listed: frozenset[bytes]) -> Ground:
    """Collect the settings that affect a profile's conditions: time zone, malicious node count and `listed` payees."""
    evil = 1 if profile.evil_nodes is None else profile.evil_nodes + (profile.evil_nodes > 0)
    return Ground(None if profile.zone is None else profile.zone.name, evil, listed)


@dataclass(frozen=True, slots=True)
class Held:
    """One policy condition, paired with the settings of its profile (such as the time zone) needed to interpret it."""

    clause: Clause
    ground: Ground


@dataclass(frozen=True, slots=True)
class Fit:
    """One policy tier, paired with the settings of its profile (such as the time zone) needed to interpret it."""

    tier: Tier
    ground: Ground

    @property
    def clauses(self) -> list[Held]:
        """The tier's `when` conditions, all of which are true for a spend that matches the tier."""
        return [Held(clause, self.ground) for clause in self.tier.clauses]

    @property
    def unless(self) -> list[Held]:
        """The tier's exceptions (`unless`). A spend that meets all of them does not match the tier."""
        return [Held(clause, self.ground) for clause in self.tier.unless]


def _same_zone(a: Ground, b: Ground) -> bool:
    return a.zone == b.zone


GROUNDED: dict[str, Callable[[Ground, Ground], bool]] = {
    "days": _same_zone,
    "hours": _same_zone,
    "before": _same_zone,
    "since": _same_zone,
    # The more nodes are assumed malicious, the smaller this node's share.
    "velocity": lambda a, b: a.evil >= b.evil,
    # A newly listed script eventually satisfies any `listed_for`, so a larger list is looser.
    "listed_for": lambda a, b: a.listed <= b.listed,
}
"""For each condition that depends on profile-wide values: a test that truth in one profile carries to the other."""


def implies(a: Held, b: Held) -> bool:
    """Return True if every spend that meets the policy condition `a` provably meets the condition `b`."""
    key = a.clause.key
    if key != b.clause.key or not CONDITIONS[key].narrower(a.clause.value, b.clause.value):
        return False
    grounded = GROUNDED.get(key)
    return grounded is None or grounded(a.ground, b.ground)


def implies_undecided(a: Held, b: Held) -> bool:
    """Return True if every spend that fails the policy condition `b` provably fails `a` too.

    Undecidable is not failing. As that can differ between time windows, spending limits qualify only if equal.
    """
    return implies(a, b) and (a.clause.key != "velocity" or a.clause.value == b.clause.value)


# Contradictions.


def refutes(a: Held, b: Held) -> bool:
    """Return True if every spend that meets the policy condition `a` provably fails the condition `b`."""
    if a.clause.key == b.clause.key:
        return _excludes(a, b)
    (first, how), (second, other) = _bound(a.clause.key), _bound(b.clause.key)
    if first != second or not first:
        return False
    if first == "day" and not _same_zone(a.ground, b.ground):
        return False
    low, high = (a.clause.value, b.clause.value) if how == "above" else (b.clause.value, a.clause.value)
    return how != other and isinstance(low, int) and isinstance(high, int) and high <= low


def _bound(key: str) -> tuple[str, str]:
    """Split a condition key such as `fee_up_to` into ("fee", "up_to"). Return ("", "") if it sets no threshold."""
    if key in {"before", "since"}:
        return "day", "up_to" if key == "before" else "above"
    for how in ("up_to", "above"):
        if key.endswith(f"_{how}"):
            return key.removesuffix(f"_{how}"), how
    return "", ""


def _excludes(a: Held, b: Held) -> bool:
    """Return True if two clauses with the same key provably cannot both hold."""
    key, first, second = a.clause.key, a.clause.value, b.clause.value
    if CONDITIONS[key].read is read_flag:
        return first != second
    match first, second:
        case Words(), Words() if key == "asked_by" or (key == "days" and _same_zone(a.ground, b.ground)):
            return first.words.isdisjoint(second.words)
        case Hours(), Hours():
            return _same_zone(a.ground, b.ground) and not any(
                first.holds(minute) and second.holds(minute) for minute in range(24 * 60)
            )
        case Destinations(), Destinations() if key == "pays_only":
            return first.is_apart_from(second)
        case _:
            return False


# Rules. A tier certainly matches if all its clauses hold and one of its `unless` clauses is false (or it has
# none). It may match if none of its clauses is false and not all its `unless` clauses hold.


@dataclass(frozen=True, slots=True)
class Known:
    """A hypothetical spend used to compare policies, described by the tiers it matches (`sure`) or may (`maybe`)."""

    effort: Effort
    sure: tuple[Fit, ...]
    maybe: tuple[Fit, ...] = ()

    @property
    def holding(self) -> list[Held]:
        """The policy conditions that the hypothetical spend is known to meet."""
        return [held for fit in self.sure for held in fit.clauses]

    @property
    def not_failing(self) -> list[Held]:
        """The policy conditions that the hypothetical spend either meets or leaves undecidable."""
        return [held for fit in self.maybe for held in fit.clauses]

    def look(self, *groups: tuple[Clause, ...]) -> None:
        """Deduct the work of examining the conditions in `groups` from the step limit. Raise TooHard if it runs out."""
        known = 1
        for fit in (*self.sure, *self.maybe):
            known += len(fit.tier.clauses) + len(fit.tier.unless)
        self.effort.spend(1 + known * sum([_weight(clause) for group in groups for clause in group]))


def _weight(clause: Clause) -> int:
    """Estimate the steps needed to compare a clause, which grow with the size of its value."""
    match clause.value:
        case Destinations(scripts=scripts):
            return 1 + len(scripts) // 128
        case Words(words=held):
            return 1 + len(held) // 16
        case CoinSet() as coins:
            return 1 + (len(coins.outpoints) + len(coins.paths)) // 16
        case Hours():
            return 100
        case _:
            return 1


def _all_hold(goals: Iterable[Held], holding: list[Held]) -> bool:
    return all(any(implies(held, goal) for held in holding) or _pays_within(goal, holding) for goal in goals)


def _pays_within(goal: Held, holding: list[Held], maybe: Iterable[Held] = ()) -> bool:
    """Return True if `goal` is a `pays_only` with all payees that one in `holding` has in common with another."""
    return any(
        first.shared_with(second).within(wanted)
        for wanted in _only_payees([goal])
        for first in _only_payees([*holding, *maybe])
        for second in _only_payees(holding)
    )


def _only_payees(clauses: list[Held]) -> list[Destinations]:
    values = (held.clause.value for held in clauses if held.clause.key == "pays_only")
    return [value for value in values if isinstance(value, Destinations)]


def _none_fails(goals: Iterable[Held], known: Known) -> bool:
    holding, maybe = known.holding, known.not_failing
    return all(
        any(implies(held, goal) for held in holding)
        or any(implies_undecided(held, goal) for held in maybe)
        or _pays_within(goal, holding, maybe)
        for goal in goals
    )


def fits(goal: Fit, known: Known) -> bool:
    """Return True if the hypothetical spend described by `known` provably matches the policy tier `goal`."""
    known.look(goal.tier.clauses, goal.tier.unless)
    holding = known.holding
    if not _all_hold(goal.clauses, holding):
        return False
    if not goal.unless or any(refutes(held, clause) for clause in goal.unless for held in holding):
        return True
    # If a matching tier has an `unless`, one of those clauses is false. Whichever it is, it must make one of
    # the goal's false too.
    return any(
        fit.unless
        and all(any(implies_undecided(clause, theirs) for clause in goal.unless) for theirs in fit.unless)
        for fit in known.sure
    )


def may_fit(goal: Fit, known: Known) -> bool:
    """Return True if the hypothetical spend `known` provably matches the tier `goal` or leaves it undecidable."""
    known.look(goal.tier.clauses, goal.tier.unless)
    if not _none_fails(goal.clauses, known):
        return False
    if not goal.unless or any(refutes(held, clause) for clause in goal.unless for held in known.holding):
        return True
    # Not all `unless` clauses of a known tier hold. If the goal's would imply them, not all of those hold
    # either.
    return any(fit.unless and _all_hold(fit.unless, goal.unless) for fit in (*known.sure, *known.maybe))


def clash(known: Known) -> bool:
    """Return True if the assumptions in `known` are contradictory, so that no such spend exists."""
    for fit in (*known.sure, *known.maybe):
        known.look(fit.tier.clauses, fit.tier.unless)
    holding = known.holding
    if any(refutes(a, b) for a in holding for b in (*holding, *known.not_failing)):
        return True
    return any(fit.unless and _all_hold(fit.unless, holding) for fit in (*known.sure, *known.maybe))


def denied(rules: Iterable[tuple[Deny, Ground]], known: Known) -> bool:
    """Return True if one of the deny `rules` provably refuses the hypothetical spend described by `known`.

    If `known` includes uncertain tiers (`maybe`), the rule may refuse merely because it cannot be decided.
    """
    for rule, ground in rules:
        known.look(rule.clauses)
        if not rule.unless and _none_fails((Held(clause, ground) for clause in rule.clauses), known):
            return True
    return False


def covers(new: Deny, new_ground: Ground, old: Deny, old_ground: Ground, effort: Effort) -> bool:
    """Return True if deny rule `new` can replace `old`: it refuses the same spends or more, with no less certainty."""
    looks = sum([_weight(clause) for clause in (*new.clauses, *new.unless)])
    effort.spend(1 + looks * (len(old.clauses) + len(old.unless)))
    theirs = [Held(clause, old_ground) for clause in old.clauses]
    if not _each(theirs, [Held(clause, new_ground) for clause in new.clauses]):
        return False
    if not new.unless:
        return True
    excuses = [Held(clause, new_ground) for clause in new.unless]
    return bool(old.unless) and _each(excuses, [Held(clause, old_ground) for clause in old.unless])


def _each(some: list[Held], goals: list[Held]) -> bool:
    return all(any(implies_undecided(held, goal) for held in some) for goal in goals)
