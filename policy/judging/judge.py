"""Judges a spend: runs every rule, keeps every reason, and returns the strictest outcome.

Everything fails closed. A rule that raises refuses, and an undecidable deny rule applies. An undecidable tier
approves nothing, and its requirements are added to those of the tier that does match, so missing facts never
make a judgement more permissive. A spend that nothing approves is refused. A profile and its base are both
judged, and the stricter outcome wins.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import reduce

from msgspec import Struct
from msgspec.structs import replace

from policy.judging import tags
from policy.judging.condition import Said
from policy.judging.conditions import CONDITIONS, said_of
from policy.judging.deciding import Decided, decide
from policy.judging.facts import Facts, WalletFacts
from policy.judging.refunding import with_refund
from policy.judging.registry import RULES
from policy.judging.rescuing import with_rescue
from policy.judging.role_waits import next_to_end, with_role_wait
from policy.profile.profile import Clause, Deny, Profile, Tier
from policy.profile.spend_words import describe
from policy.quorum import NO_DEMANDS, Conditions
from policy.verdict import Judgement, Outcome, Reason, strictest

MAX_FINDINGS = 16
"""The maximum number of violations kept per rule. Reasons are stored, and each of 1,000 outputs could add one."""


class _Layer(Struct, frozen=True):
    """How one policy file judged a spend, before merging with its parent profile. `decided` has the tiers' results."""

    reasons: tuple[Reason, ...]
    decided: tuple[Decided, ...] = ()
    notices: tuple[str, ...] = ()
    freezes: bool = False


def judge(profile: Profile, facts: Facts) -> Judgement:
    """Judge a spend under a profile. Deterministic; never raises.

    An approval satisfies only a tier's `ask`. All other rules still apply to an approved spend.
    """
    return with_refund(with_rescue(profile, facts, _judged), profile, facts, _judged)


def _judged(profile: Profile, facts: Facts) -> Judgement:
    layers = [_layer(profile, facts), *(_prefixed(_layer(base, facts), base) for base in _bases(profile))]
    decided = [result for layer in layers for result in layer.decided]
    conditions, unsatisfiable = _conditions(decided, profile, facts)
    reasons = [*(reason for layer in layers for reason in layer.reasons), *unsatisfiable]
    reasons += [reason for result in decided for reason in result.reasons]
    reasons += [*_owner(facts), *_one_grant(decided)]
    outcome = strictest(reason.outcome for reason in reasons)
    asks = outcome is not Outcome.REFUSE and any(result.asks_owner for result in decided)
    question: tuple[str, ...] = ()
    booking = None
    try:
        if outcome is Outcome.APPROVE and facts.clock is not None:
            booking = facts.booking(
                facts.clock.now_ms, next((result.grant for result in decided if result.grant), b"")
            )
        question = describe(facts.spend) if asks else ()
    except Exception as error:
        outcome, asks = Outcome.REFUSE, False
        reasons.append(_error_reason(tags.ASK, error))
    refused = outcome is Outcome.REFUSE
    waits = [result.wait_until_ms for result in decided if result.wait_until_ms is not None]
    return Judgement(
        outcome,
        tuple(sorted(reasons, key=lambda reason: -reason.outcome)),
        conditions,
        profile.digest,
        booking,
        question,
        asks_owner=asks,
        asks_people=() if refused else tuple(who for result in decided for who in result.asks_people),
        number=asks and any(result.number for result in decided),
        unlocked=asks and all(result.unlocked for result in decided if result.asks_owner),
        wait_until_ms=None if refused else max(waits, default=None),
        notices=tuple(notice for layer in layers for notice in layer.notices),
        freezes=any(layer.freezes for layer in layers),
        role_wait=None if refused else next_to_end(decided),
    )


def _bases(profile: Profile) -> Iterator[Profile]:
    while profile.base is not None:
        profile = profile.base
        yield profile


def _prefixed(layer: _Layer, base: Profile) -> _Layer:
    """Prefix the reasons from a parent profile with that profile's name, to show which file their line numbers cite."""

    def named(reasons: tuple[Reason, ...]) -> tuple[Reason, ...]:
        return tuple(replace(reason, text=f"{base.name}: {reason.text}") for reason in reasons)

    decided = tuple(replace(result, reasons=named(result.reasons)) for result in layer.decided)
    return replace(layer, reasons=named(layer.reasons), decided=decided)


