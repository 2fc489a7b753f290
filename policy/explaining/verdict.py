"""Explains a verdict: the outcome, each reason with its rule and line, and what would change it."""

from __future__ import annotations

from dataclasses import dataclass

from policy.explaining.advice import advice
from policy.explaining.grounds import layer_of
from policy.explaining.prose import quorum_words
from policy.judging.facts import Facts
from policy.judging.passed_over import passed_over
from policy.profile.profile import Profile
from policy.quorum import Conditions
from policy.verdict import Judgement, Outcome, Reason

_HEADS = {
    Outcome.REFUSE: "refused",
    Outcome.WAIT: "waits",
    Outcome.ASK: "asks",
    Outcome.APPROVE: "approved",
}


@dataclass(frozen=True, slots=True)
class Explained:
    """One reason for a verdict, with advice on what would change it ("" if the reason is an approval).

    `line` is the rule's line number. If the policy has several files, `profile` names the rule's file, if
    known.
    """

    outcome: Outcome
    tag: str
    line: int
    text: str
    advice: str
    profile: str = ""


def explained(judgement: Judgement, profile: Profile, facts: Facts) -> tuple[Explained, ...]:
    """Return the distinct reasons of a judgement with their advice, strictest first."""
    reasons = [
        Explained(
            reason.outcome,
            reason.tag,
            reason.line,
            reason.text,
            "" if reason.outcome is Outcome.APPROVE else advice(reason, profile, facts),
            _whose(reason, profile),
        )
        for reason in judgement.reasons
    ]
    return tuple(dict.fromkeys(reasons))


def _whose(reason: Reason, profile: Profile) -> str:
    layer = None if profile.base is None else layer_of(reason, profile)
    return "" if layer is None else layer.name


def explain(judgement: Judgement, profile: Profile, facts: Facts) -> tuple[str, ...]:
    """Return a verdict as lines of text: the outcome, then each reason with its advice."""
    reasons = explained(judgement, profile, facts)
    against = [reason for reason in reasons if reason.outcome is not Outcome.APPROVE]
    head = f"{_HEADS[judgement.outcome]}, by policy {profile.name}"
    lines = [f"{head} ({len(against)} {'reason' if len(against) == 1 else 'reasons'})" if against else head]
    for reason in reasons:
        where = f"line {reason.line}" if reason.line else "built in"
        where += f" of {reason.profile}" if reason.line and reason.profile else ""
        lines.append(f"{reason.outcome.name.lower()}: {reason.text} [{reason.tag}, {where}]")
        lines += [f"  what would change it: {reason.advice}"] if reason.advice else []
    lines += [
        f"because {reason.text} [line {reason.line}]" for reason in passed_over(judgement, profile, facts)
    ]
    if judgement.outcome is not Outcome.REFUSE:
        lines += _quorum(judgement.conditions, facts)
    return tuple(lines)


def _quorum(conditions: Conditions, facts: Facts) -> list[str]:
    """Describe the quorum requirements that go beyond the wallet's threshold."""
    more = Conditions(
        conditions.need_nodes if conditions.need_nodes > facts.wallet.approvals else 0,
        conditions.roles,
        conditions.never_only,
        conditions.policies,
    )
    words = quorum_words(more)
    return [f"of those who sign: {words}"] if words else []
