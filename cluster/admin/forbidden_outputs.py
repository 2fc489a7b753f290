"""Finds the row of a batch that is refused even alone, by one node's policy or in dry runs at all nodes.

No node reports that row to other devices: one batch of rising amounts would then reveal its limits.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from policy.judging.facts import Facts
from policy.judging.judge import judge
from policy.profile.profile import Profile
from policy.verdict import Outcome
from taproot import SpendOutput

__all__ = ["ForbiddenOutput", "forbidden_output", "payee_tags", "refused_alone"]

_MOST_PARTS = 48
"""The most parts of a batch that one search judges. One row among 2,000 takes 23, and dry runs are limited."""

_ABOUT_A_PAYEE = (
    "policy-amount", "policy-deny", "policy-destination", "policy-freeze", "policy-output-",
    "policy-recipient-new", "policy-script-type", "policy-tier-sent", "policy-tier-total", "policy-unless",
)  # fmt: skip
"""The starts of the tags that one payee or amount can cause. A fee or a budget is a matter of the whole batch."""


class ForbiddenOutput(Struct, frozen=True):
    """An output, with its script in hex, that the policy refuses even alone, and the rule's own words."""

    script: str
    sats: int
    reason: str


def payee_tags(codes: Iterable[str]) -> set[str]:
    """Return those codes of a refusal that one payee or its amount can have caused."""
    return {tag for tag in codes if tag == "policy-tier" or tag.startswith(_ABOUT_A_PAYEE)}


def refused_alone(
    outputs: Sequence[SpendOutput], why_refused: Callable[[Sequence[SpendOutput]], str]
) -> tuple[SpendOutput, str] | None:
    """Return an output that is refused even alone, with the reason. `why_refused` returns "" for a part that passes."""
    # The largest come first, since many parts may be refused only for their sum.
    parts = [sorted(outputs, key=lambda output: -output.amount_sats)] if outputs else []
    for _ in range(_MOST_PARTS):
        if parts and (why := why_refused(part := parts.pop())):
            if len(part) == 1:
                return part[0], why
            parts += [part[len(part) // 2 :], part[: len(part) // 2]]
    return None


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