def _error_reason(tag: str, error: Exception, line: int = 0) -> Reason:
    """Turn an exception in a rule into a refusal. Omit the exception's message, which may contain hostile text."""
    return Reason(tag, line, f"cannot be decided ({type(error).__name__})", Outcome.REFUSE)


def _layer(profile: Profile, facts: Facts) -> _Layer:
    denied = [(rule, hit) for rule in profile.deny if (hit := _hit(rule, profile, facts)) is not None]
    tiers = _tiers(profile, facts)
    fitting = tiers.fitting
    notifying = [rule.name for rule, _ in denied if rule.notify]
    notifying += [fitting.name] if fitting is not None and fitting.notify else []
    decided = () if fitting is None else (_decided(fitting, profile, facts),)
    undecided = tuple(_undecided_requirements(tier, profile, facts) for tier in tiers.undecided)
    return _Layer(
        (
            *_rules(profile, facts),
            *(Reason(tags.DENY, rule.line, hit.text, Outcome.REFUSE) for rule, hit in denied),
            *tiers.missed,
        ),
        (*decided, *undecided),
        tuple(f"rule `{name}` of {profile.name} matched a spend" for name in notifying),
        # An undecidable rule refuses the spend, but is not enough to freeze the wallet.
        any(result.freezes for result in decided) or any(rule.freeze and hit.surely for rule, hit in denied),
    )


def _rules(profile: Profile, facts: Facts) -> list[Reason]:
    reasons: list[Reason] = []
    for tag in RULES:
        assert tag.check is not None
        before = len(reasons)
        try:
            for finding in tag.check(profile, facts):
                reasons.append(Reason(tag.name, finding.line, finding.text, Outcome.REFUSE))
                if len(reasons) - before == MAX_FINDINGS:
                    break
        except Exception as error:
            reasons[before:] = [_error_reason(tag.name, error)]
    return reasons


class _Hit(Struct, frozen=True):
    """A deny rule's refusal of a spend. `surely` is False if the rule refused only because a fact was missing."""

    text: str
    surely: bool


def _all(results: tuple[Said, ...]) -> bool | None:
    """Return the three-valued AND of `results`, with None for undecidable."""
    if any(result.holds is False for result in results):
        return False
    return None if any(result.holds is None for result in results) else True


def _hit(rule: Deny, profile: Profile, facts: Facts) -> _Hit | None:
    """Test a spend against a deny rule. Return the refusal, or None if the rule certainly does not apply."""
    results = tuple(said_of(clause, profile, facts) for clause in rule.clauses)
    holds = _all(results)
    if holds is False:
        return None
    exceptions = tuple(said_of(clause, profile, facts) for clause in rule.unless)
    exempt = _all(exceptions) if exceptions else False
    if exempt is True:
        return None
    text = f"rule `{rule.name}`: {' and '.join(result.text for result in results)}"
    lacking = [result.text for result in exceptions if result.holds is not True]
    return _Hit(f"{text}; and {', '.join(lacking)}" if lacking else text, holds is True and exempt is False)


class _Tiers(Struct, frozen=True):
    """The first tier that certainly matches a spend, and the undecidable tiers before it.

    If no tier matches, `missed` has the reasons why each did not.
    """

    fitting: Tier | None
    missed: tuple[Reason, ...] = ()
    undecided: tuple[Tier, ...] = ()


def _tiers(profile: Profile, facts: Facts) -> _Tiers:
    """Find the first tier that matches a spend. A profile without tiers leaves the decision to its parent, if any."""
    if not profile.tiers and profile.base is not None:
        return _Tiers(None)
    if not profile.tiers:
        text = "the profile has no tiers, so it approves nothing"
        return _Tiers(None, (Reason(tags.NO_TIER, profile.tiers_line, text, Outcome.REFUSE),))
    missed: list[Reason] = []
    undecided: list[Tier] = []
    for tier in profile.tiers:
        fits = _all(tuple(said_of(clause, profile, facts) for clause in tier.clauses))
        exceptions = tuple(said_of(clause, profile, facts) for clause in tier.unless)
        exempt = _all(exceptions) if exceptions else False
        if fits is True and exempt is False:
            return _Tiers(tier, (), tuple(undecided))
        if fits is not False and exempt is not True:
            undecided.append(tier)
        missed += _misses(tier, tier.clauses, "does not match", profile, facts)
        if fits is True:
            text = f"tier `{tier.name}` does not match: {' and '.join(result.text for result in exceptions)}"
            missed.append(Reason(tags.UNLESS, tier.unless[0].line, text, Outcome.REFUSE))
    return _Tiers(None, tuple(missed), tuple(undecided))


