"""Sends clients the news of their payments and invoices."""

from __future__ import annotations

from contextlib import suppress

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.protocol.payments import News
from cluster.features.channels.protocol.revisions import encode_for
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind


def blank_news(wallet: WalletParts) -> News:
    """Return news with only the heights of the log and the chain."""
    return News(wallet.records.state.height, wallet.members.tip())


def send_news(wallet: WalletParts, to: Message | bytes, news: News) -> bool:
    """Answer a message, or send news unasked to the client with this identity. Return False if it is too large."""
    revision = wallet.context.versions.revision(to if isinstance(to, bytes) else to.header.sender)
    turn, body = wallet.context.turn, ChannelPayload(encode_for(news, revision))
    with suppress(ValueError):
        if isinstance(to, bytes):
            turn.send(Kind.CHANNEL_NEWS, to, body, wallet_id=wallet.group.wallet_id)
        else:
            turn.reply(to, Kind.CHANNEL_NEWS, body)
        return True
    return False
