"""The result of moving a channel wallet's earnings. A program that only names it loads nothing of the channels."""

from __future__ import annotations

from msgspec import Struct

from cluster.protocol.requests.service.channel_results import Channel
from cluster.protocol.requests.service.payment_results import PaymentInfo

__all__ = ["Collected"]


class Collected(Struct, frozen=True):
    """The result of moving a channel wallet's earnings.

    Attributes:
        to: the name of the wallet that gets them.
        payment: the payment that moves them, or None if the wallet has nothing beyond its reserve.
        reserve_sats: the coins that stay for forced closes.
        least_reserve_sats: the smallest coin that, once confirmed in the wallet, would free those.
        in_channels_sats: what is still ours in channels, also in those that are closing.
        channels: the open channels that have a balance of ours.
    """

    to: str
    payment: PaymentInfo | None
    reserve_sats: int
    least_reserve_sats: int
    in_channels_sats: int
    channels: tuple[Channel, ...]
