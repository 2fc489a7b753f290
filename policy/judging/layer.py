"""Judges a spend under one policy file, without its base: the rules, the deny rules and the tiers."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct
from msgspec.structs import replace

from policy.judging import tags
from policy.judging.asked import has_allowance, was_asked
from policy.judging.deciding import Decided, decide
from policy.judging.facts import Facts
from policy.judging.registry import RULES, Check
from policy.judging.role_waits import with_role_wait
from policy.judging.rules import Finding
from policy.judging.when.condition import Said
from policy.judging.when.conditions import CONDITIONS, said_of
from policy.profile.actions import Action
from policy.profile.profile import Clause, Deny, Profile, Tier
from policy.verdict import Outcome, Reason
from taproot import Spend

MAX_FINDINGS = 16
"""The maximum number of violations kept per rule. Reasons are stored, and each of 1,000 outputs could add one."""

_CHECKS = tuple((tag.name, tag.check) for tag in RULES if tag.check is not None)


class Layer(Struct, frozen=True):
    """How one policy file judged a spend, before merging with its parent profile. `decided` has the tiers' results.

    `asked` is True if the file's allowances leave the spend out, and None if it has no allowance.
    `asks_somebody` is True if its tier demands an approval that no grant has replaced.
    """

    reasons: tuple[Reason, ...]
    decided: tuple[Decided, ...] = ()
    notices: tuple[str, ...] = ()
    freezes: bool = False
    asked: bool | None = None
    asks_somebody: bool = False


def error_reason(tag: str, error: Exception, line: int = 0) -> Reason:
    """Turn an exception in a rule into a refusal. Omit the exception's message, which may contain hostile text."""
    return Reason(tag, line, f"cannot be decided ({type(error).__name__})", Outcome.REFUSE)


def judge_layer(profile: Profile, facts: Facts) -> Layer:
    """Judge a spend under one file. Whatever cannot be decided counts against the spend."""
    denied = [(rule, hit) for rule in profile.deny if (hit := deny_hit(rule, profile, facts)) is not None]
    tiers = matching_tiers(profile, facts)
    fitting = tiers.fitting
    notifying = [rule.name for rule, _ in denied if rule.notify]
    notifying += [fitting.name] if fitting is not None and fitting.notify else []
    decided = () if fitting is None else (apply_tier(fitting, profile, facts),)
    asked = fitting is not None and all(was_asked(fitting, result, facts) for result in decided)
    undecided = tuple(_undecided_requirements(tier, profile, facts) for tier in tiers.undecided)
    return Layer(
        (
            *rule_reasons(profile, facts),
            *(Reason(tags.DENY, rule.line, hit.text, Outcome.REFUSE) for rule, hit in denied),
            *tiers.missed,
        ),
        (*decided, *undecided),
        tuple(f"rule `{name}` of {profile.name} matched a spend" for name in notifying),
        # An undecidable rule refuses the spend, but is not enough to freeze the wallet.
        any(result.freezes for result in decided) or any(rule.freeze and hit.surely for rule, hit in denied),
        asked if has_allowance(profile) else None,
        fitting is not None and any(_asks_somebody(fitting, result) for result in decided),
    )


def _asks_somebody(tier: Tier, decided: Decided) -> bool:
    ask = tier.then.ask
    return ask is not None and (
        not decided.grant or tier.then.grant or bool(ask.people.groups or ask.distinct)
    )


def rule_reasons(profile: Profile, facts: Facts) -> list[Reason]:
    """Run the rules that apply to every spend, and return their findings."""
    return findings_of(_checks_for(facts.spend, is_loan=facts.is_loan), profile, facts)


def findings_of(checks: Iterable[tuple[str, Check]], profile: Profile, facts: Facts) -> list[Reason]:
    """Run some rules, each given with its tag, and return their findings. A rule that raises refuses."""
    reasons: list[Reason] = []
    for tag, check in checks:
        before = len(reasons)
        try:
            for finding in check(profile, facts):
                reasons.append(_reason(tag, finding, facts))
                if len(reasons) - before == MAX_FINDINGS:
                    break
        except Exception as error:
            reasons[before:] = [error_reason(tag, error)]
    return reasons


def _checks_for(spend: object, *, is_loan: bool) -> tuple[tuple[str, Check], ...]:
    if isinstance(spend, Spend) and spend.channel_payment is not None:
        from policy.judging.lightning.payments import (  # imported late: most wallets have no channels
            BUDGETS,
            CHECKS,
        )

        return tuple(row for row in CHECKS if row[0] not in BUDGETS) if is_loan else CHECKS
    return _CHECKS


def _reason(tag: str, finding: Finding, facts: Facts) -> Reason:
    if finding.lacks_chain and (unknown := facts.chain_unknown) is not None:
        return Reason(unknown.tag, finding.line, f"{finding.text}: {unknown.text}", Outcome.WAIT)
    return Reason(tag, finding.line, finding.text, Outcome.REFUSE)


