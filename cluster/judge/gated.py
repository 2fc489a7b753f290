"""Joins the policy's judgement of a spend with what the wallet's channels demand of it."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.judge.judgement import Gated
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
