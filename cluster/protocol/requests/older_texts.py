"""Reads the texts that release 14 and earlier stored or send in place of a field.

No other module decides by a sentence. The wording here is that of those releases, and never changes.
"""

from __future__ import annotations

from cluster.protocol.requests.conditions import DELAY, PaymentCondition, condition_of_waits

__all__ = ["condition_in", "kind_of_wait"]


def kind_of_wait(text: str) -> str:
    """Return the kind of a stored sentence of `waits_for`, as far as anything depends on it."""
    if text.startswith("no quorum can sign without"):
        return "refused"
    return DELAY if text.startswith("the policy's delay ends at") else "unknown"


def condition_in(explanation: str) -> PaymentCondition | None:
    """Return the condition of a payment that a first device has reported without one."""
    if explanation.endswith("a confirmed transaction has spent its coins"):
        return PaymentCondition.RULED_OUT
    return condition_of_waits([kind_of_wait(explanation)])
