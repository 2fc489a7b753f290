"""Channels, as commands, programs and other devices get them. These types load no channel code.

`ChannelEnding` therefore repeats the values of `lightning.views.Ending`.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.messages.types import MAX_NODES, Count
from cluster.protocol.requests.service.bounds import MAX_LISTED, HexText, Msat, Sats

_Blocks = Annotated[int, Meta(ge=0, le=2**32)]


class ChannelPhase(StrEnum):
    """Where a channel stands. It is `open` only if the members have certified that its funding is confirmed."""

    NEGOTIATING = "negotiating"
    NEEDS_FUNDING = "needs-funding"
    """The peer has accepted, and the client must draft the funding transaction."""
    PENDING = "pending"
    """Both first commitments are signed, and the funding coin is not yet 6 blocks deep."""
    OPEN = "open"
    CLOSING = "closing"
    FORCE_CLOSING = "force-closing"
    """A commitment of either side is published, and our output is not yet in the wallet."""
    CLOSED = "closed"
    FAILED = "failed"
    """It was never funded."""


class ChannelCondition(StrEnum):
    """Whether a channel carries payments now, which only a `ready` one does, or else the main reason why not."""

    READY = "ready"
    OPENING = "opening"
    PEER_AWAY = "peer-away"
    NOT_RESUMED = "not-resumed"
    HALTED = "halted"
    MEMBERS_ASLEEP = "members-asleep"
    CLOSING = "closing"
    ENDED = "ended"


class ChannelEnding(StrEnum):
    """The kind of transaction that spent a channel's funding coin."""

    MUTUAL = "mutual"
    OURS = "our-commitment"
    THEIRS = "their-commitment"
    REVOKED = "revoked-commitment"


class ChannelWarningCode(StrEnum):
    """What keeps channels from sending or receiving. The values appear in output that scripts parse."""

    TOO_LITTLE_CAPACITY = "too-little-capacity"
    TOO_FEW_COINS = "too-few-coins"
    PEER_AWAY = "peer-away"
    MEMBERS_ASLEEP = "members-asleep"
    BOOK_LOW = "book-low"
    THEFT = "theft"
    NOT_RESUMED = "not-resumed"
    HALTED = "halted"
    OPENING = "opening"
    CLOSING = "closing"
    REORGANISED = "reorganised"
    BELOW_MINIMUM = "below-minimum"
    NO_HINT = "no-hint"
    DISABLED = "disabled"
    BUSY = "busy"
    FROZEN = "frozen"
    DISK_LOW = "disk-low"
    HIGH_FEE = "high-fee"
    NO_VIEW = "no-view"


class ChannelWarning(Struct, frozen=True):
    """One such reason, by the host's unverified account. `message` says what is missing, and what to do."""

    code: ChannelWarningCode
    message: str


class ChannelHtlc(Struct, frozen=True):
    """A payment, or a part of one, that is open in a channel until `last_block` at most."""

    is_outgoing: bool
    msat: int
    payment_hash: str
    last_block: int


class ChannelForward(Struct, frozen=True):
    """An open forward of `msat`. `stage` is that of our HTLC: `waiting`, `added`, `paid` or `gone`."""

    id: str
    payment_hash: str
    incoming_channel: str
    outgoing_channel: str
    msat: int
    fee_msat: int
    stage: str


class HintHop(Struct, frozen=True):
    """A channel from `node_id` towards a payee, with lnd's names. `chan_id` is its short id as a decimal number."""

    node_id: str
    chan_id: str
    fee_base_msat: int
    fee_proportional_millionths: int
    cltv_expiry_delta: int


class RouteHint(Struct, frozen=True):
    """The `paths` through us to the peer `payee` of a channel, by the host's account. `hint` has them as one word."""

    channel: str
    payee: str
    hint: str
    paths: tuple[tuple[HintHop, ...], ...]
    warnings: tuple[str, ...]


class Channel(Struct, frozen=True, kw_only=True):
    """A Lightning channel, with the fields of `assent channel show --json`.

    With `is_certified`, the members vouch for the peer, the capacity `sats`, the balances, the funding coin and the
    exit. All else is the host's unverified account.

    Attributes:
        ours_sats: our balance, before a commitment's fee and anchors; None until the first commitment.
        has_exit: the members hold a pre-signed commitment, so that they can close without the peer.
        exit_delay_blocks: how long our coins wait after our forced close.
        waiting_sats: what is ours in a closed channel, and can be swept from block `sweep_height`.
        trouble: why the channel failed, is stuck, or does not close; or "".
        sendable_msat, receivable_msat: the largest payment now, which is 0 unless the channel is ready.
        min_send_msat, min_receive_msat: the smallest payment that both sides' terms allow.
        warnings: all that hinders the channel, and what helps.
        book_bits, payments_left: the size of its book, and about how many more payments that lasts for.
        renewal: its part in a renewal that this client has not finished, or "".
        uses_hint: invoices name it by a route hint from its peer's owner.
        is_forward_listed: it is open, and the members' policies list it under `channels.forward`.
    """

    id: HexText
    peer: Annotated[str, Meta(pattern=r"^[0-9a-f]{66}\Z")]
    address: str
    sats: Sats
    we_fund: bool
    phase: ChannelPhase
    is_connected: bool
    is_certified: bool
    ours_sats: Sats | None
    theirs_sats: Sats | None
    has_exit: bool
    exit_delay_blocks: _Blocks | None
    funding_txid: HexText | None
    funding_vout: int | None
    confirmations: _Blocks
    ending: ChannelEnding | None
    closing_txid: HexText | None
    closing_confirmations: _Blocks
    waiting_sats: Sats
    sweep_height: _Blocks | None
    returned_sats: Sats
    trouble: str
    trouble_code: str
    condition: ChannelCondition = ChannelCondition.READY
    sendable_msat: Msat = 0
    receivable_msat: Msat = 0
    min_send_msat: int = 0
    min_receive_msat: int = 0
    warnings: tuple[ChannelWarning, ...] = ()
    htlcs: tuple[ChannelHtlc, ...] = ()
    book_bits: int | None = None
    payments_left: int | None = None
    renewal: str = ""
    forwards: tuple[ChannelForward, ...] = ()
    uses_hint: bool = False
    is_forward_listed: bool = False


class ChannelMember(Struct, frozen=True):
    """A member of a channel wallet, as the host sees it."""

    name: str
    is_awake: bool
    trouble: str
    has_lost_records: bool = False


class ChannelWallet(Struct, frozen=True, kw_only=True):
    """A channel wallet with its channels. Peers reach it as `node_id` at `listens`, unless that is "".

    Attributes:
        threshold: how many members can close a channel.
        must_stay_on: how many members must be awake to open or update one.
        height: the host's view of the chain's tip.
        trusted: what the coins in channels still depend on.
        sendable_msat, receivable_msat: the most that the open channels can send, before fees, and receive.
        warnings: what keeps them from that now, or from receiving more.
    """

    wallet: str
    node_id: str
    listens: str
    threshold: Count
    must_stay_on: Count
    height: _Blocks
    members: Annotated[tuple[ChannelMember, ...], Meta(max_length=MAX_NODES)]
    channels: Annotated[tuple[Channel, ...], Meta(max_length=MAX_LISTED)]
    trusted: str
    sendable_msat: Msat = 0
    receivable_msat: Msat = 0
    warnings: tuple[ChannelWarning, ...] = ()


def short_id(channel: Channel) -> str:
    """Return the first digits of a channel's id, as messages show it and as commands accept it."""
    return channel.id[:12]
