"""Lightning nodes, signed gossip and generated graphs."""

import random
from functools import cache
from hashlib import sha256

from msgspec.structs import replace

from curve import SecretScalar, ecdsa_sign
from lightning.gossip.graph import Edge, Graph
from lightning.invoices import Payable
from lightning.node_key import NodeKey
from lightning.wire.features import chain_hash, feature_vector
from lightning.wire.gossip import ChannelAnnouncement, ChannelUpdate, NodeAnnouncement
from lightning.wire.messages import encode_message
from taproot.spend import Invoice, Network

NOW_S, CHAIN = 1_800_000_000, chain_hash("regtest")


@cache
def secret(name):
    return SecretScalar.derive("test/node", name.encode())


def key(name):
    return NodeKey(secret(name))


def node(name):
    return secret(name).point().to_bytes()


def _sign(name, message, signatures):
    return ecdsa_sign(
        secret(name), sha256(sha256(encode_message(message)[2 + 64 * signatures :]).digest()).digest()
    )


def announcement(scid, one, other, **changes):
    """Return the announcement of a channel between two named nodes. `changes` are signed too."""
    names = sorted((one, other), key=node)
    names += [f"funding of {name}" for name in names]
    said = replace(ChannelAnnouncement(*[bytes(64)] * 4, b"", CHAIN, scid, *map(node, names)), **changes)
    return replace(
        said,
        **{field: _sign(name, said, 4) for field, name in zip(said.__struct_fields__, names, strict=False)},
    )


def update(scid, source, target, *, by=None, **changes):
    """Return the terms of `source`, signed by it or `by` another."""
    side = int(node(source) > node(target))
    said = replace(
        ChannelUpdate(bytes(64), CHAIN, scid, NOW_S, 1, side, 40, 1, 1_000, 100, 10**10), **changes
    )
    return replace(said, signature=_sign(by or source, said, 1))


def node_announcement(name, bits=(39, 2023), *, by=None, **changes):
    """Return a node's announcement with these features, signed by it or `by` another."""
    said = replace(
        NodeAnnouncement(bytes(64), feature_vector(bits), NOW_S, node(name), bytes(35), b""), **changes
    )
    return replace(said, signature=_sign(by or name, said, 1))


def link(graph, source, target, base_msat=1_000, ppm=0, delta=40, **limits):
    """Add a channel with one edge between two named nodes, and return the edge."""
    edge = Edge(node(source), node(target), len(graph.channels) + 1, base_msat, ppm, delta, **limits)
    graph.add_channel(edge.scid, edge.source, edge.target)
    graph.set_edge(edge)
    return edge


def payable(payee, msat, **more):
    """Return an unsigned invoice of the node with this id."""
    invoice = Invoice("", Network.REGTEST, payee, -(-msat // 1000), b"h" * 32, NOW_S, NOW_S + 600, "", msat)
    return Payable(invoice, b"s" * 32, **{"final_delta": 18, "may_split": True, **more})


def generated(nodes, channels, seed=1, *, has_hubs=True, graph=None):
    """Return a connected graph and its node ids. With hubs, a node gains channels by how many it has, as on mainnet."""
    rng, graph = random.Random(seed), graph or Graph()
    ids = [b"\x02" + rng.randbytes(32) for _ in range(nodes)]
    ends = ids[:1]
    for number in range(1, channels + 1):
        one = other = ids[number] if number < nodes else rng.choice(ends)
        while other == one:
            other = rng.choice(ends)
        ends += (one, other) if has_hubs else (one,) * (number < nodes)
        scid, max_msat = len(graph.channels) + 1, int(10 ** rng.uniform(7.5, 10))
        graph.add_channel(scid, one, other, NOW_S)
        for source, target in ((one, other), (other, one)):
            terms = rng.choice((0, 1, 1_000)), int(10 ** rng.uniform(0, 3.3)), rng.choice((34, 40, 80, 144))
            graph.set_edge(Edge(source, target, scid, *terms, 1_000, max_msat, NOW_S))
    return graph, ids
