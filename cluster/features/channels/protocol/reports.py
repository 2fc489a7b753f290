"""What a member of a channel wallet tells coordinators unasked, and the payload that carries that or its replies."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.features.channels.protocol.accepting import OfferRule
from cluster.features.channels.protocol.accounts import ForwardIds
from cluster.features.channels.protocol.members.forwards import ForwardTerms
from cluster.features.channels.protocol.members.orders import MAX_ORDERS, Reply
from lightning.book import MAX_BITS, MAX_SMALL_BITS, MIN_BITS
from lightning.log.state import Bounds
from lightning.log.steps import Back, Fact, Verdict
from lightning.values import MAX_CHANNELS, U32, U63, Bytes32, Sats, Text, Value
from lightning.views import MAX_FEE_COINS, ChannelView, Claim

MAX_DEALERS = 16
Dealers = Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_DEALERS)]
"""The identity keys of the devices that may deal books."""

BookBits = Annotated[int, Meta(ge=MIN_BITS, le=MAX_BITS)]

MAX_RIVALS, MAX_REFUSAL_CHARS = 8, 200

MAX_SUSPENDED = 256


class Wishes(Value, frozen=True):
    """What a member's policy wants of a new channel, so that the host can propose terms that it will approve."""

    min_peer_delay: U32
    bounds: Bounds
    peers_may_open: bool


class Relay(Value, frozen=True):
    """What a member's chain backend made of `txids`, the rival versions of a channel's close.

    It took one that pays `fee_sats`, unless there is a `refusal`.
    """

    channel: Bytes32
    txids: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_RIVALS)]
    fee_sats: Sats = 0
    refusal: Annotated[str, Meta(max_length=MAX_REFUSAL_CHARS)] = ""


class Report(Value, frozen=True):
    """What a member tells every coordinator when it changes, and every few seconds. `tip` is 0 without a view.

    `exiting` names the channels whose exit it has approved and whose signed commitment it lacks. `feerate` is the
    recent blocks' rate in sat per 1,000 weight. `trouble` says why it acknowledges nothing, if that is so.
    """

    height: U63
    tip: U32 = 0
    feerate: U32 = 0
    change_index: U32 = 0
    wishes: Wishes | None = None
    views: Annotated[tuple[ChannelView, ...], Meta(max_length=MAX_CHANNELS)] = ()
    facts: Annotated[tuple[tuple[Fact, Verdict], ...], Meta(max_length=2 * MAX_CHANNELS)] = ()
    claims: Annotated[tuple[Claim, ...], Meta(max_length=3 * MAX_CHANNELS)] = ()
    exiting: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_CHANNELS)] = ()
    trouble: Text = ""
    preimages: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_ORDERS)] = ()
    """Preimages from the chain, and secrets of the peers' mined commitments, that the log lacks."""
    unsettled: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_ORDERS)] = ()
    """The ids of booked payments whose end it has missed."""
    channels_covered: U32 | None = None
    """In how many channels at once the wallet's coins can pay for claiming HTLCs, if it sees the coins."""
    hosting: Annotated[bytes, Meta(max_length=8)] = b""
    """The mark of its `Hosting`, for which a coordinator asks when this changes."""
    back: Back | None = None
    """The step that it waits for, after it may have lost records."""
    relays: Annotated[tuple[Relay, ...], Meta(max_length=MAX_CHANNELS)] | None = None
    """What became of the closes that it broadcasts, or None if it has no chain backend."""
    exit_rate: U63 = 0
    """Its policy's fee rate for exits, in sat per 1,000 vB."""
    exit_coins: Annotated[tuple[Sats, ...], Meta(max_length=MAX_FEE_COINS)] = ()
    """The largest coins that can pay for an exit."""
    exits_in_time: U32 = MAX_CHANNELS
    """In how many channels the wallet's coins can claim HTLCs that expire together."""
    dealers: Dealers | None = None
    book_bits: BookBits = MAX_SMALL_BITS
    offer_rule: OfferRule | None = None
    forward_terms: ForwardTerms | None = None
    missed_forwards: ForwardIds = ()
    """The forwards whose incoming HTLC the peer has taken back on chain. Only the books use this."""
    is_low_on_disk: bool = False
    has_lost_records: bool = False
    is_disk_full: bool = False
    """These two say that `trouble` is about that."""
    held_exits: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_CHANNELS)] = ()
    """The channels that it does not close for a payment that expired while it was off."""
    suspended: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_SUSPENDED)] = ()
    """The identity keys that its owner has suspended, those of present clients first."""
    past_coins: Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_CHANNELS)] = ()
    """The closed channels whose HTLCs need no wallet coins any more."""


class Replies(Value, frozen=True):
    """The payload of `Kind.CHANNEL_REPLIES`: the replies to the orders of the same session id, or a report."""

    replies: Annotated[tuple[Reply, ...], Meta(max_length=MAX_ORDERS)] = ()
    report: Report | None = None
