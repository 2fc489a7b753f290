"""How a client that has lost its records gets the orders of its loop outs back from the members."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import SignedMessage
from lightning.values import MAX_MEMBERS, Bytes32, Value

KEPT_BLOCKS = 2_016
"""For how long after its timeout a loop out's order is kept, since a claim can still beat a late refund."""


class AskKeptOrder(Value, frozen=True, tag="ask-kept-order"):
    """Asks a member for the client's order with the lowest request id above `after`. Answered by `KeptOrder`.

    A client sends it to the host, and the host to that member.
    """

    member: Annotated[int, Meta(ge=0, lt=MAX_MEMBERS)]
    client: Bytes32
    after: Annotated[bytes, Meta(max_length=32)]


class KeptOrder(Value, frozen=True, tag="kept-order"):
    """The client's signed request, or None after the last one, and the preimage if the payment has brought it."""

    request: SignedMessage | None = None
    preimage: Bytes32 | None = None
