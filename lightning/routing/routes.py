"""What a payment asks of routes, and a route for one part of it: its amounts, its expiries and its onion."""

from __future__ import annotations

from typing import NamedTuple

from curve import SecretScalar
from lightning.gossip.graph import Edge
from lightning.invoices import Payable
from lightning.onion.packet import ROOM_BYTES, Wrapped, framed_size, wrap
from lightning.onion.payloads import final_payload, forward_payload
from lightning.values import MAX_HTLCS, U32, Bytes32, Bytes33, Msat, Value

MAX_EDGES = 19
SPARE_BLOCKS = 3
"""Added to the payee's delta, for blocks that are found while the HTLC is on its way."""


class FirstHop(NamedTuple):
    """One of our channels that can carry an HTLC now. `slots` is the number of HTLCs that it can still take."""

    channel_id: bytes
    peer: bytes
    spendable_msat: int
    min_msat: int = 1
    slots: int = MAX_HTLCS


class Wish(NamedTuple):
    """What is left to deliver and to spend on fees. No HTLC may expire after `last_block`."""

    payable: Payable
    msat: int
    max_fee_msat: int
    tip: int
    last_block: int
    our_id: bytes

    @property
    def final_expiry(self) -> int:
        """The expiry of the payee's HTLC."""
        return self.tip + self.payable.final_delta + SPARE_BLOCKS


class Route(Value, frozen=True):
    """Delivers `msat` with `final_expiry`, through our channel to `peer` and then along `edges`, if any."""

    channel_id: Bytes32
    peer: Bytes33
    edges: tuple[Edge, ...]
    msat: Msat
    final_expiry: U32

    @property
    def amounts(self) -> list[int]:
        """The msat of our HTLC, and then of the HTLC on each edge."""
        amounts = [self.msat]
        for edge in reversed(self.edges):
            amounts.append(amounts[-1] + edge.fee_msat(amounts[-1]))
        return amounts[::-1]

    @property
    def sent_msat(self) -> int:
        """The amount of our HTLC."""
        return self.amounts[0]

    @property
    def fee_msat(self) -> int:
        """The fees of all hops."""
        return self.sent_msat - self.msat

    @property
    def expiry(self) -> int:
        """The expiry of our HTLC."""
        return self.final_expiry + sum(edge.delta for edge in self.edges)

    @property
    def nodes(self) -> list[bytes]:
        """The nodes from our peer to the payee."""
        return [self.peer, *(edge.target for edge in self.edges)]


def most_edges(payable: Payable) -> int:
    """Return the number of edges that surely fit an onion. It is negative if the metadata is too long."""
    last = final_payload(payable.msat, 2**32 - 1, payable.secret, payable.msat, payable.metadata)
    other = forward_payload(2**64 - 1, 2**32 - 1, 0)
    return min(MAX_EDGES, (ROOM_BYTES - framed_size(last)) // framed_size(other))


def onion_for(route: Route, payable: Payable, entropy: bytes) -> Wrapped:
    """Return the onion of a route. `entropy` must be 32 random bytes that serve once."""
    payloads, expiry = [], route.expiry
    for edge, msat in zip(route.edges, route.amounts[1:], strict=True):
        expiry -= edge.delta
        payloads.append(forward_payload(msat, expiry, edge.scid))
    payloads.append(final_payload(route.msat, expiry, payable.secret, payable.msat, payable.metadata))
    session = SecretScalar.derive("assent/channel/onion", entropy, payable.payment_hash)
    return wrap(list(zip(route.nodes, payloads, strict=True)), payable.payment_hash, session)
