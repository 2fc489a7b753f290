"""The messages of BOLT 7 that a node needs which announces and relays nothing. Decoding checks no signature."""

from __future__ import annotations

from typing import Annotated

from lightning.wire.codec import bytes_form
from lightning.wire.fields import (
    U8,
    U16,
    U32,
    U64,
    Blob,
    Hash,
    Message,
    Rest,
    Signature,
    TlvBytes,
    UncheckedKey,
)

CHANNEL_UPDATE = 258


class ChannelAnnouncement(Message, tag=256, frozen=True):
    """`channel_announcement`. `scid` is the short channel id."""

    node_signature_1: Signature
    node_signature_2: Signature
    funding_signature_1: Signature
    funding_signature_2: Signature
    features: Blob
    chain: Hash
    scid: U64
    node_1: UncheckedKey
    node_2: UncheckedKey
    funding_1: UncheckedKey
    funding_2: UncheckedKey
    rest: Rest = b""


class NodeAnnouncement(Message, tag=257, frozen=True):
    """`node_announcement`. It is not part of `Gossip`, because it names no chain."""

    signature: Signature
    features: Blob
    timestamp: U32
    node: UncheckedKey
    colour_and_name: Annotated[bytes, bytes_form(35)]
    addresses: Blob
    rest: Rest = b""


class ChannelUpdate(Message, tag=CHANNEL_UPDATE, frozen=True):
    """`channel_update`: the terms on which one end of a channel forwards."""

    signature: Signature
    chain: Hash
    scid: U64
    timestamp: U32
    message_flags: U8
    channel_flags: U8
    delta: U16
    min_msat: U64
    base_msat: U32
    ppm: U32
    max_msat: U64
    rest: Rest = b""


class QueryShortChannelIds(Message, tag=261, frozen=True):
    """`query_short_channel_ids`. `scids` starts with the byte that names its encoding."""

    chain: Hash
    scids: Blob


class ReplyShortChannelIdsEnd(Message, tag=262, frozen=True):
    """`reply_short_channel_ids_end`."""

    chain: Hash
    is_informed: U8


class QueryChannelRange(Message, tag=263, frozen=True):
    """`query_channel_range`. Bit 0 of `options` asks for timestamps."""

    chain: Hash
    first_block: U32
    blocks: U32
    options: Annotated[TlvBytes, 1] = None


class ReplyChannelRange(Message, tag=264, frozen=True):
    """`reply_channel_range`. `scids` and `timestamps` start with the byte that names their encoding."""

    chain: Hash
    first_block: U32
    blocks: U32
    is_complete: U8
    scids: Blob
    timestamps: Annotated[TlvBytes, 1] = None


class GossipTimestampFilter(Message, tag=265, frozen=True):
    """`gossip_timestamp_filter`."""

    chain: Hash
    first_s: U32
    range_s: U32


Gossip = (
    ChannelAnnouncement
    | ChannelUpdate
    | QueryShortChannelIds
    | ReplyShortChannelIdsEnd
    | QueryChannelRange
    | ReplyChannelRange
    | GossipTimestampFilter
)
