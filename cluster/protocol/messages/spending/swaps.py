"""Messages with which a client fetches from the nodes the data needed to refund its Lightning swaps."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import Bytes32, Count, SignedMessage

Terms = Annotated[bytes, Meta(max_length=7_200)]
"""The data needed to refund a swap (`taproot.lightning.swaps.write_swap`)."""
PAGE = 32
"""The number of swaps per reply. A shorter page is the last."""


class SwapsAsk(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's request to one node for a wallet's swaps, skipping the newest `skip`."""

    node: Bytes32
    skip: Count


class SwapsRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's request for swaps or a node's reply, relayed unchanged by a coordinator."""

    letter: SignedMessage


class SwapsReply(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """One page of a node's swap terms, newest first, after skipping `skip`."""

    client: Bytes32
    skip: Count
    terms: Annotated[tuple[Terms, ...], Meta(max_length=PAGE)]
