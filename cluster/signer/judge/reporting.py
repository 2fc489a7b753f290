"""Turns the policy's result into a node's judgement, with the reasons and codes that people are shown."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice

from cluster.protocol.messages.kinds import MAX_CODES, Decision
from cluster.protocol.requests.report_codes import AS_RESCUE, lasts_code, need_codes, output_code
from cluster.signer.judge.judgement import (
    Judgement,
)
from cluster.signer.judge.shadow import ShadowVerdict
from policy.judging import tags
from policy.judging.facts import (
    Facts,
)
from policy.judging.passed_over import passed_over
from policy.judging.rescuing import is_rescue
from policy.judging.tags import awaits_chain
from policy.judging.used_up import used_up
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
    rescue = (AS_RESCUE,) if result.outcome is Outcome.APPROVE and is_rescue(profile, facts.spend) else ()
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
        reports=(*rescue, *_needs(result, lag_ms), *_lasts(result), *_forbidden(profile, facts, result)),
        used_up=used_up(profile, facts)
        if _demands_more(result, facts) and facts.spend.proof is None
        else None,
    )


def _demands_more(result: PolicyJudgement, facts: Facts) -> bool:
    """Return True if a budget may be why the spend needs more. A frozen node asks whatever its budgets are."""
    asks = result.outcome is not Outcome.APPROVE and not facts.frozen
    return result.outcome is not Outcome.REFUSE and (asks or bool(result.conditions.roles))


def _needs(result: PolicyJudgement, lag_ms: int) -> Iterable[str]:
    """Return the codes that say who must still act. A node that waits for its oracles asks nobody yet."""
    if result.outcome not in (Outcome.ASK, Outcome.WAIT) or awaits_chain(result.codes):
        return ()
    return need_codes(result, None if result.wait_until_ms is None else result.wait_until_ms + lag_ms)


def _lasts(result: PolicyJudgement) -> Iterator[str]:
    if result.people_within_ms and result.outcome is not Outcome.REFUSE and not awaits_chain(result.codes):
        yield lasts_code(result.people_within_ms)


def _owner_ends_ms(result: PolicyJudgement, facts: Facts, lag_ms: int) -> int | None:
    reply = facts.owner_said
    if result.owner_within_ms is None or result.asks_owner or reply is None or not reply.yes:
        return None
    return reply.at_ms + result.owner_within_ms + lag_ms


def _forbidden(profile: Profile, facts: Facts, result: PolicyJudgement) -> Iterator[str]:
    """Yield a code for the first outputs of a refused batch whose payees are refused at any amount."""
    is_batch = len(facts.spend.outputs_to_others) > 1
    if is_batch and result.outcome is Outcome.REFUSE and not result.freezes and not facts.frozen:
        from policy.judging.forbidden import forbidden_outputs  # imported late: few requests get here

        yield from map(output_code, islice(forbidden_outputs(profile, facts), MAX_CODES // 2))


def _telling(result: PolicyJudgement, profile: Profile, facts: Facts) -> list[Reason]:
    """Return the reasons, with why earlier tiers did not match. Omit "tier X approves" if the spend is not approved."""
    reasons = [
        reason
        for reason in result.reasons
        if result.outcome is Outcome.APPROVE or (reason.tag, reason.outcome) != (tags.TIER, Outcome.APPROVE)
    ]
    return reasons if facts.spend.proof is not None else [*reasons, *passed_over(result, profile, facts)]
