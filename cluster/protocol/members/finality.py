"""The rules that keep two rival roster epochs from both becoming final, and the check for when they have."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from cluster.protocol.members.epoch import Epoch
from cluster.protocol.members.history import History, id_of
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.members.statements import link_id
from cluster.protocol.messages.changes.members import Link
from cluster.protocol.records.members import LinkSigned
from cluster.protocol.roster.roster import RosterError


def has_signed_higher_rival(
    current: Epoch, signed: Iterable[LinkSigned], epochs: Mapping[bytes, Epoch]
) -> bool:
    """Return True if one of the links that a node has signed could still displace the current epoch."""
    for link in signed:
        if (link.number, link_id(link.parent, link.number, link.proposal_id)) > current.rank:
            parent = epochs.get(link.parent)
            if parent is None or not parent.follows(current):
                return True
    return False


def binding_rival(current: Epoch, final: Epoch, acknowledged: Iterable[Epoch]) -> Epoch | None:
    """Return the rival of the current epoch that a node is bound to by its acknowledgements, or None.

    Only the highest acknowledgement binds. It follows all earlier ones, unless the owner has overruled those.
    """
    possible = (epoch for epoch in acknowledged if epoch.follows(final))
    highest = max(possible, key=lambda epoch: epoch.rank, default=final)
    return None if current.follows(highest) else highest


def acknowledged_loser(history: History, node: bytes) -> Epoch | None:
    """Return the epoch that keeps a node from acknowledging the current one until its owner says so, or None."""
    if node not in history.unacknowledged():
        return None
    later = (epoch for epoch in history.epochs.values() if epoch.number > history.final.number)
    acknowledged = (epoch for epoch in later if node in history.acknowledgers(epoch))
    return binding_rival(history.current, history.final, acknowledged)


def final_rival(history: History, offered: Iterable[Link]) -> Link | None:
    """Return the unknown link, among those offered parents first, that proves a rival of the final epoch final."""
    unknown = [link for link in offered if not is_share_link(link) and id_of(link) not in history.links]
    if not any(link.acknowledgements for link in unknown):
        return None
    trial = history.reopened()
    for candidate in unknown:
        try:
            link = trial.verified(candidate)
        except RosterError:
            continue
        if link is not None:
            trial.add(replace(link, acknowledgements=()))
            if history.is_final_rival(trial.epochs[id_of(link)], link):
                return link
    return None
