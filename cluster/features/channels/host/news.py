"""Sends clients the news of their payments and invoices."""

from __future__ import annotations

from contextlib import suppress

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.troubles import shown
from cluster.features.channels.protocol.payments import News, PayTrouble
from cluster.features.channels.protocol.revisions import encode_for
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.tails import TAIL_REVISION
from lightning.values import Refusal


def blank_news(wallet: WalletParts) -> News:
    """Return news with only what a client needs to make requests."""
    refused = shown(refusal) if (refusal := blinded_obstacle(wallet)) else None
    # Clients make no request without a tip. Until w members have greeted, too few may be able to read and end one.
    greeted = sum(wallet.context.versions.revision(member) > 0 for member in wallet.group.members)
    tip = wallet.members.tip() if greeted >= wallet.group.w else 0
    return News(wallet.records.state.height, tip, refuses_blinded=refused)


def blinded_obstacle(wallet: WalletParts) -> Refusal | None:
    """Return the refusal of blinded invoices, if members of an older release would have to approve them."""
    revisions = list(map(wallet.context.versions.revision, wallet.group.members))
    older = [wallet.members.name(i) for i, revision in enumerate(revisions) if 0 < revision < TAIL_REVISION]
    if not older or sum(revision >= TAIL_REVISION for revision in revisions) >= wallet.group.w:
        return None
    need = f"offers, blinded invoices and loop outs need {wallet.group.w} members with Assent 0.14 or later"
    return Refusal(PayTrouble.INVOICE, f"{need}; upgrade {', '.join(older)}")


def send_news(wallet: WalletParts, to: Message | bytes, news: News) -> bool:
    """Answer a message, or send news unasked to the client with this identity. Return False if it is too large."""
    revision = wallet.context.versions.revision(to if isinstance(to, bytes) else to.header.sender)
    # A client that asks for these reads them, and may not have greeted since the host restarted.
    if news.offer_reply or news.returned or news.unreturned or news.forwards or news.hint:
        revision = TAIL_REVISION
    turn, body = wallet.context.turn, ChannelPayload(encode_for(news, revision))
    with suppress(ValueError):
        if isinstance(to, bytes):
            turn.send(Kind.CHANNEL_NEWS, to, body, wallet_id=wallet.group.wallet_id)
        else:
            turn.reply(to, Kind.CHANNEL_NEWS, body)
        return True
    return False
