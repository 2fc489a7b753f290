"""The order to pay an invoice through channels. A `Request` carries it in place of a PSBT."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from cluster.requests.bad_request import BadRequest

MAGIC = b"lnpay\xff"
"""The first bytes of an order. No PSBT starts with them, so a release without channel payments refuses it."""


class PaymentOrder(Struct, frozen=True, forbid_unknown_fields=True):
    """An invoice, the most that routing may cost, and the last block at which one of its HTLCs may expire.

    The payment may enter the wallet's channel log until that has the height `last_height`.
    """

    invoice: Annotated[str, Meta(max_length=7_089)]
    max_fee_msat: Annotated[int, Meta(ge=0, le=21 * 10**17)]
    last_block: Annotated[int, Meta(ge=0, lt=500_000_000)]
    last_height: Annotated[int, Meta(ge=0, lt=2**62)]


def is_order(content: bytes) -> bool:
    """Return True if the `psbt` field of a request holds a payment order."""
    return content.startswith(MAGIC)


def write_order(order: PaymentOrder) -> bytes:
    """Return an order as the `psbt` field of a request."""
    return MAGIC + msgspec.msgpack.encode(order)


def read_order(content: bytes) -> PaymentOrder:
    """Parse the `psbt` field of a request. Raise BadRequest unless it is an order in its only encoding."""
    try:
        order = msgspec.msgpack.decode(content.removeprefix(MAGIC), type=PaymentOrder)
    except (msgspec.DecodeError, RecursionError):
        order = None
    if order is None or write_order(order) != content:
        raise BadRequest("payment-order", "the order to pay an invoice is malformed")
    return order
