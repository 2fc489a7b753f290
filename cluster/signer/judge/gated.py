"""Joins the policy's judgement of a spend with what the wallet's channels demand of it."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.protocol.messages.kinds import Decision
from cluster.signer.judge import judgement
from cluster.signer.judge.judgement import Gated
from policy.judging.facts import Facts
from policy.judging.tags import CHAIN_FRESH
from policy.profile.profile import Profile
from policy.quorum import Conditions
from policy.verdict import Judgement, Outcome, strictest


def with_gate(judged: Judgement, gated: Gated) -> Judgement:
    """Return the stricter of the two. Nobody is asked about a spend while the gate holds it back."""
    judged = replace(judged, conditions=judged.conditions.with_these(Conditions(gated.need_nodes)))
    if gated.funding and judged.question:
        judged = replace(judged, question=(gated.funding, *judged.question))
    if not gated.reasons:
        return judged
    reasons = sorted((*gated.reasons, *judged.reasons), key=lambda reason: -reason.outcome)
    outcome = strictest(reason.outcome for reason in reasons)
    judged = replace(
        judged, outcome=outcome, reasons=tuple(reasons), booking=None, question=(), asks_people=()
    )
    judged = replace(judged, asks_owner=False, number=False, unlocked=False)
    return replace(judged, wait_until_ms=None, role_wait=None) if outcome is Outcome.REFUSE else judged


def waiting_payment(profile: Profile, facts: Facts) -> judgement.Judgement | None:
    """Return a wait if a payment cannot be judged yet, as after a restart. The policy would refuse it for good."""
    if facts.clock is None or facts.clock.in_doubt:
        text = "this member's clock is not confirmed yet; see `assent status`"
    elif facts.chain is None and facts.chain_unknown is None:
        text = "this member's chain backend has not reported yet; see `chain:` in its config.yaml"
    else:
        return None
    return judgement.Judgement(Decision.WAIT, (CHAIN_FRESH,), profile.digest, (f"{CHAIN_FRESH}: {text}",))
