"""Says early why members on mainnet would refuse a book or a channel. They judge their own oracles and caps."""

from __future__ import annotations

from assent._client.channels.host_link import HostLink
from cluster.errors import Refused
from cluster.features.channels.protocol.clients.requests import Status
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.mainnet import backends_fault, dealer_fault, links_fault
from cluster.features.channels.protocol.members.addresses import standing_by
from lightning.book import BookHeader

__all__ = ["check_book", "check_dealer", "check_opening"]


def check_dealer(link: HostLink, dealer: bytes) -> None:
    """Raise Refused if this dealer's books can open no channel under the present host."""
    _refuse(_dealer_fault(link, dealer))


def check_book(link: HostLink, header: BookHeader) -> None:
    """Raise Refused for a new book as `check_dealer` does. A channel keeps its book under any host."""
    if (fault := _dealer_fault(link, header.dealer)) and header.id not in link.ask().state.used_ids:
        _refuse(fault)


def check_opening(link: HostLink, status: Status) -> None:
    """Raise Refused if `status` shows that the members would approve no channel."""
    if link.roster.network != "mainnet":
        return
    group = group_of(link.newest).of_epoch(status.state.epoch)
    standing = standing_by(group, status.addresses)
    _refuse(links_fault(link.roster, standing) or backends_fault(link.roster, group, standing))
    faults = [_dealer_fault(link, book.dealer) for book in status.books]
    if faults and all(faults) and status.dealers is None:  # otherwise this device may deal another
        _refuse(faults[0])


def _dealer_fault(link: HostLink, dealer: bytes) -> str:
    return dealer_fault(link.roster, link.host().identity, dealer)


def _refuse(fault: str) -> None:
    if fault:
        raise Refused(fault, code="channels-on-mainnet")
