"""The states of transactions and swaps. The values appear in output that scripts parse."""

from __future__ import annotations

from enum import StrEnum


class OnChain(StrEnum):
    """A transaction's chain state: confirmed, unconfirmed (WAITING), replaced, or never seen."""

    CONFIRMED = "confirmed"
    WAITING = "waiting"
    REPLACED = "replaced"
    UNKNOWN = "unknown"


class SwapState(StrEnum):
    """The state of a submarine swap."""

    OFFERED = "offered"
    LOCKED = "locked"
    PAID = "paid"
    REFUNDED = "refunded"
