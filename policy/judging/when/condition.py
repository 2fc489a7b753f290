"""The definition of a condition: its key, its parser, its check, and an ordering of its values.

A condition is true, false or undecidable. A tier matches only if all its conditions are true. A deny rule
refuses unless one of its conditions is false, so an undecidable condition fails closed in both cases.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from msgspec import Struct

from policy.judging.facts import Facts
from policy.profile.profile import Clause, Profile
from policy.profile.read_values import Context, read_unit
from policy.profile.tree import Node, need_flag
from policy.profile.units import Unit
from policy.profile.values import Value

CHAIN = "this node's own chain backend, or the profile's oracles"
"""The `source` label of conditions and rules that need facts of the chain."""

WHEN = "when"
LIMITS = "limits"


class Said(Struct, frozen=True):
    """The result of testing a spend against a condition: `holds` (None if undecidable) and an explanatory `text`."""

    holds: bool | None
    text: str


@dataclass(frozen=True, slots=True)
class Condition:
    """The definition of one kind of rule condition: a key allowed under `when:`, `unless:` or a tier's `limits:`.

    `narrower(a, b)` is True if every spend that matches value `a` also matches `b`. `places` lists the sections
    that accept the key (`when` also stands for `unless`). `source` describes where the checked fact comes from.
    """

    key: str
    tag: str
    meaning: str
    example: str
    source: str
    read: Callable[[Node, Context], Value]
    check: Callable[[Value, Profile, Facts], Said]
    narrower: Callable[[Value, Value], bool]
    places: frozenset[str] = frozenset({WHEN})


def typed[V: Value](
    kind: type[V], check: Callable[[V, Profile, Facts], Said]
) -> Callable[[Value, Profile, Facts], Said]:
    """Adapt a condition's `check`, written for values of type `kind`, to the generic signature of `Condition.check`."""

    def run(value: Value, profile: Profile, facts: Facts) -> Said:
        assert isinstance(value, kind)
        return check(value, profile, facts)

    return run


def ordered[V: Value](kind: type[V], narrower: Callable[[V, V], bool]) -> Callable[[Value, Value], bool]:
    """Adapt a strictness comparison of two `kind` values to `Condition.narrower`. Other types compare as False."""

    def run(a: Value, b: Value) -> bool:
        return isinstance(a, kind) and isinstance(b, kind) and narrower(a, b)

    return run


Measure = Callable[[Profile, Facts], "int | str"]
"""A function that measures a spend, or returns a string explaining why it cannot."""


def _bound(
    measure: Measure, what: str, unit: Unit[int], *, upper: bool
) -> Callable[[int, Profile, Facts], Said]:
    def check(limit: int, profile: Profile, facts: Facts) -> Said:
        amount = measure(profile, facts)
        if isinstance(amount, str):
            return Said(None, amount)
        fact = f"{what} {unit.show(amount)}"
        if amount > limit:
            return Said(not upper, f"{fact}, more than {unit.show(limit)}")
        return Said(
            upper,
            f"{fact}; the maximum is {unit.show(limit)}"
            if upper
            else f"{fact}, not above {unit.show(limit)}",
        )

    return check


def measured(
    name: str,
    unit: Unit[int],
    measure: Measure,
    what: str,
    meaning: str,
    source: str,
    *,
    tags: tuple[str, str],
) -> tuple[Condition, Condition]:
    """Define a pair of policy conditions, such as `fee_up_to` and `fee_above`, that compare `measure` to a
    threshold.

    `what` names the quantity in verdict reasons, and `meaning` names it in the documentation. The `_up_to` form
    is also allowed under a tier's `limits:`.
    """
    read = read_unit(unit)
    example = unit.example.split("`")[1]
    return (
        Condition(
            f"{name}_up_to", tags[0], f"{meaning} no more than this", example, source, read,
            typed(int, _bound(measure, what, unit, upper=True)), ordered(int, lambda a, b: a <= b),
            frozenset({WHEN, LIMITS}),
        ),
        Condition(
            f"{name}_above", tags[1], f"{meaning} more than this", example, source, read,
            typed(int, _bound(measure, what, unit, upper=False)), ordered(int, lambda a, b: a >= b),
        ),
    )  # fmt: skip


def at_least(
    key: str, unit: Unit[int], measure: Measure, what: str, meaning: str, source: str, *, tag: str
) -> Condition:
    """Build the condition `key`, which holds if `measure` of a spend is at least the value given in the profile."""

    def run(least: int, profile: Profile, facts: Facts) -> Said:
        amount = measure(profile, facts)
        if isinstance(amount, str):
            return Said(None, amount)
        return Said(amount >= least, f"{what} {unit.show(amount)}; the minimum is {unit.show(least)}")

    return Condition(
        key, tag, f"{meaning} at least this", unit.example.split("`")[1], source, read_unit(unit), typed(int, run),
        ordered(int, lambda a, b: a >= b), frozenset({WHEN, LIMITS}),
    )  # fmt: skip


def flag(key: str, tag: str, meaning: str, source: str, check: Callable[[Profile, Facts], Said]) -> Condition:
    """Build a boolean condition, written `KEY: true` or `KEY: false`."""

    def run(value: Value, profile: Profile, facts: Facts) -> Said:
        result = check(profile, facts)
        return result if value or result.holds is None else Said(not result.holds, result.text)

    return Condition(key, tag, meaning, "true", source, read_flag, run, lambda a, b: a == b)


def read_flag(node: Node, _context: Context) -> Value:
    """Parse `true` or `false` as 1 or 0."""
    return int(need_flag(node))


def check(condition: Condition, clause: Clause, profile: Profile, facts: Facts) -> Said:
    """Test a spend against one condition. On an exception, return undecidable and reveal only the exception's type."""
    try:
        return condition.check(clause.value, profile, facts)
    except Exception as error:
        return Said(None, f"it cannot be decided ({type(error).__name__})")
