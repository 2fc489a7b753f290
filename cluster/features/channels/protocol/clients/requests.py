"""What a client asks of the host of a channel wallet, and the host's answer. Repeating a request changes nothing."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.features.channels.protocol.accepting import Acceptance, AcceptChannels
from cluster.features.channels.protocol.accounts import ChannelDates, ForwardAccount, Settlement
from cluster.features.channels.protocol.clients.books import CheckSpace, ReserveBook
from cluster.features.channels.protocol.clients.channel_facts import ChannelFacts
from cluster.features.channels.protocol.clients.closes import CloseProgress
from cluster.features.channels.protocol.clients.host_requests import HostAsks
from cluster.features.channels.protocol.clients.receivable import Receivable, Sales
from cluster.features.channels.protocol.false_locks import MAX_NAMED
from cluster.features.channels.protocol.members.addresses import SignedAddresses
from cluster.features.channels.protocol.members.forwards import ForwardList
from cluster.features.channels.protocol.members.orders import Refused
from cluster.features.channels.protocol.members.pieces import AskPieces
from cluster.features.channels.protocol.reports import BookBits, Dealers
from cluster.protocol.requests.service.channel_results import ChannelPhase
from frost.locks import LOCK_SIZE
from lightning.book import BookHeader
from lightning.gossip.loading import Loading
from lightning.log.state import State
from lightning.log.steps import Certificate
from lightning.revocation import STATE_OLD
from lightning.terms import Basepoints
from lightning.values import (
    MAX_CHANNELS,
    MAX_MEMBERS,
    U32,
    U63,
    Bytes32,
    Bytes33,
    Member,
    RawTx,
    Sats,
    Text,
    Value,
)
from lightning.views import ChannelView

BOOK_PIECE_BYTES = 256 * 1024
MAX_BOOKS = 64
"""The most unused books that a host keeps for one wallet."""

UNLESS_RESTORED = "unless the machines were restored from a copy"
"""Ends each advice to close by force. Such machines may hold a revoked commitment, and cannot know it."""

FORCE_RISK = "do not go on if the machines were restored from a copy: closing with an old state loses the whole balance"

PEER_AHEAD = "peer-ahead"
"""The tag of a channel's trouble if its peer claims a later state, and has not proved it."""

EXIT_HELD = "channel-exit-held"
"""The tag of a channel's trouble while members hold its exit back, because a payment expired while they were off."""

AGAINST_FORCE = frozenset({EXIT_HELD, PEER_AHEAD, STATE_OLD})
"""The tags of the troubles that warn against a forced close."""

MAX_ENDED = 96
"""For how many channels that have ended a status always has space."""


MAX_SHOWN = MAX_CHANNELS + MAX_ENDED


class Query(Value, frozen=True, tag="query"):
    """Asks only for the status."""


class BookPiece(Value, frozen=True, tag="book-piece"):
    """The bytes of a book's file from `offset` on. With `brief`, the reply is a `PieceTaken` and no status."""

    header: BookHeader
    offset: U63
    data: Annotated[bytes, Meta(max_length=BOOK_PIECE_BYTES)]
    brief: bool = False

    @property
    def is_inner(self) -> bool:
        """True if it can neither begin nor complete an upload."""
        return self.offset > 0 and self.offset + len(self.data) <= 2 * LOCK_SIZE << self.header.bits


class PieceTaken(Value, frozen=True):
    """The offset of a book's next piece, unless this one is refused."""

    book_bytes: U63 = 0
    refused: Refused | None = None


class OpenChannel(Value, frozen=True, tag="open"):
    """Asks to open a channel that we fund. The message's request id becomes the channel's id."""

    peer: Bytes33
    address: Annotated[str, Meta(max_length=262)]
    sats: Sats
    closing_index: Annotated[int, Meta(ge=0, lt=2**31)]


TRIAL_RUNS = "channel-trial-runs"


class TryChannel(Value, frozen=True, tag="try"):
    """Asks whether `OpenChannel` would succeed, given the coins. It is refused with `TRIAL_RUNS` until that is known.

    With `deals`, the client would deal the book. With `offers`, the peer gets an offer that is then withdrawn.
    Members must have seen the block at `height`.
    """

    peer: Bytes33
    address: Annotated[str, Meta(max_length=262)]
    sats: Sats
    deals: bool = False
    offers: bool = True
    height: U32 = 0


class FundChannel(Value, frozen=True, tag="fund"):
    """The unsigned funding transaction of a channel in the phase `NEEDS_FUNDING`."""

    channel: Bytes32
    unsigned_tx: RawTx


class CancelChannel(Value, frozen=True, tag="cancel"):
    """Gives up a channel whose funding transaction is not signed."""

    channel: Bytes32