def _misses(
    tier: Tier, clauses: tuple[Clause, ...], what: str, profile: Profile, facts: Facts
) -> list[Reason]:
    return [
        Reason(
            CONDITIONS[clause.key].tag,
            clause.line,
            f"tier `{tier.name}` {what}: {result.text}",
            Outcome.REFUSE,
        )
        for clause in clauses
        if (result := said_of(clause, profile, facts)).holds is not True
    ]


def _decided(tier: Tier, profile: Profile, facts: Facts) -> Decided:
    """Check a matching tier's limits and apply its action."""
    broken = tuple(_misses(tier, tier.limits, "refuses", profile, facts))
    try:
        decided = with_role_wait(decide(tier, profile, facts), tier, facts.age)
    except Exception as error:
        decided = Decided((_error_reason(tags.TIER, error, tier.line),))
    return (
        decided
        if not broken
        else Decided((*broken, *decided.reasons), decided.conditions, freezes=decided.freezes)
    )


def _undecided_requirements(tier: Tier, profile: Profile, facts: Facts) -> Decided:
    """Apply the restrictions of a tier that might match, so that a missing fact cannot select a laxer later tier."""
    decided = _decided(tier, profile, facts)
    demands = tuple(
        replace(reason, text=f"{reason.text}; cannot decide whether that tier matches")
        for reason in decided.reasons
        if reason.outcome is not Outcome.APPROVE
    )
    return replace(decided, reasons=demands, freezes=False)


# Checks across all layers.


def _owner(facts: Facts) -> list[Reason]:
    try:
        if facts.owner_said is not None and not facts.owner_said.yes:
            return [Reason(tags.OWNER_NO, 0, "the owner rejected this spend", Outcome.REFUSE)]
    except Exception as error:
        return [_error_reason(tags.OWNER_NO, error)]
    return []


def _one_grant(decided: list[Decided]) -> list[Reason]:
    """Refuse a spend that needs two grants (pre-approvals), because it could be charged to only one of them."""
    if len({result.grant for result in decided if result.grant}) < 2:
        return []
    return [Reason(tags.GRANT, 0, "it would need two different grants at once", Outcome.REFUSE)]


def _conditions(decided: list[Decided], profile: Profile, facts: Facts) -> tuple[Conditions, list[Reason]]:
    """Merge the tiers' requirements on who must sign. Also return a refusal for each one that cannot be met."""
    try:
        demands = (result.conditions for result in decided)
        lasting = reduce(Conditions.with_these, demands, Conditions(facts.wallet.approvals))
        awaited = tuple(role for result in decided for role in result.awaited_roles)
        conditions = lasting.with_these(Conditions(0, awaited))
        if conditions.too_many:
            text = "the combined quorum requirements are too many to fit in a verdict"
            return NO_DEMANDS, [Reason(tags.QUORUM_NODES, 0, text, Outcome.REFUSE)]
        # An awaited role may be vacant: the request then waits as it does for a node that is off.
        return conditions, list(_unsatisfiable(lasting, profile, facts.wallet))
    except Exception as error:
        return NO_DEMANDS, [_error_reason(tags.QUORUM_NODES, error)]


def _unsatisfiable(conditions: Conditions, profile: Profile, wallet: WalletFacts) -> Iterator[Reason]:
    """Yield a refusal for each requirement on the signers that no quorum including this node could ever meet."""
    if conditions.need_nodes > wallet.most:
        text = f"{conditions.need_nodes} nodes are needed, but only {wallet.most} can sign this together"
        yield Reason(tags.QUORUM_NODES, 0, text, Outcome.REFUSE)
    if wallet.signing_roles:
        for role in sorted(set(conditions.roles) - set(wallet.signing_roles)):
            yield Reason(tags.QUORUM_ROLES, 0, f"no node has role {role}", Outcome.REFUSE)
        if any(set(wallet.signing_roles) <= {"", *never} for never in conditions.never_only):
            text = "`never_only` excludes every quorum that could sign this"
            yield Reason(tags.QUORUM_NEVER, 0, text, Outcome.REFUSE)
    for role, digests in conditions.policies:
        if role == wallet.me and profile.digest not in digests:
            text = f"this node has role {role}, but its policy is not one of those listed for that role"
            yield Reason(tags.QUORUM_POLICY, 0, text, Outcome.REFUSE)
