"""The host's unverified account of the channels that peers offer. Its text is escaped."""

from __future__ import annotations

from msgspec import Struct

from cluster.errors import one_line
from cluster.features.channels.protocol.clients.lost_books import lost_book
from cluster.features.channels.protocol.clients.requests import Status

__all__ = ["DeclinedOffer", "Offers", "offers_of"]


class DeclinedOffer(Struct, frozen=True):
    """An offer that was declined at the Unix time `at_s`."""

    at_s: int
    peer: str
    sats: int
    code: str
    reason: str


class Offers(Struct, frozen=True):
    """`address` is the one that `assent channel accept` gave out. `declined` has the latest since the host started.

    `lost_book` says that a peer has used up the last book without funding its channel, and what helps.
    """

    address: str = ""
    is_off: bool = False
    listen_failure: str = ""
    declined: tuple[DeclinedOffer, ...] = ()
    lost_book: str = ""


def offers_of(status: Status) -> Offers:
    """Describe what a status says about offers."""
    account = status.acceptance
    declined = tuple(
        DeclinedOffer(each.at_s, each.peer.hex(), each.sats, each.why.tag, one_line(each.why.reason))
        for each in account.declined
    )
    failure = "" if account.listen_failure is None else one_line(account.listen_failure.reason)
    return Offers(account.address, account.is_off, failure, declined, "; ".join(lost_book(status) or ()))
