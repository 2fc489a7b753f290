"""Lets a request that already waits stay open while only the policy's `days` and `hours` refuse it.

That gives it no more than a new request would get when those hours begin. In particular, a delay that is over by
then starts again, or a request from the last minute of a working day would be signed before anybody could cancel it.
"""

from __future__ import annotations

from datetime import datetime, time, timedelta

from msgspec.structs import replace

from policy.judging import tags
from policy.judging.facts import Facts
from policy.judging.judge import judge
from policy.profile.profile import Profile
from policy.profile.values import Hours
from policy.profile.wording import remaining
from policy.verdict import Judgement, Outcome, Reason

_FINAL = frozenset({tags.PERSON_NO, tags.WAIT_CANCELLED, tags.WAIT_EXPIRED, tags.QUORUM_REJECTED})
"""The refusals of one tier, which must stand even if another tier would match later."""


def judge_open(profile: Profile, facts: Facts, open_until_ms: int) -> Judgement:
    """Judge a request that is already open until `open_until_ms`, or any other one if that is 0."""
    result = judge(profile, facts)
    if result.outcome is not Outcome.REFUSE or not open_until_ms:
        return result
    return _until_open(result, profile, facts, open_until_ms)


def _until_open(refusal: Judgement, profile: Profile, facts: Facts, expires_ms: int) -> Judgement:
    """Return a judgement that waits for the policy's hours, or `refusal` if waiting until `expires_ms` cannot help."""
    clock = facts.clock
    if clock is None or clock.in_doubt or facts.is_offline or facts.spend.channel_payment is not None:
        return refusal
    if refusal.freezes or not _FINAL.isdisjoint(refusal.codes):
        return refusal
    for opens_ms in sorted(_boundaries(profile, clock.now_ms)):
        if clock.now_ms < opens_ms < expires_ms:
            then = judge(profile, replace(facts, calendar_ms=opens_ms))
            if then.outcome is not Outcome.REFUSE:
                waiting = _waiting(then, profile, facts, clock.now_ms, opens_ms)
                return replace(waiting, notices=refusal.notices, freezes=False)
    return refusal


def _waiting(then: Judgement, profile: Profile, facts: Facts, now_ms: int, opens_ms: int) -> Judgement:
    text = f"this is outside the policy's days or hours, which begin again in {remaining(opens_ms - now_ms)}"
    if facts.waiting_since_ms is None or (then.wait_until_ms or 0) <= opens_ms:
        anew = replace(facts, calendar_ms=opens_ms, waiting_since_ms=None, first_delayed_ms=None)
        delay_ms = (judge(profile, anew).wait_until_ms or now_ms) - now_ms
        text += "; the tier's delay then starts again" if delay_ms else ""
        asking = tuple(reason for reason in then.reasons if reason.outcome is Outcome.ASK)
        then = replace(then, reasons=asking, wait_until_ms=opens_ms + delay_ms)
    reasons = (Reason(tags.HOURS, 0, text, Outcome.WAIT), *then.reasons)
    return replace(
        then, outcome=Outcome.WAIT, reasons=reasons, booking=None, role_wait=None, opens_ms=opens_ms
    )


def _boundaries(profile: Profile, now_ms: int) -> set[int]:
    """Return the times, from today until a week later, at which a condition on days or hours can change."""
    times = set() if profile.base is None else _boundaries(profile.base, now_ms)
    minutes = {0 for clause in profile.clauses if clause.key == "days"}
    for clause in profile.clauses:
        if isinstance(clause.value, Hours):
            minutes |= {clause.value.start, clause.value.end}
    if profile.zone is None:
        return times
    zone = profile.zone.tz
    midnight = datetime.combine(datetime.fromtimestamp(now_ms // 1000, zone), time(), zone)
    moments = (midnight + timedelta(days=day, minutes=minute) for day in range(8) for minute in minutes)
    return times | {int(moment.timestamp()) * 1000 for moment in moments}
