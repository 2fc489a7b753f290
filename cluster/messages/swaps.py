"""The letters by which a client gets back the terms of the swaps that nodes keep."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from cluster.messages.types import Bytes32, Count, SignedMessage

Terms = Annotated[bytes, Meta(max_length=7_200)]
"""All that a refund needs (`taproot.swaps.write_swap`)."""
PAGE = 32
"""So many swaps one letter holds; fewer say that there are no more."""


class SwapsAsk(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client asks one node for the swaps of a wallet, after the newest `skip` of them."""

    node: Bytes32
    skip: Count


class SwapsRelay(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A client's question for swaps on its way to a node, or the answer on its way back, as it was signed."""

    letter: SignedMessage


class SwapsSaid(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The terms of a node's swaps after the newest `skip`, the newest first."""

    client: Bytes32
    skip: Count
    terms: Annotated[tuple[Terms, ...], Meta(max_length=PAGE)]
