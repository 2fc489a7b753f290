"""Lets a request that already waits stay open while only the policy's `days` and `hours` refuse it.

A delay must then lie within those hours, or a request from the last minute of a working day would be signed before
anybody could cancel it. Its start is derived, not stored, so that this also holds on a node that was off at night.
"""

from __future__ import annotations

from datetime import datetime, time, timedelta
from functools import cache

from msgspec.structs import replace

from policy.judging import tags
from policy.judging.facts import Facts
from policy.judging.judge import judge
from policy.judging.rescuing import is_rescue
from policy.profile.profile import Profile
from policy.profile.values import Hours
from policy.profile.wording import remaining
from policy.verdict import Judgement, Outcome, Reason

_FINAL = frozenset({tags.WAIT_EXPIRED, tags.QUORUM_REJECTED})
"""The refusals of one tier that must stand, as any rejection does, even if another tier would match later."""


def judge_open(profile: Profile, facts: Facts, open_until_ms: int) -> Judgement:
    """Judge a request that is already open until `open_until_ms`, or any other one if that is 0."""
    result, clock = judge(profile, facts), facts.clock
    if clock is None or clock.in_doubt or facts.is_offline or facts.spend.channel_payment is not None:
        return result
    if facts.spend.proof is not None or is_rescue(profile, facts.spend):
        return result
    if result.outcome is Outcome.REFUSE:
        is_final = result.freezes or _FINAL.intersection(result.codes) or any(not p.yes for p in facts.people)
        waiting = None if is_final else _until_open(profile, facts, clock.now_ms, open_until_ms)
        return result if waiting is None else replace(waiting, notices=result.notices)
    has_delay = facts.waiting_since_ms is not None or result.wait_until_ms is not None
    if not has_delay or not _boundaries(profile, clock.now_ms):
        return result
    moved = _with_delay_in_hours(profile, facts, clock.now_ms)
    return result if moved is None else replace(moved, again_ms=result.wait_until_ms)


def _until_open(profile: Profile, facts: Facts, now_ms: int, expires_ms: int) -> Judgement | None:
    """Return a judgement that waits for the policy's hours, or None if waiting until `expires_ms` cannot help."""
    later = [ms for ms in _boundaries(profile, now_ms) if now_ms < ms < expires_ms]
    opens_ms = next((ms for ms in later if _is_open(profile, facts, ms)), None)
    if opens_ms is None:
        return None
    began = replace(facts, calendar_ms=facts.waiting_since_ms)
    if began.calendar_ms is not None and _with_delay_in_hours(profile, began, now_ms) is None:
        return None  # the tier of the morning must not carry another tier's delay through the night
    then = _with_delay_in_hours(profile, replace(facts, calendar_ms=opens_ms), now_ms)
    # A night must not count towards `or_after`, since the awaited node's owner is away too.
    if then is None or then.outcome is Outcome.REFUSE or then.role_wait is not None:
        return None
    if (ends_ms := max(opens_ms, then.wait_until_ms or 0)) >= expires_ms:
        return None
    if any(judge(profile, replace(facts, calendar_ms=ms)).freezes for ms in later if ms < ends_ms):
        return None
    text = f"this is outside the policy's days or hours, which begin again in {remaining(opens_ms - now_ms)}"
    reasons = (Reason(tags.HOURS, 0, text, Outcome.WAIT), *then.reasons)
    return replace(
        then, outcome=Outcome.WAIT, reasons=reasons, booking=None, wait_until_ms=ends_ms, again_ms=opens_ms
    )


def _with_delay_in_hours(profile: Profile, facts: Facts, now_ms: int) -> Judgement | None:
    """Judge with a delay that runs wholly within the hours, or return None if there is none.

    Only a delay that would end outside them is moved. One that spans a closed period keeps its end.
    """
    anew = replace(facts, waiting_since_ms=None, first_delayed_ms=None)
    delay_ms = (judge(profile, anew).wait_until_ms or now_ms) - now_ms
    since_ms = now_ms if facts.waiting_since_ms is None else facts.waiting_since_ms
    times = [since_ms, *(ms for ms in _boundaries(profile, since_ms) if ms > since_ms)]
    is_open = cache(lambda ms: _is_open(profile, anew, ms))
    for start_ms in times[:1] if is_open(since_ms) and is_open(since_ms + delay_ms) else times:
        if (ends_ms := start_ms + delay_ms) > times[-1]:
            break
        if all(map(is_open, (*(ms for ms in times if start_ms <= ms < ends_ms), ends_ms))):
            first_ms = min(since_ms, facts.first_delayed_ms or since_ms)  # `expires` counts from it
            if facts.calendar_ms is not None:  # refuse now what would have expired by then
                first_ms -= max(ends_ms, facts.calendar_ms) - now_ms
            moved = judge(profile, replace(facts, waiting_since_ms=start_ms, first_delayed_ms=first_ms))
            return replace(moved, delay_since_ms=start_ms)
    return None


def _is_open(profile: Profile, facts: Facts, at_ms: int) -> bool:
    return judge(profile, replace(facts, calendar_ms=at_ms)).outcome is not Outcome.REFUSE


def _boundaries(profile: Profile, from_ms: int) -> list[int]:
    """Return the times, from that day until two weeks later, at which a condition on days or hours can change."""
    times = [] if profile.base is None else _boundaries(profile.base, from_ms)
    if profile.zone is None:
        return times
    minutes = {0 for clause in profile.clauses if clause.key == "days"}
    for clause in profile.clauses:
        if isinstance(clause.value, Hours):
            minutes |= {clause.value.start, clause.value.end}
    zone = profile.zone.tz
    midnight = datetime.combine(datetime.fromtimestamp(from_ms // 1000, zone), time(), zone)
    moments = (midnight + timedelta(days=day, minutes=minute) for day in range(15) for minute in minutes)
    return sorted({*times, *(int(moment.timestamp()) * 1000 for moment in moments)})
