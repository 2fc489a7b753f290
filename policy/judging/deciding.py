"""Applies the action of the matching tier: grants, approvals, delays and quorum requirements."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from policy.judging import tags
from policy.judging.facts import Facts, PersonSaid
from policy.judging.granting import Covered, covering, has_ordinary_fee
from policy.judging.when.when_people import approvers, awaited_refusers, missing, unknown
from policy.profile.actions import Ask, Wait
from policy.profile.profile import Profile, Tier
from policy.profile.wording import duration, remaining, remaining_of, shown
from policy.quorum import NO_DEMANDS, Conditions, RoleWait
from policy.verdict import NOT_CAUGHT_UP, Outcome, Reason, Tally


class Decided(Struct, frozen=True):
    """What one policy tier decided about a spend: its reasons, the approvals or delay still due, and any grant used.

    `awaited_roles` must sign too, but only for now (`quorum.or_after`).
    """

    reasons: tuple[Reason, ...]
    conditions: Conditions = NO_DEMANDS
    grant: bytes = b""
    asks_owner: bool = False
    asks_people: tuple[str, ...] = ()
    number: bool = False
    unlocked: bool = False
    wait_until_ms: int | None = None
    freezes: bool = False
    awaited_roles: tuple[str, ...] = ()
    role_wait: RoleWait | None = None
    tallies: tuple[Tally, ...] = ()
    awaited_people: tuple[str, ...] = ()
    owner_within_ms: int | None = None
    people_within_ms: int | None = None


def decide(tier: Tier, profile: Profile, facts: Facts) -> Decided:
    """Apply the action of a matching tier to a spend. The caller checks the tier's limits."""
    action, demands = tier.then, tier.quorum or NO_DEMANDS
    if tier.or_after_ms is not None:
        demands = replace(demands, roles=())  # see `with_role_wait`
    if action.refuse or action.freeze:
        tag, verb = (tags.FREEZE, "freezes the wallet") if action.freeze else (tags.TIER, "refuses")
        reason = Reason(tag, tier.line, f"tier `{tier.name}` {verb}", Outcome.REFUSE)
        return Decided((reason,), demands, freezes=action.freeze)
    grant_applies = action.grant or (
        action.ask is not None and action.ask.owner and has_ordinary_fee(facts.spend)
    )
    covered = covering(profile, facts) if grant_applies else Covered()
    if action.grant and covered.grant is None:
        return Decided(
            tuple(
                Reason(tag, tier.line, f"tier `{tier.name}`: {text}", Outcome.REFUSE)
                for tag, text in covered.why
            ),
            demands,
        )
    return decide_allowed(tier, facts, demands, covered)


def decide_allowed(tier: Tier, facts: Facts, demands: Conditions, covered: Covered) -> Decided:
    """Work out which approvals and which delay are still due, for a spend that the tier does not refuse outright."""
    action = tier.then
    reasons: list[Reason] = []
    if covered.grant is not None:
        demands = demands.with_these(covered.conditions)
        text = f"tier `{tier.name}`: {covered.text}"
        reasons.append(Reason(tags.GRANT, tier.line, text, Outcome.APPROVE))
    # A grant is the owner's approval in advance. It does not replace other approvers, nor the owner if the tier
    # requires both a grant and an approval.
    answered = covered.grant is not None and not action.grant
    asked = [] if action.ask is None else _approval_reasons(tier, action.ask, facts, answered=answered)
    waited, until_ms = ([], None) if action.wait is None else _delay_reasons(tier, action.wait, facts)
    refusers = awaited_refusers(action, facts)
    asked += [_refuser_reason(tier, name) for name in refusers]
    reasons += [*asked, *waited]
    if not reasons:
        reasons.append(Reason(tags.TIER, tier.line, f"tier `{tier.name}` approves", Outcome.APPROVE))
    open_ = [reason for reason in asked if reason.outcome is Outcome.ASK]
    owner = any(reason.tag in {tags.ASK, tags.ASK_NUMBER} for reason in open_)
    ask = action.ask
    return Decided(
        tuple(reasons),
        demands,
        b"" if covered.grant is None else covered.grant.id,
        asks_owner=owner,
        asks_people=tuple(
            reason.text for reason in open_ if reason.tag in {tags.ASK_PEOPLE, tags.ASK_DISTINCT}
        ),
        number=action.ask is not None and action.ask.match and owner,
        unlocked=tier.unlocked and owner,
        wait_until_ms=until_ms,
        awaited_people=refusers,
        tallies=() if action.ask is None else _tallies(action.ask, facts),
        owner_within_ms=ask.within_ms if ask and ask.owner and not answered else None,
        people_within_ms=ask.within_ms if ask and (ask.people.groups or ask.distinct) else None,
    )


