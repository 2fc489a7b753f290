"""Records of swaps at a node: the terms needed for refunds, and the invoices that it has signed for."""

from __future__ import annotations

from cluster.protocol.messages.spending.swaps import Terms
from cluster.protocol.messages.types import Bytes32, Millis
from cluster.protocol.records.log import Body


class SwapRecord(Body, frozen=True):
    """The refund data of a Lightning swap that this node approved, saw signed, or found in a backup."""

    payment_hash: Bytes32
    terms: Terms


class SwapLocked(Body, frozen=True):
    """This node signed a transaction that funds a Lightning swap from the coins `outpoints`.

    A refund is possible from block `timeout`. `ended` lists the wallet's finished swaps by payment hash.
    """

    payment_hash: Bytes32
    timeout: Millis
    outpoints: tuple[tuple[Bytes32, Millis], ...]
    ended: tuple[Bytes32, ...]
