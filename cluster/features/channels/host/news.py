"""Sends clients the news of their payments and invoices."""

from __future__ import annotations

from contextlib import suppress

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.protocol.clients.payments import News
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from lightning.values import encode


def blank_news(wallet: WalletParts) -> News:
    """Return news with only what a client needs to make requests."""
    # Clients make no request without a tip. Until w members have greeted, too few may be able to end one.
    greeted = sum(wallet.context.greetings.has_greeted(member) for member in wallet.group.members)
    tip = wallet.members.tip() if greeted >= wallet.group.w else 0
    return News(wallet.records.state.height, tip)


def send_news(wallet: WalletParts, to: Message | bytes, news: News) -> bool:
    """Answer a message, or send news unasked to the client with this identity. Return False if it is too large."""
    turn, body = wallet.context.turn, ChannelPayload(encode(news))
    with suppress(ValueError):
        if isinstance(to, bytes):
            turn.send(Kind.CHANNEL_NEWS, to, body, wallet_id=wallet.group.wallet_id)
        else:
            turn.reply(to, Kind.CHANNEL_NEWS, body)
        return True
    return False
