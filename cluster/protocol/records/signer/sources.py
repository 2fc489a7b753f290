"""Records of what a node learns about the blockchain from its own chain backend."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import Bytes32, Count, Millis
from cluster.protocol.records.log import Body

Sats = Annotated[int, Meta(ge=0, le=2**53)]
Where = Annotated[str, Meta(max_length=500)]


class ChainSeen(Body, frozen=True):
    """A periodic record of the backend's chain tip. `fault` is the reason why the backend was distrusted, if it was."""

    where: Where
    height: Count
    tip_ms: Millis
    fault: Annotated[str, Meta(max_length=64)]


class ChainFactsRecord(Body, frozen=True):
    """The blockchain data with which a request was judged, and the backend that supplied it.

    `coins` has the block height and time of each input's UTXO, in order, or None where it was unknown.
    """

    request_id: Bytes32
    where: Where
    height: Count
    tip_ms: Millis
    balance_sats: Sats
    coins: tuple[tuple[Count, Millis] | None, ...]


class UnrequestedSpend(Body, frozen=True):
    """A transaction spent the wallet's UTXOs without any request to this node. It counts against the budgets.

    `height` is the chain height at which it was counted.
    """

    txid: Bytes32
    budget_ms: Millis
    leaving_sats: Sats
    fee_sats: Sats
    outpoints: tuple[tuple[Bytes32, Annotated[int, Meta(ge=0, le=2**32 - 1)]], ...]
    payments: tuple[tuple[bytes, Sats], ...]
    height: Count


class RefusedSpend(Body, frozen=True):
    """The chain backend showed the transaction of a request that this node had refused."""

    txid: Bytes32
    request_id: Bytes32
