"""What a phone's policy will say once the passkey of an approval has confirmed the date. Only screens use it.

Until then the time for which the app was closed refills no budget, so a payment can seem to be in a higher tier.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.protocol.machine.step import Now
from cluster.signer.judge.judgement import NO_REPLIES, Judge
from cluster.signer.node.ticket import Ticket
from policy.judging.facts import Facts
from policy.judging.judge import judge as judge_by
from policy.verdict import Outcome

__all__ = ["dated", "demands_once_dated"]


def dated(facts: Facts, now: Now) -> Facts:
    """Return `facts` with the wall clock confirmed, and any reply of the owner given now."""
    if facts.clock is None:
        return facts
    clock = replace(facts.clock, now_ms=max(facts.clock.now_ms, now.wall_ms), in_doubt=False)
    return replace(
        facts, clock=clock, owner_said=facts.owner_said and replace(facts.owner_said, at_ms=clock.now_ms)
    )


def demands_once_dated(judge: Judge, ticket: Ticket, now: Now) -> dict[str, object]:
    """Return the fields of a `RequestShown` that change, if the date lifts the number or the wait for a signer."""
    from policy.explaining.asking import asked_because

    profile = judge.profiles.profile_for(ticket.wallet_id)
    if profile is None or not ticket.judgement.asks_owner:
        return {}
    facts = dated(judge.facts(ticket.subject, NO_REPLIES, now), now)
    result = judge_by(profile, facts)
    lifted: dict[str, object] = {}
    if ticket.judgement.number and not result.number:
        lifted |= {"number": False}
    if ticket.judgement.role_wait is not None and result.role_wait is None:
        lifted |= {"awaited_roles": None, "awaited_ms": None}
    if not lifted or result.outcome is Outcome.REFUSE:
        return {}
    return {**lifted, "asked_because": asked_because(profile, facts)}
