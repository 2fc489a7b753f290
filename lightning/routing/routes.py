"""What a payment asks of routes, and a route for one part of it: its amounts, its expiries and its onion."""

from __future__ import annotations

from typing import NamedTuple

from curve import SecretScalar
from lightning.gossip.graph import Edge
from lightning.invoices import Payable
from lightning.onion.packet import ROOM_BYTES, Wrapped, framed_size, wrap
from lightning.onion.payloads import blinded_payloads, final_payload, forward_payload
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
        """The expiry of the payee's HTLC. Along a blinded path it gets more, out of that path's delta."""
        # lnd's paths include spare blocks, and refuse further ones if the invoice lives under 20 minutes.
        has_spare = self.payable.paths and not self.payable.invoice.offer_id
        return self.tip + self.payable.final_delta + (0 if has_spare else SPARE_BLOCKS)


class Route(Value, frozen=True):
    """Delivers `msat` with `final_expiry`, through our channel to `peer` and then along `edges`, if any."""

    channel_id: Bytes32
    peer: Bytes33
    edges: tuple[Edge, ...]
    msat: Msat
    final_expiry: U32

    @property
    def is_blinded(self) -> bool:
        """True if the last edge stands for a blinded path."""
        return bool(self.edges) and self.edges[-1].scid < 0

    @property
    def real_edges(self) -> tuple[Edge, ...]:
        """The edges that are channels."""
        return self.edges[:-1] if self.is_blinded else self.edges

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


def fits_onion(route: Route, payable: Payable) -> bool:
    """Return True if a route fits into an onion, with the invoice's metadata or blinded path."""
    size = sum(framed_size(payload) for _, payload in _hops(route, payable))
    return size <= ROOM_BYTES and len(route.edges) <= MAX_EDGES


def onion_for(route: Route, payable: Payable, entropy: bytes) -> Wrapped:
    """Return the onion of a route. `entropy` must be 32 random bytes that serve once."""
    session = SecretScalar.derive("assent/channel/onion", entropy, payable.payment_hash)
    return wrap(_hops(route, payable), payable.payment_hash, session)


def _hops(route: Route, payable: Payable) -> list[tuple[bytes, bytes]]:
    nodes, payloads, expiry = route.nodes, [], route.expiry
    for edge, msat in zip(route.real_edges, route.amounts[1:], strict=False):
        expiry -= edge.delta
        payloads.append(forward_payload(msat, expiry, edge.scid))
    if route.is_blinded:
        path = payable.paths[~route.edges[-1].scid].path
        nodes[-1:] = (node for node, _ in path.hops[1:])
        payloads += blinded_payloads(path, route.msat, route.final_expiry, payable.msat)
    else:
        payloads.append(final_payload(route.msat, expiry, payable.secret, payable.msat, payable.metadata))
    return list(zip(nodes, payloads, strict=True))