def _refuser_reason(tier: Tier, name: str) -> Reason:
    text = (
        f"tier `{tier.name}` needs the approval of {shown(name)}, because of a rejection in the last 7 days"
    )
    return Reason(tags.ASK_PEOPLE, tier.line, text, Outcome.ASK, follows_rejection=True)


_CLOCK_UNTRUSTED = "the age of an approval is unknown until the clock is confirmed"


def _clock_untrusted(facts: Facts) -> bool:
    return facts.clock is None or facts.clock.in_doubt


def _approval_reasons(tier: Tier, ask: Ask, facts: Facts, *, answered: bool) -> list[Reason]:
    """Report each approval that the tier requires as given or missing. `answered` means the owner pre-approved."""
    reasons = []
    if ask.owner and not answered:
        reasons.append(_owner(tier, ask, facts))
    return reasons if not ask.people.groups and not ask.distinct else reasons + _people(tier, ask, facts)


def _counted(ask: Ask, facts: Facts) -> tuple[PersonSaid, ...]:
    roles = {role for role, _ in ask.people.groups}
    return tuple(reply for reply in approvers(facts, ask.within_ms) if not roles or roles & set(reply.roles))


def _tallies(ask: Ask, facts: Facts) -> tuple[Tally, ...]:
    """Count the approvals of each role that the tier asks for, or return nothing if it lacks none."""
    counted = _counted(ask, facts)
    tallies = [Tally(role, sum(role in r.roles for r in counted), need) for role, need in ask.people.groups]
    tallies += [Tally("", len(counted), ask.distinct, not ask.people.groups)] if ask.distinct else []
    return tuple(tallies) if any(tally.have < tally.need for tally in tallies) else ()


def _people(tier: Tier, ask: Ask, facts: Facts) -> list[Reason]:
    """Report whether the tier's approvers have approved the spend, are still missing, or have rejected it."""
    reasons = []
    roles = {role for role, _ in ask.people.groups}
    rejection = next(
        (reply for reply in facts.people if not reply.yes and (not roles or roles & set(reply.roles))), None
    )
    if rejection is not None:
        reasons.append(
            Reason(tags.PERSON_NO, tier.line, f"{shown(rejection.name)} rejected this spend", Outcome.REFUSE)
        )
    counted = _counted(ask, facts)
    why = unknown(facts) or (
        _CLOCK_UNTRUSTED if ask.within_ms is not None and _clock_untrusted(facts) else ""
    )
    lacking = missing(ask.people, counted)
    if lacking:
        reasons.append(
            Reason(
                tags.ASK_PEOPLE,
                tier.line,
                f"tier `{tier.name}` needs approvers: {'; '.join(lacking)}{why and f' ({why})'}",
                Outcome.ASK,
            )
        )
    if len(counted) < ask.distinct:
        text = (
            f"tier `{tier.name}` needs {ask.distinct} different approvers; "
            f"{len(counted)} approved{why and f' ({why})'}"
        )
        reasons.append(Reason(tags.ASK_DISTINCT, tier.line, text, Outcome.ASK))
    if not reasons:
        reasons.append(
            Reason(
                tags.ASK_PEOPLE,
                tier.line,
                f"tier `{tier.name}` has all the approvers it needs",
                Outcome.APPROVE,
            )
        )
    return reasons


