"""A device's request for the Lightning channels, and the wallet service's answer. Neither loads channel code."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import MAX_NODES, Code
from cluster.protocol.requests.bounds import HexText, Sats, ShortText
from cluster.protocol.requests.wallet_payloads import Payload

MAX_CHANNEL_WALLETS = 8
MAX_WARNINGS = 3
MAX_CHANNELS_SHOWN = 48
"""The most channels of one wallet in an answer. A wallet has at most 32 that have not ended."""

_Blocks = Annotated[int, Meta(ge=0, le=2**32)]


class ChannelShown(Payload, frozen=True):
    """A channel, with fields of `assent channel show --json`."""

    id: HexText
    peer: Annotated[str, Meta(pattern=r"^[0-9a-f]{66}\Z")]
    address: ShortText
    sats: Sats
    we_fund: bool
    phase: Code
    is_connected: bool
    is_certified: bool
    ours_sats: Sats | None
    theirs_sats: Sats | None
    has_exit: bool
    exit_delay_blocks: _Blocks | None
    funding_txid: HexText | None
    confirmations: _Blocks
    ending: Code | None
    closing_txid: HexText | None
    closing_confirmations: _Blocks
    waiting_sats: Sats
    sweep_height: _Blocks | None
    returned_sats: Sats
    trouble: ShortText


class ChannelMemberShown(Payload, frozen=True):
    """A member of a channel wallet, as its host sees it."""

    name: ShortText
    is_awake: bool
    trouble: ShortText


class ChannelWalletShown(Payload, frozen=True):
    """A channel wallet. If its host gave no valid answer, `fault` is the error's code, and only the name is known."""

    wallet: ShortText
    fault: Code | None = None
    threshold: _Blocks = 0
    must_stay_on: _Blocks = 0
    height: _Blocks = 0
    members: Annotated[tuple[ChannelMemberShown, ...], Meta(max_length=MAX_NODES)] = ()
    channels: Annotated[tuple[ChannelShown, ...], Meta(max_length=MAX_CHANNELS_SHOWN)] = ()
    left_out: _Blocks = 0


class ChannelsShown(Payload, frozen=True, tag="channels"):
    """The first device's channel wallets. Most clusters have none."""

    wallets: Annotated[tuple[ChannelWalletShown, ...], Meta(max_length=MAX_CHANNEL_WALLETS)]


class GetAbilities(Payload, frozen=True, tag="get-abilities"):
    """A request for all channels, and what each can do now. A phone is a member of none, so it names another wallet."""


class AbilityShown(Payload, frozen=True):
    """The largest payments that a channel, or all of a wallet's, can carry now, and what hinders them."""

    sendable_sats: Sats
    receivable_sats: Sats
    warnings: Annotated[tuple[ShortText, ...], Meta(max_length=MAX_WARNINGS)]
    condition: Code | None = None
    min_receive_sats: Sats = 0


class WalletAbilities(Payload, frozen=True):
    """Adds to a `ChannelWalletShown`, whose order `channels` has. The sums are those of `assent balance`."""

    wallet: ShortText
    total: AbilityShown
    channels: Annotated[tuple[AbilityShown, ...], Meta(max_length=MAX_CHANNELS_SHOWN)]
    opening_sats: Sats = 0
    in_flight_sats: Sats = 0
    closing_sats: Sats = 0


class AbilitiesShown(Payload, frozen=True, tag="abilities"):
    """The channel wallets, and the abilities of those whose host has answered."""

    listed: ChannelsShown
    wallets: Annotated[tuple[WalletAbilities, ...], Meta(max_length=MAX_CHANNEL_WALLETS)] = ()