class Hit(Struct, frozen=True):
    """A deny rule's refusal of a spend. `surely` is False if the rule refused only because a fact was missing."""

    text: str
    surely: bool


def _all(results: Iterable[Said]) -> bool | None:
    """Return the three-valued AND of `results`, with None for undecidable. Stop at the first that is false."""
    holds: bool | None = True
    for result in results:
        if result.holds is False:
            return False
        holds = holds and result.holds
    return holds


def deny_hit(rule: Deny, profile: Profile, facts: Facts) -> Hit | None:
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
    return Hit(f"{text}; and {', '.join(lacking)}" if lacking else text, holds is True and exempt is False)


class Tiers(Struct, frozen=True):
    """The first tier that certainly matches a spend, and the undecidable tiers before it.

    If no tier matches, `missed` has the reasons why each did not.
    """

    fitting: Tier | None
    missed: tuple[Reason, ...] = ()
    undecided: tuple[Tier, ...] = ()


def matching_tiers(profile: Profile, facts: Facts) -> Tiers:
    """Find the first tier that matches a spend. A profile without tiers leaves the decision to its parent, if any."""
    if facts.is_loan:
        return Tiers(Tier("channels.loop_out", (), (), Action(), 0))
    if not profile.tiers and profile.base is not None:
        return Tiers(None)
    if not profile.tiers:
        text = "the profile has no tiers, so it approves nothing"
        return Tiers(None, (Reason(tags.NO_TIER, profile.tiers_line, text, Outcome.REFUSE),))
    undecided: list[Tier] = []
    for tier in profile.tiers:
        if fits := tier_fits(tier, profile, facts):
            return Tiers(tier, (), tuple(undecided))
        if fits is None:
            undecided.append(tier)
    missed = (reason for tier in profile.tiers for reason in why_not(tier, profile, facts))
    return Tiers(None, tuple(missed), tuple(undecided))


def tier_fits(tier: Tier, profile: Profile, facts: Facts) -> bool | None:
    """Return whether a tier matches a spend, or None if that cannot be decided."""
    fits = _all(said_of(clause, profile, facts) for clause in tier.clauses)
    if fits is False:
        return False
    exempt = _all(said_of(clause, profile, facts) for clause in tier.unless) if tier.unless else False
    return False if exempt else (fits is True and exempt is False) or None


def why_not(tier: Tier, profile: Profile, facts: Facts) -> list[Reason]:
    """Return why a tier does not certainly match: its conditions, or else its `unless`."""
    if missed := _misses(tier, tier.clauses, "does not match", profile, facts):
        return missed
    exceptions = " and ".join(said_of(clause, profile, facts).text for clause in tier.unless)
    text = f"tier `{tier.name}` does not match: {exceptions}"
    return [Reason(tags.UNLESS, tier.unless[0].line, text, Outcome.REFUSE, tier=tier.name)]


def _misses(
    tier: Tier, clauses: tuple[Clause, ...], what: str, profile: Profile, facts: Facts
) -> list[Reason]:
    return [
        Reason(
            CONDITIONS[clause.key].tag,
            clause.line,
            f"tier `{tier.name}` {what}: {result.text}",
            Outcome.REFUSE,
            tier=tier.name,
        )
        for clause in clauses
        if (result := said_of(clause, profile, facts)).holds is not True
    ]


def apply_tier(tier: Tier, profile: Profile, facts: Facts) -> Decided:
    """Check a matching tier's limits and apply its action."""
    broken = tuple(_misses(tier, tier.limits, "refuses", profile, facts))
    try:
        decided = with_role_wait(decide(tier, profile, facts), tier, facts)
    except Exception as error:
        decided = Decided((error_reason(tags.TIER, error, tier.line),))
    decided = replace(decided, reasons=tuple(replace(reason, tier=tier.name) for reason in decided.reasons))
    return (
        decided
        if not broken
        else Decided((*broken, *decided.reasons), decided.conditions, freezes=decided.freezes)
    )


def _undecided_requirements(tier: Tier, profile: Profile, facts: Facts) -> Decided:
    """Apply the restrictions of a tier that might match, so that a missing fact cannot select a laxer later tier."""
    decided = apply_tier(tier, profile, facts)
    results = (said_of(clause, profile, facts) for clause in (*tier.clauses, *tier.unless))
    why = " and ".join(dict.fromkeys(result.text for result in results if result.holds is None))
    demands = tuple(
        replace(reason, text=f"{reason.text}; cannot decide whether that tier matches: {why}")
        for reason in decided.reasons
        if reason.outcome is not Outcome.APPROVE
    )
    return replace(decided, reasons=demands, freezes=False)
