"""Says why a policy asks for an approval, and whom it asks, as codes and numbers that an app can word."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from msgspec import structs

from policy.budget.bookings import WALLET
from policy.explaining.budgets import MEASURES, stand
from policy.judging import velocity
from policy.judging.facts import Facts
from policy.judging.granting import covering, left_of
from policy.judging.judge import judge
from policy.judging.layer import matching_tiers
from policy.judging.passed_over import restored_budget
from policy.judging.rescuing import is_rescue
from policy.judging.when.condition import CHAIN
from policy.judging.when.conditions import CONDITIONS, said_of
from policy.profile.actions import Action
from policy.profile.profile import Clause, Profile, Tier
from policy.profile.windows import Rolling, Velocity

__all__ = ["Cause", "asked_because", "tier_of", "tiers_beyond_budget"]

Cause = dict[str, str | int]
"""`why` is `amount`, `payee`, `budget`, `restored`, `fee`, `balance`, `chain`, `always`, `people` or `other`.

It may have `limit_sats`, `window_ms`, and `more_ms`, the time until some of a used budget is free again. `chain` means
that the node has no fresh view of the chain, and `restored` that a budget counts as used up because the node is new or
was restored. That may last for `after_date_ms` from when the date is confirmed.

`why` is `grant` if a grant covers the spend, so that only a phone asks, and `grant-clock` if it would with a confirmed
clock. Both have the `grant`'s name, `left_sats` and `left_payments`. `grant-used` means that the grants of the
paid offer are used up, over, revoked or possibly lost. `frozen` means that the wallet is frozen, and the spend
pays only the wallet itself. `removed` means that a payee was removed, which no tier or grant pays unasked.
"""

_AMOUNT = frozenset({"sent_up_to", "total_up_to", "each_up_to"})
_PAYEE = frozenset({"pays_only", "paid_before", "listed_for"})
_FEE = frozenset({"fee_up_to", "fee_rate_up_to", "fee_share_up_to"})
_BALANCE = frozenset({"balance_share_up_to", "keeps"})
_ONLY_A_LIMIT = ({"amount"}, {"budget"}, {"restored"})
_ONLY_THE_CHAIN: tuple[list[Cause], ...] = ([{"why": "balance"}], [{"why": "chain"}])


def asked_because(profile: Profile, facts: Facts) -> list[Cause]:
    """Return what keeps a spend out of the nearest tier that would ask for less, or for nothing."""
    pays_removed = facts.removed and not is_rescue(profile, facts.spend)
    causes: list[Cause] = [{"why": "removed"}] if pays_removed else []
    if not causes and (granted := _granted(profile, facts)):
        return [granted]
    if facts.needs_grant and covering(profile, facts).grant is None:
        causes.append({"why": "grant-used"})
    if facts.frozen and facts.stays_in_wallet:
        causes.append({"why": "frozen"})
    for layer, tier in _matching(profile, facts):
        if (ask := tier.then.ask) is not None:
            causes += _nearest_miss(layer, tier, facts) + _own_causes(layer, tier, facts)
            causes += [{"why": "people"}] if ask.people.groups or ask.distinct else []
    return _distinct(causes) or [{"why": "always"}]


def tiers_beyond_budget(profile: Profile, facts: Facts) -> list[Tier]:
    """Return the next tier, if the spend's tier has a budget that a node may have used up."""
    return [
        layer.tiers[layer.tiers.index(tier) + 1]
        for layer, tier in _matching(profile, facts)
        if tier in layer.tiers[:-1] and any(isinstance(clause.value, Velocity) for clause in tier.clauses)
    ]


def tier_of(profile: Profile, facts: Facts) -> str:
    """Return the name of the tier that certainly matches a spend, in the profile or else in a base, or ""."""
    name = "" if (tier := matching_tiers(profile, facts).fitting) is None else tier.name
    return name or ("" if profile.base is None else tier_of(profile.base, facts))


def _granted(profile: Profile, facts: Facts) -> Cause | None:
    if not facts.grants or facts.clock is None or facts.book is None:
        return None
    # A phone distrusts its clock after each unlock, until the passkey of the next approval confirms the date.
    trusting = structs.replace(facts, clock=structs.replace(facts.clock, in_doubt=False))
    booking = judge(profile, trusting).booking
    grant = next((grant for grant in facts.grants if booking is not None and grant.id == booking.grant), None)
    if grant is None:
        return None
    left, why = (
        left_of(grant, profile, facts.wallet, facts.book),
        "grant-clock" if facts.clock.in_doubt else "grant",
    )
    return {"why": why, "grant": grant.name, "left_sats": left.sum_sats, "left_payments": left.payments}


def _matching(profile: Profile | None, facts: Facts) -> Iterator[tuple[Profile, Tier]]:
    """Yield each file's tier that certainly matches, and then the undecidable ones before it."""
    while profile is not None:
        tiers = matching_tiers(profile, facts)
        yield from ((profile, tier) for tier in (tiers.fitting, *tiers.undecided) if tier is not None)
        profile = profile.base


