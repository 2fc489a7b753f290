"""Reads from a host's status that a peer has used up the last book, with an opening that it never funded."""

from __future__ import annotations

from typing import NamedTuple

from cluster.errors import one_line
from cluster.features.channels.protocol.clients.books import Taker
from cluster.features.channels.protocol.clients.requests import Status
from cluster.protocol.requests.service.channel_results import ChannelPhase

BOOK_LOST = "channel-book-lost"


class LostBook(NamedTuple):
    """What happened, escaped, and what helps."""

    why: str
    do: str = "run `assent channel accept` to deal another, or add --off if you want no more channels"


def lost_book(status: Status, peer: bytes | None = None) -> LostBook | None:
    """Return the loss until a book is ready for an offer, of `peer` if that is given, or a peer opens a channel."""
    theirs = [channel for channel in status.channels if not channel.we_fund]
    if not theirs or status.acceptance.is_off:
        return None
    last = theirs[-1]
    if last.phase is not ChannelPhase.FAILED or _has_book(status, peer or last.peer):
        return None
    reason = "" if last.trouble is None else f" ({one_line(last.trouble.why)})"
    return LostBook(
        f"peer {last.peer.hex()[:16]} began channel {last.channel.hex()[:12]} and never funded it{reason}, which used "
        "up the last book, so further offers are declined"
    )


def _has_book(status: Status, peer: bytes) -> bool:
    reserved = {each.book: each.peer for each in status.reserved_books}
    accepted = (book for book in status.books if status.dealers is None or book.dealer in status.dealers)
    return any(Taker(peer, we_fund=False).may_take(book, reserved) for book in accepted)
