"""The table of all conditions allowed under `when:`, `unless:` and a tier's `limits:`."""

from __future__ import annotations

from policy.judging.facts import Facts
from policy.judging.when.condition import Condition, Said, check
from policy.judging.when.when_amounts import AMOUNTS
from policy.judging.when.when_coins import COINS
from policy.judging.when.when_paying import PAYING
from policy.judging.when.when_people import PEOPLE
from policy.judging.when.when_times import TIMES
from policy.judging.when.when_ways import WAYS
from policy.profile.profile import Clause, Profile

CONDITIONS: dict[str, Condition] = {
    condition.key: condition for condition in (*PAYING, *AMOUNTS, *TIMES, *COINS, *PEOPLE, *WAYS)
}
"""All conditions by key, in the order of the reference page."""


def said_of(clause: Clause, profile: Profile, facts: Facts) -> Said:
    """Check one clause against a spend."""
    return check(CONDITIONS[clause.key], clause, profile, facts)
