"""The feature bits of BOLT 9 that we offer, the type of our channels, and the hashes that name networks."""

from __future__ import annotations

from collections.abc import Collection
from functools import cache

from btclib.block.genesis import genesis_block

Features = frozenset[int]
"""The numbers of the bits that are set. A feature is named by its even bit."""

UPFRONT_SHUTDOWN_SCRIPT = 4
GOSSIP_QUERIES = 6
BASIC_MPP = 16
ONION_MESSAGES = 38
SIMPLE_CLOSE = 60
MESSAGES_ALONG_CHANNELS = 66
SIMPLE_TAPROOT = 80

_EXPECTED = (0, 8, 12, 14, 22, 26, 44)
"""Features without which peers disconnect, or on which the others depend: data loss protection, TLV onions, static
remote key, payment secrets, anchors, any segwit script at shutdown, and channel types."""

_USED = UPFRONT_SHUTDOWN_SCRIPT, GOSSIP_QUERIES, BASIC_MPP, ONION_MESSAGES, SIMPLE_CLOSE, SIMPLE_TAPROOT

OUR_FEATURES: Features = frozenset(bit + 1 for bit in (*_EXPECTED, *_USED))


def feature_vector(bits: Collection[int]) -> bytes:
    """Return the shortest vector that sets `bits`."""
    vector = bytearray(max(bits, default=-1) // 8 + 1)
    for bit in bits:
        vector[-1 - bit // 8] |= 1 << bit % 8
    return bytes(vector)


def feature_bits(vector: bytes) -> Features:
    """Return the bits that a vector sets."""
    set_bytes = ((8 * place, byte) for place, byte in enumerate(reversed(vector)) if byte)
    return frozenset(first + bit for first, byte in set_bytes for bit in range(8) if byte >> bit & 1)


CHANNEL_TYPE = feature_vector([SIMPLE_TAPROOT])
"""The `channel_type` of a simple Taproot channel, without aliases or zero-conf."""


def offers(features: Features, feature: int) -> bool:
    """Return True if `features` has the feature, as optional or as required."""
    return feature in features or feature + 1 in features


def relays_messages(features: Features) -> bool:
    """Return True if a node relays onion messages along its channels. Eclair announces only one of the two features."""
    return offers(features, ONION_MESSAGES) or offers(features, MESSAGES_ALONG_CHANNELS)


def unknown_required(features: Features) -> list[int]:
    """Return the features that a peer requires and we lack, in ascending order."""
    return sorted(bit for bit in features if bit % 2 == 0 and not offers(OUR_FEATURES, bit))


@cache
def chain_hash(network: str) -> bytes:
    """Return the hash of a network's genesis block, in internal byte order."""
    return bytes(genesis_block(network).header.hash[::-1])