class CloseChannel(Value, frozen=True, tag="close"):
    """Asks to close a channel: by force, or together with the peer for `fee_sats`."""

    channel: Bytes32
    force: bool
    fee_sats: Sats = 0


class Request(Value, frozen=True):
    """The payload of `Kind.CHANNEL_REQUEST`."""

    asks: (
        Query
        | AskPieces
        | BookPiece
        | CheckSpace
        | ReserveBook
        | OpenChannel
        | TryChannel
        | FundChannel
        | CancelChannel
        | CloseChannel
        | AcceptChannels
        | HostAsks
    )


class HostedChannel(Value, frozen=True):
    """The host's unverified account of a channel. `trouble` says why it failed, or why its close does not proceed."""

    channel: Bytes32
    peer: Bytes33
    sats: Sats
    we_fund: bool
    phase: ChannelPhase
    address: Annotated[str, Meta(max_length=262)] = ""
    is_connected: bool = False
    their_keys: Basepoints | None = None
    funding: tuple[Bytes32, U32] | None = None
    view: ChannelView | None = None
    trouble: Refused | None = None
    facts: ChannelFacts | None = None
    close: CloseProgress | None = None


class RefusedForwards(Value, frozen=True):
    """The last forward that the host has refused, with its Unix time, and how many by tag since it started."""

    last: Refused
    at_s: U32
    counts: Annotated[dict[Annotated[str, Meta(pattern=r"^[a-z0-9-]{1,64}\Z")], U63], Meta(max_length=32)]


class Status(Value, frozen=True):
    """The payload of `Kind.CHANNEL_STATUS`. A client trusts only `state`, after verifying `certificate`.

    `refused` is set if the request itself was refused. `book_bytes` answers a `BookPiece` with the next offset.
    """

    node_id: Bytes33
    state: State
    certificate: Certificate | None = None
    listens: Text = ""
    tip: U32 = 0
    feerate: U32 = 0
    awake: Annotated[tuple[Member, ...], Meta(max_length=MAX_MEMBERS)] = ()
    troubles: Annotated[tuple[tuple[Member, Text], ...], Meta(max_length=MAX_MEMBERS)] = ()
    lost_records: Annotated[tuple[Member, ...], Meta(max_length=MAX_MEMBERS)] = ()
    full_disks: Annotated[tuple[Member, ...], Meta(max_length=MAX_MEMBERS)] = ()
    """The members whose entry in `troubles` is about that."""
    books: Annotated[tuple[BookHeader, ...], Meta(max_length=MAX_BOOKS)] = ()
    channels: Annotated[tuple[HostedChannel, ...], Meta(max_length=MAX_SHOWN)] = ()
    book_bytes: U63 = 0
    addresses: SignedAddresses = ()
    refused: Refused | None = None
    graph_loading: Loading | None = None
    settlements: Annotated[tuple[Settlement, ...], Meta(max_length=MAX_SHOWN)] = ()
    exit_rate: U63 = 0
    """The members' fee rate for exits, in sat per 1,000 vB."""
    missing_sats: U63 = 0
    """The coin that the wallet lacks for being paid in all its funded channels, if that is known."""
    dealers: Dealers | None = None
    """Whose books enough members accept, if they have said so."""
    book_bits: BookBits | None = None
    """The largest book that enough members accept, if they have said so."""
    reserved_books: Annotated[tuple[ReserveBook, ...], Meta(max_length=MAX_BOOKS)] = ()
    low_on_disk: Annotated[tuple[Text, ...], Meta(max_length=MAX_MEMBERS)] = ()
    """The names of the members that report little free disk."""
    false_locks: Annotated[tuple[Text, ...], Meta(max_length=MAX_NAMED)] = ()
    """The names of the clients that are stopped for a false lock, and not yet suspended."""
    acceptance: Acceptance = Acceptance()
    receipts_end: Annotated[bytes, Meta(max_length=40)] = b""
    """The cursor after the asking client's last paid unstored invoice, if it has one."""
    forwards: ForwardAccount | None = None
    """Set if the wallet may forward, or has done so."""
    refused_forwards: RefusedForwards | None = None
    in_pieces: bool = False
    """True if `state` only stands for one that `AskPieces` fetches."""
    forward_list: ForwardList | None = None
    """The members' `channels.forward`, if `forwards` is set."""
    receivable: Receivable | None = None
    """Only the wallet's host sends this, `sales` and `dates`."""
    sales: Sales = ()
    """What any client's public routes have lately asked for."""
    dates: Annotated[tuple[ChannelDates, ...], Meta(max_length=MAX_SHOWN)] = ()
