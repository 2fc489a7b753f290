"""What a payment to an offer adds to a judgement: the offer's grants, and the alarms that name its signer."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from policy.judging import tags
from policy.judging.deciding import Decided
from policy.judging.facts import Facts
from policy.judging.granting import covering
from policy.judging.layer import error_reason
from policy.profile.profile import Profile
from policy.verdict import Judgement, Outcome, Reason


def with_signer(profile: Profile, facts: Facts, judged: Callable[[Profile, Facts], Judgement]) -> Judgement:
    """Judge a payment to an offer. Rules that name its signer are undecidable, but still freeze and notify."""
    usual, named = judged(profile, facts), judged(profile, replace(facts, is_signer_payee=True))
    notices = tuple(dict.fromkeys((*usual.notices, *named.notices)))
    return replace(usual, freezes=usual.freezes or named.freezes, notices=notices)


def held_to_grants(profile: Profile, facts: Facts) -> list[Decided]:
    """Charge a payment to its offer's grant whichever tier matches, or ask the owner if no such grant covers it.

    Otherwise a tier that approves small payments to anyone would go on paying beyond the granted sum.
    """
    try:
        has_grant = any(grant.script == facts.spend.outputs[0].payee for grant in facts.grants)
        if not (has_grant or facts.needs_grant):
            return []
        covered, reply = covering(profile, facts), facts.owner_said
    except Exception as error:
        return [Decided((error_reason(tags.GRANT, error),))]
    if covered.grant is not None:
        reason = Reason(tags.GRANT, 0, covered.text, Outcome.APPROVE)
        return [Decided((reason,), covered.conditions, covered.grant.id)]
    if reply is not None and reply.yes and not reply.unlocked:
        return []
    why = covered.why[-1][1] if has_grant else facts.needs_grant
    return [Decided((Reason(tags.ASK, 0, why, Outcome.ASK),), asks_owner=True)]
