"""Chooses between a channel and a swap for an invoice."""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from assent._client.payments.command import PaymentCommand
from assent._client.payments.order import Order

__all__ = ["ChannelQuote", "Via", "paying_wallet", "quote"]


class Via(StrEnum):
    """How an invoice is paid. The values appear in output that scripts parse."""

    CHANNEL = "channel"
    SWAP = "swap"


class ChannelQuote(Struct, frozen=True):
    """What a payment through channels would cost now. The host estimates `fee_msat`; members enforce the cap."""

    wallet: str
    payee: str
    description: str
    amount_msat: int
    fee_msat: int
    max_fee_msat: int
    parts: int


def quote(command: PaymentCommand, order: Order) -> ChannelQuote:
    """Ask the host what an order of `channel_order` would cost. Raise ClusterError if channels cannot pay it now."""
    raise NotImplementedError


def paying_wallet(command: PaymentCommand, order: Order, *, is_named: bool, via: Via | None) -> str | None:
    """Return the name of the channel wallet that pays an invoice, or None if `command.wallet` pays it by a swap."""
    raise NotImplementedError
