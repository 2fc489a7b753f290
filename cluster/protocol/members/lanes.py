"""Give each client and viewer its receiving addresses, whatever the epoch.

The clients of the first roster share all indexes, except the reserve clients, which wait for `assent client enable`.
Those and later parties get parts of the first client's, and a part is never given to anybody else.

The first client keeps a quarter of its lane once it knows of another party, and the rest is divided again and again.
Every lane must stay within one gap limit, so that a recovery finds all deposits. There are therefore lanes for only
11 newcomers, successors included, and later ones can only read and pay.
"""

from __future__ import annotations

from collections.abc import Mapping

from cluster.protocol.members.history import History
from cluster.protocol.members.statements import Member
from cluster.protocol.roster.roster import PAIRED_VERSION, Roster
from cluster.protocol.wallets.lanes import Lane

MAX_COUNT = 500
"""The widest distance between a lane's indexes. Two of them must fit into the gap limit."""


def own_lane(history: History, identity: bytes, *, is_proposer: bool = False) -> Lane | None:
    """Return the receiving indexes that a party may use without asking, or None if it must be given some.

    `is_proposer` says that the party proposed the wallet, and still has its records from then. Otherwise the first
    client cannot know that no reserve client has a lane, nor a reserve client what the first has handed out.
    """
    reserves = _reserves(history)
    if is_first_client(history, identity):
        is_alone = reserves.issuperset(_newcomers(history)) and (is_proposer or not reserves)
        return _first_lane(history) if is_alone else kept_lane(history)
    if not history.first.client(identity):
        return None
    if identity in reserves:
        return newcomer_lane(history, identity, 0) if is_proposer else None
    return Lane.of(history.first, identity)


def kept_lane(history: History) -> Lane:
    """Return the indexes that the first client keeps once another party may have some of its lane."""
    return _first_lane(history).quarter(0)


def newcomer_lane(history: History, identity: bytes, start: int) -> Lane | None:
    """Return the receiving indexes of a reserve or later client or a viewer, or None if it is none or none are left.

    `start` must be above all that the first client handed out before it kept to `kept_lane`.
    """
    lane, reserves, newcomers = _first_lane(history), _first_reserves(history.first), _newcomers(history)
    if identity in reserves:
        lane = lane.quarter(1).part(reserves.index(identity), len(reserves))
    elif identity not in newcomers:
        return None
    elif reserves and identity in newcomers[:2]:
        lane = lane.quarter(2).part(newcomers.index(identity), 2)
    else:
        depth, number = divmod(newcomers.index(identity) + 1, 3)  # the first client has the first quarter
        for _ in range(depth):
            lane = lane.quarter(3)
        lane = lane.quarter(number)
    return Lane(lane.slot, lane.count, start) if lane.count <= MAX_COUNT else None


def is_reserve(history: History, identity: bytes) -> bool:
    """Return True for a client that takes no share of the indexes until it is enabled."""
    return identity in _reserves(history)


def is_first_client(history: History, identity: bytes) -> bool:
    """Return True for the first client of the first roster, and for its successors."""
    return _descends_from_first(history.first, _added(history), identity)


def _first_lane(history: History) -> Lane:
    return Lane(0, max(1, len(history.first.clients) - len(_first_reserves(history.first))))


def _first_reserves(first: Roster) -> list[bytes]:
    return [client.identity for client in first.clients[1:]] if first.version == PAIRED_VERSION else []


def _reserves(history: History) -> set[bytes]:
    """Return the reserve clients. One that joins later comes with a node, on a device without a coordinator."""
    if history.first.version != PAIRED_VERSION:
        return set()
    later = {
        member.identity
        for epoch in history.epochs.values()
        if epoch.edits.nodes and all(member.kind != "coordinator" for member in epoch.edits.added)
        for member in epoch.edits.added
        if member.kind == "client"
    }
    return later.intersection(_newcomers(history)).union(_first_reserves(history.first))


def _added(history: History) -> dict[bytes, Member]:
    """Return the added parties in the order in which their links arrived, which no rival link changes."""
    return {member.identity: member for epoch in history.epochs.values() for member in epoch.edits.added}


def _newcomers(history: History) -> list[bytes]:
    added = _added(history)
    return [
        key
        for key, member in added.items()
        if member.role in {"client", "viewer"} and not _descends_from_first(history.first, added, key)
    ]


def _descends_from_first(first: Roster, added: Mapping[bytes, Member], key: bytes) -> bool:
    for _ in added:  # rival links could form a cycle
        if key not in added:
            break
        key = added[key].replaces or key
    return bool(first.clients) and key == first.clients[0].identity
