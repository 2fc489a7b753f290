"""Finds the row of a batch that is refused even alone, by one node's policy or in dry runs at all nodes.

No node reports that row to other devices: one batch of rising amounts would then reveal its limits.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from cluster.admin.control.draft_needs import ForbiddenOutput
from cluster.admin.signing.refused_outputs import payee_tags, refused_alone
from policy.judging.facts import Facts
from policy.judging.judge import judge
from policy.profile.profile import Profile
from policy.verdict import Outcome
from taproot import SpendOutput

__all__ = ["forbidden_output"]


def forbidden_output(profile: Profile, facts: Facts) -> ForbiddenOutput | None:
    """Return an output for which the policy refuses a spend, or None if no single one is why."""
    whole = judge(profile, facts)
    tags = payee_tags(whole.codes if whole.outcome is Outcome.REFUSE else ())

    def why_refused(outputs: Sequence[SpendOutput]) -> str:
        reasons = judge(profile, _paying_only(facts, outputs)).reasons
        return next((it.text for it in reasons if it.outcome is Outcome.REFUSE and it.tag in tags), "")

    if not tags or (found := refused_alone(facts.spend.outputs_to_others, why_refused)) is None:
        return None
    output, reason = found
    return ForbiddenOutput(output.script_pubkey.hex(), output.amount_sats, reason)


def _paying_only(facts: Facts, outputs: Sequence[SpendOutput]) -> Facts:
    """Return the facts of a spend with only these payees, and with their part of the fee at the same rate."""
    spend = facts.spend

    def part(whole: int) -> int:
        return max(1, whole * len(outputs) // len(spend.outputs_to_others))

    smaller = replace(
        spend,
        outputs=(*outputs, *spend.change_outputs),
        fee_sats=part(spend.fee_sats),
        signed_vsize=part(spend.signed_vsize),
        most_vsize=part(spend.most_vsize),
    )
    return replace(facts, spend=smaller)
