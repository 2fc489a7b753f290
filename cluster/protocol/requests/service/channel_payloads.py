"""A device's request for the Lightning channels, and the wallet service's answer. Neither loads channel code."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from cluster.protocol.messages.types import Code, Count
from cluster.protocol.requests.service.bounds import ShortText
from cluster.protocol.requests.service.channel_results import ChannelWallet
from cluster.protocol.requests.service.wallet_payloads import Payload
from cluster.protocol.requests.service.wallet_results import ChannelFunds

MAX_CHANNEL_WALLETS = 8


class GetChannels(Payload, frozen=True, tag="get-channels"):
    """A request for all channels. A phone is a member of no channel wallet, so it names another wallet."""


class ChannelWalletShown(Payload, frozen=True):
    """A channel wallet. If its host gave no valid answer, `fault` is the error's code, and only the name is known."""

    wallet: ShortText
    fault: Code | None = None
    listed: ChannelWallet | None = None
    left_out: Count = 0
    funds: ChannelFunds | None = None


class ChannelsShown(Payload, frozen=True, tag="channels"):
    """The first device's channel wallets. Most clusters have none."""

    wallets: Annotated[tuple[ChannelWalletShown, ...], Meta(max_length=MAX_CHANNEL_WALLETS)]
