"""Turns a message of orders into a message with one reply for each, whatever the orders contain."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Annotated

import msgspec

from cluster.features.channels.protocol.kept_orders import AskKeptOrder
from cluster.features.channels.protocol.members import handover, hosts, orders, payment_orders, signing_orders
from cluster.features.channels.protocol.members.forwards import AskForward
from cluster.features.channels.protocol.members.loop_returns import ShowReturn
from cluster.features.channels.protocol.members.orders import (
    MAX_ALIKE,
    MAX_ORDERS,
    NONCES_GONE,
    TOO_MANY,
    Order,
    Refused,
    Reply,
)
from cluster.features.channels.protocol.members.pieces import AskPieces, Pieces
from cluster.features.channels.protocol.reports import Replies
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import KINDS, Kind
from cluster.signer.node.vault import NoncesGone
from lightning.values import Refusal, Value, decode, encode

INVALID = "channel-order-invalid"
NOT_A_MEMBER = "channel-wallet-unknown"

_PER_PAYMENT = (
    payment_orders.AskPayment
    | payment_orders.AskLapsed
    | payment_orders.AskPreimage
    | payment_orders.ShowPreimage
)
"""The orders that come in batches. Each causes little work, and only `MAX_ORDERS` bounds them."""

MAX_REPLY_BYTES = KINDS[Kind.CHANNEL_REPLIES].cap - 32 * 1024
"""The most bytes of replies. The rest of a message holds the header, and `_TOO_LONG` for each further order."""

_MAX_REASON = 500
_TOO_LONG = Refused(TOO_MANY, "the replies do not fit into one message; send fewer orders at once")
_ORDERS: msgspec.msgpack.Decoder[Order] = msgspec.msgpack.Decoder(Order)


class _Unparsed(Value, frozen=True):
    """`Orders`, read so that a malformed or unknown order spoils no other."""

    orders: Annotated[tuple[msgspec.Raw, ...], msgspec.Meta(max_length=MAX_ORDERS)]


def answer_batch(payload: bytes, obey: Callable[[Order], Reply]) -> bytes:
    """Return the encoded `Replies` to encoded `Orders`. Raise BadMessage if the payload is no list of orders."""
    try:
        unparsed = decode(payload, _Unparsed).orders
    except ValueError:
        raise BadMessage("letter-form", "malformed orders about channels") from None
    counts: Counter[tuple[type, bytes]] = Counter()
    replies, free_bytes = [], MAX_REPLY_BYTES
    for raw in unparsed:
        reply = _answer(raw, obey, counts) if free_bytes > 0 else _TOO_LONG
        free_bytes -= len(encode(reply))
        replies.append(reply if free_bytes >= 0 else _TOO_LONG)
    return encode(Replies(tuple(replies)))


def refuse_stranger(order: Order) -> Reply:
    """Refuse an order about a wallet that is none of this node's channel wallets."""
    return Refused(NOT_A_MEMBER, "this node is not a member of a channel wallet with this id")


def _answer(raw: msgspec.Raw, obey: Callable[[Order], Reply], counts: Counter[tuple[type, bytes]]) -> Reply:
    try:
        order = _ORDERS.decode(raw)
    except (msgspec.DecodeError, ValueError, RecursionError):
        return Refused(INVALID, "the order is malformed, or this release does not know it")
    alike = type(order), _channel_of(order)
    counts[alike] += 1
    if counts[alike] > MAX_ALIKE and not isinstance(order, _PER_PAYMENT):
        return Refused(TOO_MANY, f"a message holds at most {MAX_ALIKE} orders of one kind about one channel")
    return reply_to(order, obey)


def reply_to(order: Order, obey: Callable[[Order], Reply]) -> Reply:
    """Carry out an order, and return its result or why it was refused."""
    try:
        return obey(order)
    except Refusal as refusal:
        return Refused(str(refusal.tag), refusal.why, refusal.advice).within(_MAX_REASON)
    except NoncesGone:
        return Refused(NONCES_GONE, "this member holds no nonce for that, or the nonces do not fit it")
    except (BadMessage, ValueError) as error:
        return Refused(INVALID, f"the order is invalid: {error}"[:_MAX_REASON])


def _channel_of(order: Order) -> bytes:
    match order:
        case orders.AskLog() | orders.CatchUp() | orders.Propose() | orders.Certified():
            return b""
        case (
            AskPieces()
            | Pieces()
            | AskForward()
            | payment_orders.AskPayment()
            | payment_orders.AskLapsed()
            | payment_orders.ShowEnded()
            | ShowReturn()
            | AskKeptOrder()
        ):
            return b""
        case payment_orders.AskPreimage() | payment_orders.ShowPreimage() | orders.TryProposal():
            return b""
        case handover.AskHandover() | handover.AskRetirements() | handover.ShowPastHtlcs():
            return b""
        case hosts.ShowHost() | hosts.KeepNotes() | hosts.KeepAliases() | hosts.AskIdentity():
            return b""
        case orders.AskVerdict():
            return order.proposal.channel
        case orders.ShowRevocation():
            return order.proof.channel
        case signing_orders.Draft():
            return order.offered.channel
        case signing_orders.AskClaimNonces() | signing_orders.SignClaim():
            return order.claim.channel
        case _:
            return order.channel
