"""Says what a signing request still waits for."""

from __future__ import annotations

from collections.abc import Collection

from cluster.admin.dates import local_date
from cluster.protocol.requests.conditions import DELAY, PaymentCondition, condition_of_waits
from cluster.protocol.requests.still_needed import StillNeeded
from policy.judging.tags import CHAIN_FRESH

__all__ = ["lacking_view", "carry_advice", "delay_text", "awaited_line", "still_condition", "still_text"]


def lacking_view(codes: Collection[str]) -> str:
    """Return what a node lacks that cannot judge a request yet. After a restart, that is usually its clock."""
    return f"{'a confirmed clock or ' * (CHAIN_FRESH in codes)}a fresh view of the chain"


def carry_advice(request_id: str) -> str:
    """Return the command that takes a request to an air-gapped signer."""
    return f"run `assent offline carry {request_id[:16]} --out FOLDER`, with a folder on a USB drive"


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
