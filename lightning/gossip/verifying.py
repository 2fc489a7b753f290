"""Checks announcements and updates before they enter the graph. Funding outputs are not looked up in the chain."""

from __future__ import annotations

from collections.abc import Callable
from hashlib import sha256

from curve import Point, ecdsa_verify
from lightning.gossip.graph import MAX_PUBLIC_CHANNELS, NO_LIMIT_MSAT, Edge, Graph, Node
from lightning.wire.features import feature_bits, relays_messages
from lightning.wire.gossip import ChannelAnnouncement, ChannelUpdate, NodeAnnouncement
from lightning.wire.messages import encode_message

MAX_AGE_S = 14 * 86_400
"""BOLT 7 lets us forget a channel whose update is older."""

MAX_AHEAD_S = 86_400
BARE_S = 3_600
"""How long a channel is kept without any update."""

_DISABLED = 2


def is_signed_by(node: bytes, said: ChannelUpdate | NodeAnnouncement) -> bool:
    """Return True if `node` signed the message."""
    return _verifies(node, _digest(encode_message(said)[2 + 64 :]), said.signature)


def signed_update(sign: Callable[[bytes], bytes], update: ChannelUpdate) -> bytes:
    """Return the encoded update with the signature that `sign` makes of its hash."""
    data = encode_message(update)
    return data[:2] + sign(_digest(data[2 + 64 :]))[:64] + data[2 + 64 :]


def edge_of(update: ChannelUpdate, source: bytes, target: bytes, scid: int) -> Edge:
    """Return the edge with the terms of an update."""
    min_msat = min(update.min_msat, NO_LIMIT_MSAT)
    max_msat = 0 if update.channel_flags & _DISABLED else min(update.max_msat, NO_LIMIT_MSAT)
    return Edge(
        source, target, scid, update.base_msat, update.ppm, update.delta, min_msat, max_msat, update.timestamp
    )


def take_announcement(graph: Graph, said: ChannelAnnouncement, now_s: int) -> bool:
    """Add a new channel if both nodes and both funding keys signed it. Return True if it was added."""
    if (
        said.scid in graph.channels
        or len(graph.channels) >= MAX_PUBLIC_CHANNELS
        or said.node_1 >= said.node_2
    ):
        return False
    if any(bit % 2 == 0 for bit in feature_bits(said.features)):
        return False
    digest = _digest(encode_message(said)[2 + 4 * 64 :])
    signed = (
        (said.node_1, said.node_signature_1),
        (said.node_2, said.node_signature_2),
        (said.funding_1, said.funding_signature_1),
        (said.funding_2, said.funding_signature_2),
    )
    is_valid = all(_verifies(key, digest, signature) for key, signature in signed)
    return is_valid and graph.add_channel(said.scid, said.node_1, said.node_2, now_s)


def take_update(graph: Graph, update: ChannelUpdate, now_s: int) -> bool:
    """Set an edge of a known channel if its source signed the update, and it is the newest. Return True if so."""
    ends = graph.channels.get(update.scid)
    if ends is None or not is_fresh(update.timestamp, now_s):
        return False
    source, target = (ends.second, ends.first) if update.channel_flags & 1 else (ends.first, ends.second)
    known = graph.edge(source, update.scid)
    if (known is not None and known.timestamp >= update.timestamp) or not is_signed_by(source, update):
        return False
    graph.set_edge(edge_of(update, source, target, update.scid))
    return True


def take_node(graph: Graph, said: NodeAnnouncement, now_s: int) -> None:
    """Note whether a node of the graph relays onion messages, if it signed the announcement, and that is the newest."""
    if graph.has_node(said.node) and is_newer(graph, said, now_s) and is_signed_by(said.node, said):
        graph.nodes[said.node] = Node(said.timestamp, relays_messages(feature_bits(said.features[-9:])))
        graph.changed.add(said.node)


def is_newer(graph: Graph, said: NodeAnnouncement, now_s: int) -> bool:
    """Return True if an announcement is later than the known one, and not from the future. It never gets too old."""
    known = graph.nodes.get(said.node)
    return (known.timestamp if known else -1) < said.timestamp <= now_s + MAX_AHEAD_S


def is_fresh(timestamp: int, now_s: int) -> bool:
    """Return True if an update of this time is neither too old nor from the future."""
    return now_s - MAX_AGE_S <= timestamp <= now_s + MAX_AHEAD_S


def is_stale(graph: Graph, scid: int, now_s: int) -> bool:
    """Return True if neither end of a known channel has updated it for too long. It has probably closed."""
    times = [edge.timestamp for edge in graph.edges(scid)]
    return max(times) < now_s - MAX_AGE_S if times else graph.channels[scid].learned_s < now_s - BARE_S


def _digest(signed: bytes) -> bytes:
    return sha256(sha256(signed).digest()).digest()


def _verifies(key: bytes, digest: bytes, signature: bytes) -> bool:
    try:
        return ecdsa_verify(Point.from_bytes(key), digest, signature)
    except ValueError:
        return False
