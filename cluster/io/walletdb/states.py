"""The states of swaps. The values appear in output that scripts parse."""

from __future__ import annotations

from enum import StrEnum


class SwapState(StrEnum):
    """The state of a submarine swap."""

    OFFERED = "offered"
    LOCKED = "locked"
    PAID = "paid"
    REFUNDED = "refunded"
