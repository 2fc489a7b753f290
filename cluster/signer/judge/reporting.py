"""Turns the policy's result into a node's judgement, with the reasons and codes that people are shown."""

from __future__ import annotations

from itertools import islice

from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.spending.signing import (
    MAX_TOLD_COUNT,
    MAX_TOLD_OUTPUTS,
    MAX_TOLD_PEOPLE,
    NO_REPORT,
    Report,
    RoleCount,
)
from cluster.signer.judge.judgement import (
    Judgement,
)
from cluster.signer.judge.shadow import ShadowVerdict
from policy.judging import tags
from policy.judging.facts import (
    Facts,
)
from policy.judging.passed_over import passed_over, used_up
from policy.judging.rescuing import is_rescue
from policy.judging.tags import awaits_chain
from policy.profile.profile import Profile
from policy.verdict import Judgement as PolicyJudgement
from policy.verdict import Outcome, Reason


def judgement_of(
    result: PolicyJudgement,
    profile: Profile,
    facts: Facts,
    shadow: ShadowVerdict | None,
    *,
    again_at_ms: int | None,
    lag_ms: int,
) -> Judgement:
    """Return the node's judgement. `lag_ms` is how far the time that the policy read is behind the wall clock."""
    booking = result.booking
    return Judgement(
        Decision(int(result.outcome)),
        result.codes,
        result.policy_digest,
        tuple(f"{reason.tag}: {reason.text}" for reason in _telling(result, profile, facts)),
        result.conditions,
        result.question,
        asks_owner=result.asks_owner,
        number=result.number,
        unlocked=result.unlocked,
        wait_until_ms=again_at_ms,
        notices=result.notices,
        freezes=result.freezes,
        grant=b"" if booking is None else booking.grant,
        intent=b"" if booking is None else booking.intent,
        asked=booking is not None and booking.asked,
        height=None if booking is None else booking.height,
        shadow=shadow,
        chain=facts.chain,
        role_wait=result.role_wait,
        owner_within_ms=result.owner_within_ms,
        owner_ends_ms=_owner_ends_ms(result, facts, lag_ms),
        is_rescue=result.outcome is Outcome.APPROVE and is_rescue(profile, facts.spend),
        report=_report(result, profile, facts, lag_ms),
        used_up=used_up(profile, facts)
        if _demands_more(result, facts) and facts.spend.proof is None
        else None,
    )


def _demands_more(result: PolicyJudgement, facts: Facts) -> bool:
    """Return True if a budget may be why the spend needs more. A frozen node asks whatever its budgets are."""
    asks = result.outcome is not Outcome.APPROVE and not facts.frozen
    return result.outcome is not Outcome.REFUSE and (asks or bool(result.conditions.roles))


def _report(result: PolicyJudgement, profile: Profile, facts: Facts, lag_ms: int) -> Report:
    """Return who must still act, and until when. A node that waits for its oracles asks nobody yet."""
    if result.outcome is Outcome.REFUSE:
        return Report(forbidden=_forbidden(profile, facts, result))
    if awaits_chain(result.codes):
        return NO_REPORT
    lasts_s = (result.people_within_ms or 0) // 1000
    if result.outcome is Outcome.APPROVE:
        return Report(approval_lasts_s=lasts_s)
    tallies = result.tallies[:MAX_TOLD_PEOPLE]
    ends_ms = 0 if result.wait_until_ms is None else result.wait_until_ms + lag_ms
    return Report(
        tallies=tuple(
            RoleCount(it.role, it.have, min(it.need, MAX_TOLD_COUNT), it.of_anybody) for it in tallies
        ),
        people=result.awaited_people[:MAX_TOLD_PEOPLE],
        needs_owner=result.asks_owner and result.outcome is Outcome.WAIT,
        is_catching_up=any(reason.awaits_catch_up for reason in result.reasons),
        delay_ends_s=-(-ends_ms // 60_000) * 60,
        approval_lasts_s=lasts_s,
    )


def _owner_ends_ms(result: PolicyJudgement, facts: Facts, lag_ms: int) -> int | None:
    reply = facts.owner_said
    if result.owner_within_ms is None or result.asks_owner or reply is None or not reply.yes:
        return None
    return reply.at_ms + result.owner_within_ms + lag_ms


def _forbidden(profile: Profile, facts: Facts, result: PolicyJudgement) -> tuple[int, ...]:
    """Return the first outputs of a refused batch whose payees are refused at any amount."""
    if len(facts.spend.outputs_to_others) < 2 or result.freezes or facts.frozen:
        return ()
    from policy.judging.forbidden import forbidden_outputs  # imported late: few requests get here

    return tuple(islice(forbidden_outputs(profile, facts), MAX_TOLD_OUTPUTS))


def _telling(result: PolicyJudgement, profile: Profile, facts: Facts) -> list[Reason]:
    """Return the reasons, with why earlier tiers did not match. Omit "tier X approves" if the spend is not approved."""
    reasons = [
        reason
        for reason in result.reasons
        if result.outcome is Outcome.APPROVE or (reason.tag, reason.outcome) != (tags.TIER, Outcome.APPROVE)
    ]
    return reasons if facts.spend.proof is not None else [*reasons, *passed_over(result, profile, facts)]
