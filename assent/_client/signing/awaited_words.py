"""Says what a signing request still waits for."""

from __future__ import annotations

from collections.abc import Collection

from cluster.admin.dates import local_date
from cluster.protocol.requests.still_needed import NO_QUORUM, StillNeeded
from policy.judging.tags import CHAIN_FRESH

__all__ = ["lacking_view", "carry_advice", "delay_text", "is_only_delay", "awaited_line", "still_text"]


_DELAY_ENDS = "the policy's delay ends at"


def lacking_view(codes: Collection[str]) -> str:
    """Return what a node lacks that cannot judge a request yet. After a restart, that is usually its clock."""
    return f"{'a confirmed clock or ' * (CHAIN_FRESH in codes)}a fresh view of the chain"


def carry_advice(request_id: str) -> str:
    """Return the command that takes a request to an air-gapped signer."""
    return f"run `assent offline carry {request_id[:16]} --out FOLDER`, with a folder on a USB drive"


def delay_text(ends_ms: int) -> str:
    """Return the sentence that says when a policy's delay ends."""
    return f"{_DELAY_ENDS} {local_date(ends_ms)}"


def is_only_delay(awaited: str) -> bool:
    """Return True if a text from `still_text` or `awaited_text` names nobody who must act. A delay comes last."""
    return awaited.startswith(_DELAY_ENDS)


def awaited_line(awaited: str, lead: str = "still needed") -> str:
    """Introduce what a request waits for, with `lead` if somebody must act. Stored and relayed, it is only text."""
    if awaited.startswith(NO_QUORUM):
        return awaited
    return f"{'only time is still needed' if is_only_delay(awaited) else lead}: {awaited}"


def still_text(still: StillNeeded) -> str:
    """Return who must still act on a request, and when its delay ends."""
    delay = delay_text(still.delay_ends_ms) if still.delay_ends_ms else ""
    return "; ".join(filter(None, (still.text, delay)))
