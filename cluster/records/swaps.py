"""What a node remembers of swaps: how their coins come back, and which invoices were signed for."""

from __future__ import annotations

from cluster.messages.swaps import Terms
from cluster.messages.types import Bytes32, Millis
from cluster.records.log import Body


class SwapRecord(Body, frozen=True):
    """The terms of a swap that this node approved, saw signed, or found in a backup."""

    payment_hash: Bytes32
    terms: Terms


class SwapLocked(Body, frozen=True):
    """A spend of these coins that locks money for an invoice until block `timeout` may be signed.

    `ended` are the payment hashes of the wallet's swaps that are not open any more.
    """

    payment_hash: Bytes32
    timeout: Millis
    outpoints: tuple[tuple[Bytes32, Millis], ...]
    ended: tuple[Bytes32, ...]
