"""What a node remembers of the chain of blocks, as its own source tells it."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.messages.types import Bytes32, Count, Millis
from cluster.records.log import Body

Sats = Annotated[int, Meta(ge=0, le=2**53)]
Where = Annotated[str, Meta(max_length=500)]


class ChainSeen(Body, frozen=True):
    """The newest block that the node's source knew, now and then; `fault` is why its word did not count, if so."""

    where: Where
    height: Count
    tip_ms: Millis
    fault: Annotated[str, Meta(max_length=64)]


class ChainFactsRecord(Body, frozen=True):
    """By which facts of the chain a request was judged, and who told them.

    `coins` has the height and time of the block of each coin that it spends, in order; None where none was known.
    """

    request_id: Bytes32
    where: Where
    height: Count
    tip_ms: Millis
    balance_sats: Sats
    coins: tuple[tuple[Count, Millis] | None, ...]


class SpentUnheard(Body, frozen=True):
    """Coins were spent by no payment that this node heard of: it counts against the budgets from here on.

    `height` is that of the chain when it was counted.
    """

    txid: Bytes32
    budget_ms: Millis
    leaving_sats: Sats
    fee_sats: Sats
    outpoints: tuple[tuple[Bytes32, Annotated[int, Meta(ge=0, le=2**32 - 1)]], ...]
    payments: tuple[tuple[bytes, Sats], ...]
    height: Count
