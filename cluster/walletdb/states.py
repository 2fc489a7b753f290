"""What the chain says of a transaction and of a swap, in the words that people and scripts read."""

from __future__ import annotations

from enum import StrEnum


class OnChain(StrEnum):
    """How a transaction stands: in a block, waiting for one, replaced by another, or never seen."""

    CONFIRMED = "confirmed"
    WAITING = "waiting"
    REPLACED = "replaced"
    UNKNOWN = "unknown"


class SwapState(StrEnum):
    """How far a swap is."""

    OFFERED = "offered"
    LOCKED = "locked"
    PAID = "paid"
    REFUNDED = "refunded"
