"""Says what a signing request still waits for."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from cluster.admin.dates import local_date
from cluster.protocol.messages.states import UNPROVEN
from cluster.protocol.records.client.payment_terms import DELAY, PaymentCondition, condition_of_waits
from cluster.protocol.requests.service.payment_results import NodeVerdict
from cluster.protocol.requests.still_needed import BudgetsUsed, StillNeeded
from policy.judging.tags import CHAIN_FRESH, awaits_news
from policy.profile.wording import duration

__all__ = [
    "awaited_condition",
    "awaited_line",
    "awaited_text",
    "budget_text",
    "carry_advice",
    "delay_text",
    "has_judged",
    "lacking_view",
    "still_condition",
    "still_text",
]


def lacking_view(codes: Collection[str]) -> str:
    """Return what a node lacks that cannot judge a request yet. After a restart, that is usually its clock."""
    return f"{'a confirmed clock or ' * (CHAIN_FRESH in codes)}a fresh view of the chain"


def carry_advice(request_id: str) -> str:
    """Return the command that takes a request to an air-gapped signer."""
    return f"run `assent offline carry {request_id[:16]} --out FOLDER`, with a folder on a USB drive"


def budget_text(used: BudgetsUsed) -> str:
    """Say why nodes demand more than usual of a payment, and until when."""
    names, why = " and ".join(used.names), used.why
    if not why.is_restored:
        return f"this needs more than usual, because a budget is used up on {names}"
    text = f"this needs more than usual, because budgets count as used up on {names} (new or restored)"
    if why.after_date_ms:
        how = "`assent clock confirm`, or Limits in the app"
        return f"{text}; that ends {duration(why.after_date_ms)} after the date is confirmed there ({how})"
    return f"{text}; that ends at {local_date(why.until_ms)}" if why.until_ms else text


def delay_text(ends_ms: int) -> str:
    """Return the sentence that says when a policy's delay ends."""
    return f"the policy's delay ends at {local_date(ends_ms)}"


def awaited_line(awaited: str, condition: PaymentCondition | None, lead: str = "still needed") -> str:
    """Introduce what a request waits for, with `lead` if somebody must act."""
    if condition is PaymentCondition.NO_QUORUM:
        return awaited
    return f"{'only time is still needed' if condition is PaymentCondition.ONLY_DELAY else lead}: {awaited}"


def still_condition(still: StillNeeded) -> PaymentCondition | None:
    """Return whether a request lacks a quorum, or only time."""
    return condition_of_waits([act.kind for act in still.acts] + [DELAY] * bool(still.delay_ends_ms))


def still_text(still: StillNeeded) -> str:
    """Return who must still act on a request, and when its delay ends."""
    delay = delay_text(still.delay_ends_ms) if still.delay_ends_ms else ""
    return "; ".join(filter(None, (still.text, delay)))


def awaited_text(verdicts: Iterable[NodeVerdict]) -> str:
    """Return who must still act according to stored verdicts, or "" if they do not say."""
    kinds = _kinds_by_text(verdicts)
    return "; ".join(sorted(kinds, key=lambda text: kinds[text] == DELAY))


def awaited_condition(verdicts: Iterable[NodeVerdict]) -> PaymentCondition | None:
    """Return whether stored verdicts say that a request lacks a quorum, or only time."""
    return condition_of_waits(_kinds_by_text(verdicts).values())


def _kinds_by_text(verdicts: Iterable[NodeVerdict]) -> dict[str, str]:
    kinds: dict[str, str] = {}
    for verdict in verdicts:
        kinds.update(zip(verdict.waits_for, verdict.wait_kinds, strict=False))
    return kinds


def has_judged(codes: Collection[str]) -> bool:
    """Return False if a verdict with these codes only says that the node cannot judge the request yet."""
    return UNPROVEN not in codes and not awaits_news(codes)