def _own_causes(profile: Profile, asking: Tier, facts: Facts) -> list[Cause]:
    """Return why a tier that asks may match, if it is undecidable or is for a large share of the balance."""
    is_large = any(clause.key == "balance_share_above" for clause in asking.clauses)
    return [{"why": "balance"}] if is_large and facts.chain is not None else _misses(asking, profile, facts)


def _nearest_miss(profile: Profile, asking: Tier, facts: Facts) -> list[Cause]:
    earlier = profile.tiers[: profile.tiers.index(asking)]
    misses = [_misses(tier, profile, facts) for tier in earlier if tier.then == Action()]
    # The balance can also keep a spend out of a tier that asks for less.
    only_chain = [
        causes
        for tier in earlier
        if tier.then != Action() and (causes := _misses(tier, profile, facts)) in _ONLY_THE_CHAIN
    ]
    asking_misses = (_misses(tier, profile, facts) for tier in earlier if tier.then.ask is not None)
    exceeded = [causes for causes in asking_misses if {cause["why"] for cause in causes} in _ONLY_A_LIMIT]

    def distance(causes: list[Cause]) -> tuple[int, int]:
        return len(causes), -sum(int(cause["limit_sats"]) for cause in causes if cause["why"] == "amount")

    return min(only_chain or exceeded[-1:] or misses, key=distance, default=[])


def _misses(tier: Tier, profile: Profile, facts: Facts) -> list[Cause]:
    """Return why a tier does not match, or nothing if it does."""
    results = [(clause, said_of(clause, profile, facts).holds) for clause in tier.clauses]
    # Such an amount may exceed even an unused budget, and an untrusted clock leaves the budget unknown.
    if any(clause.key in _AMOUNT and holds is False for clause, holds in results):
        results = [(clause, holds) for clause, holds in results if not isinstance(clause.value, Velocity)]
    causes: list[Cause] = [
        _undecided(clause, facts)
        if holds is None and not (isinstance(clause.value, Velocity) and facts.book is not None)
        else _cause(clause, profile, facts)
        for clause, holds in results
        if not holds
    ]
    if tier.unless and all(said_of(clause, profile, facts).holds is not False for clause in tier.unless):
        causes += _excepted(tier, profile, facts)
    return _distinct(causes)


def _excepted(tier: Tier, profile: Profile, facts: Facts) -> list[Cause]:
    """Return why a tier's `unless` holds or may hold."""
    undecided = [clause for clause in tier.unless if said_of(clause, profile, facts).holds is None]
    if facts.chain is not None and any(clause.key == "balance_share_above" for clause in tier.unless):
        return [{"why": "balance"}]
    return [_undecided(clause, facts) for clause in undecided or tier.unless]


def _undecided(clause: Clause, facts: Facts) -> Cause:
    lacks_view = facts.chain_unknown is not None and CONDITIONS[clause.key].source == CHAIN
    return {"why": "chain" if lacks_view else "other"}


def _cause(clause: Clause, profile: Profile, facts: Facts) -> Cause:
    if clause.key in _AMOUNT and isinstance(clause.value, int):
        return {"why": "amount", "limit_sats": clause.value}
    if clause.key in _BALANCE:
        return {"why": "balance"}
    if isinstance(clause.value, Velocity):
        return _budget(clause.value, profile, facts)
    return {"why": "payee" if clause.key in _PAYEE else "fee" if clause.key in _FEE else "other"}


def _budget(rule: Velocity, profile: Profile, facts: Facts) -> Cause:
    """Name the wallet's sum only if that is used up, rather than the count or the fees."""
    restored = restored_budget(rule, facts)
    is_restored = restored is not None
    cause: Cause = {"why": "restored" if is_restored else "budget"}
    only_sum = replace(rule, count=None, fees_sats=None, recipients=None)
    if rule.sum_sats is not None and not is_restored and velocity.kept(only_sum, profile, facts) is not None:
        cause["limit_sats"] = rule.sum_sats
    if isinstance(rule.window, Rolling):
        cause["window_ms"] = rule.window.length_ms
    if restored is not None and restored.after_date_ms:
        cause["after_date_ms"] = restored.after_date_ms
    elif rule.per is None and facts.clock is not None and facts.book is not None:
        state = stand(profile, "", rule, MEASURES[0], WALLET, "", facts.wallet, facts.clock, facts.book)
        # Waiting does not help a spend that is larger than the whole budget.
        if state.more_ms is not None and (rule.sum_sats is None or facts.leaving_sats <= state.part):
            cause["more_ms"] = state.more_ms
    return cause


def _distinct(causes: list[Cause]) -> list[Cause]:
    return [cause for index, cause in enumerate(causes) if cause not in causes[:index]]
