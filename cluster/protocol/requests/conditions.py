"""What a payment's status leaves open, as a value for programs beside the explanation for people."""

from __future__ import annotations

from collections.abc import Collection
from enum import StrEnum

__all__ = ["DELAY", "PaymentCondition", "condition_of_waits"]

DELAY = "delay"
"""The kind of wait that needs nobody to act. The other kinds are those of `Act`, and `catch_up`."""


class PaymentCondition(StrEnum):
    """What a payment's status leaves open. The values appear in output that scripts parse."""

    HELD = "held"
    NOT_KEPT = "not_kept"
    ONLY_DELAY = "only_delay"
    NO_QUORUM = "no_quorum"
    RULED_OUT = "ruled_out"


def condition_of_waits(kinds: Collection[str]) -> PaymentCondition | None:
    """Return the condition of a request that waits for things of these kinds."""
    if not {"reconsider", "refused", "suspended"}.isdisjoint(kinds):
        return PaymentCondition.NO_QUORUM
    return PaymentCondition.ONLY_DELAY if set(kinds) == {DELAY} else None
