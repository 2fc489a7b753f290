"""What only the host knows about whether a channel carries payments. It can raise no certified figure."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.features.channels.protocol.members.orders import Refused
from lightning.values import U32, Bytes32, Msat, Value

Invoiced = Annotated[tuple[tuple[U32, Bytes32], ...], Meta(max_length=2)]
"""Until which Unix time a client's invoices may need a channel. The two latest tell each client about all others."""


class Forwarding(Value, frozen=True):
    """The smallest and the largest HTLC that the peer forwards to us. 0 means no limit."""

    min_msat: Msat = 0
    max_msat: Msat = 0
    is_disabled: bool = False


class ChannelFacts(Value, frozen=True):
    """The input of `ability_of` besides the certified channel.

    Attributes:
        is_resumed: the peer has reestablished the channel on this connection.
        is_halted: an error or a loss stops all updates.
        is_ending: the channel is closing, or must close.
        is_spent: a block has its close.
        is_frozen: so many members report a freeze that no payment is approved.
        cause: the host's reason, unlike `HostedChannel.trouble` never the refusal of a request.
        lacks_coins: the wallet's coins could not claim a payment in it on chain.
        are_coins_bound: that is so because a channel that is closing or hindered still needs them.
        are_coins_awaited: such a channel is only hindered, and frees them as soon as its peer settles.
        no_view: whose chain backend to check, if too few members see the chain to release a preimage.
        is_view_awaited: that began only just now, as when members restart.
        forwarding: None until the peer has sent its `channel_update`.
        stuck_s, stuck_blocks: for how long it has been opening, closing, or open and not ready.
        reorganised: the height at which the peer took the funding as confirmed, and its other height now, or 0.
        silence: whom to start, if members that count as awake do not answer.
        no_room: on which members to free disk space, if too few have enough.
        few_exits: which coin to send, if the coins serve fewer channels at one moment than can be paid.
        is_peer_untried: the peer was connected until the host hung up for lack of members.
        lately: for how many seconds and blocks an opening or a close has had a cause, or a peer that is back has
            not resumed the channel.
        scid: the short id by which invoices name it, in 8 bytes, or none.
        locks_a_day: the recent pace at which it uses its book, or 0.
        uses_hint: invoices name it by a route hint that a client has given.
    """

    is_connected: bool = False
    is_resumed: bool = False
    is_halted: bool = False
    is_ending: bool = False
    is_spent: bool = False
    lacks_members: bool = False
    is_frozen: bool = False
    cause: Refused | None = None
    lacks_coins: bool = False
    forwarding: Forwarding | None = None
    stuck_s: U32 = 0
    stuck_blocks: U32 = 0
    reorganised: tuple[U32, U32] | None = None
    silence: Refused | None = None
    no_room: Refused | None = None
    few_exits: Refused | None = None
    is_peer_untried: bool = False
    lately: tuple[U32, U32] | None = None
    scid: Annotated[bytes, Meta(max_length=8)] = b""
    invoiced: Invoiced = ()
    locks_a_day: U32 = 0
    uses_hint: bool = False
    are_coins_bound: bool = False
    are_coins_awaited: bool = False
    no_view: Refused | None = None
    is_view_awaited: bool = False
