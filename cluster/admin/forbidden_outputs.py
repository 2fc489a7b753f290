"""Finds the payee of a batch that a node's policy forbids, so that a front end can name its row.

Unlike `policy.judging.forbidden`, whose findings go to other devices, this also counts the row's amount.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct
from msgspec.structs import replace

from policy.judging.facts import Facts
from policy.judging.judge import judge
from policy.profile.profile import Profile
from policy.verdict import Outcome
from taproot import SpendOutput

__all__ = ["ForbiddenOutput", "forbidden_output"]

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


def forbidden_output(profile: Profile, facts: Facts) -> ForbiddenOutput | None:
    """Return the first output for which the policy refuses a spend, or None if no single one is why."""
    whole = judge(profile, facts)
    tags = {tag for tag in whole.codes if tag == "policy-tier" or tag.startswith(_ABOUT_A_PAYEE)}

    def search(outputs: Sequence[SpendOutput]) -> Iterator[ForbiddenOutput]:
        reasons = judge(profile, _paying_only(facts, outputs)).reasons
        why = [reason.text for reason in reasons if reason.outcome is Outcome.REFUSE and reason.tag in tags]
        if why and len(outputs) == 1:
            yield ForbiddenOutput(outputs[0].script_pubkey.hex(), outputs[0].amount_sats, why[0])
        elif why:  # halving keeps a node from judging 2,000 rows one by one
            yield from search(outputs[: len(outputs) // 2])
            yield from search(outputs[len(outputs) // 2 :])

    paid = facts.spend.outputs_to_others
    return next(search(paid), None) if whole.outcome is Outcome.REFUSE and tags and paid else None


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