def _owner(tier: Tier, ask: Ask, facts: Facts) -> Reason:
    reply = facts.owner_said
    if reply is None or not reply.yes:
        return Reason(tags.ASK, tier.line, f"tier `{tier.name}` asks the owner", Outcome.ASK)
    if ask.within_ms is not None and _clock_untrusted(facts):
        text = f"tier `{tier.name}` asks the owner again: {_CLOCK_UNTRUSTED}"
        return Reason(tags.ASK, tier.line, text, Outcome.ASK)
    if ask.within_ms is not None and (
        facts.clock is None or facts.clock.now_ms > reply.at_ms + ask.within_ms
    ):
        text = (
            f"tier `{tier.name}` asks the owner again: the approval is older than {duration(ask.within_ms)}"
        )
        return Reason(tags.ASK, tier.line, text, Outcome.ASK)
    if reply.unlocked and not tier.unlocked:
        text = f"tier `{tier.name}` asks the owner again: the approval came without the passphrase"
        return Reason(tags.ASK, tier.line, text, Outcome.ASK)
    if ask.match and not reply.matched:
        text = f"tier `{tier.name}` asks the owner for the number shown on the requesting device"
        return Reason(tags.ASK_NUMBER, tier.line, text, Outcome.ASK)
    return Reason(tags.ASK, tier.line, f"tier `{tier.name}` asks, and the owner approved", Outcome.APPROVE)


def _delay_reasons(tier: Tier, wait: Wait, facts: Facts) -> tuple[list[Reason], int | None]:
    """Report whether the tier's delay is running, over, expired or cancelled. Also return its end time if running."""
    rejection = next(
        (reply for reply in facts.people if not reply.yes and set(reply.roles) & set(wait.cancel)), None
    )
    if rejection is not None:
        return [
            Reason(
                tags.WAIT_CANCELLED,
                tier.line,
                f"{shown(rejection.name)} cancelled this spend",
                Outcome.REFUSE,
            )
        ], None
    if facts.clock is None:
        return [
            Reason(tags.WAIT, tier.line, "this node has no clock to time the delay", Outcome.REFUSE)
        ], None
    now_ms = facts.clock.now_ms
    since_ms = now_ms if facts.waiting_since_ms is None else facts.waiting_since_ms
    until_ms = since_ms + wait.delay_ms
    began_ms = since_ms if facts.first_delayed_ms is None else min(since_ms, facts.first_delayed_ms)
    if wait.expires_ms is not None and now_ms >= began_ms + wait.expires_ms:
        text = f"tier `{tier.name}`: the spend expired after {duration(wait.expires_ms)}"
        return [Reason(tags.WAIT_EXPIRED, tier.line, text, Outcome.REFUSE)], None
    if wait.expires_ms is not None and now_ms >= until_ms and facts.clock.in_doubt:
        # The policy clock may be behind. Wait, because a refusal would end the request before the owner can
        # confirm the time.
        text = f"tier `{tier.name}`: cannot tell whether the spend has expired until the clock is confirmed"
        return [Reason(tags.WAIT, tier.line, text, Outcome.WAIT)], None
    if now_ms < until_ms:
        left = remaining_of(until_ms - now_ms, wait.delay_ms)
        text = f"tier `{tier.name}` delays it by {duration(wait.delay_ms)}: {left} left"
        if now_ms < since_ms:  # the delay must lie within the policy's hours
            starts = remaining(since_ms - now_ms)
            text = f"tier `{tier.name}` delays it by {duration(wait.delay_ms)}, starting in {starts}"
        return [Reason(tags.WAIT, tier.line, text, Outcome.WAIT)], until_ms
    if not facts.may_ripen:
        text = f"tier `{tier.name}`: the delay is over, but {NOT_CAUGHT_UP}"
        return [Reason(tags.WAIT, tier.line, text, Outcome.WAIT, awaits_catch_up=True)], None
    return [Reason(tags.WAIT, tier.line, f"tier `{tier.name}`: the delay is over", Outcome.APPROVE)], None
