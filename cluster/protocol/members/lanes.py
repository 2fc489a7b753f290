"""Give each client and viewer its receiving addresses, whatever the epoch.

The clients of the first roster share all indexes. Later parties get parts of the first client's, and a part is never
given to anybody else (docs/internals/addresses.md).
"""

from __future__ import annotations

from collections.abc import Mapping

from cluster.protocol.members.history import History
from cluster.protocol.members.statements import Member
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.lanes import Lane

MAX_COUNT = 500
"""The widest distance between a lane's indexes. Two of them must fit into the gap limit."""


def own_lane(history: History, identity: bytes) -> Lane | None:
    """Return the receiving indexes that a party may use without asking, or None if it must be given some."""
    if is_first_client(history, identity):
        return _first_lane(history).quarter(0) if _newcomers(history) else _first_lane(history)
    return Lane.of(history.first, identity) if history.first.client(identity) else None


def newcomer_lane(history: History, identity: bytes, start: int) -> Lane | None:
    """Return the receiving indexes of a later client or viewer, or None if it is neither or none are left.

    `start` must be above all that the first client handed out before it knew of any newcomer.
    """
    newcomers = _newcomers(history)
    if identity not in newcomers:
        return None
    lane = _first_lane(history)
    depth, number = divmod(newcomers.index(identity) + 1, 3)  # the first client has the first quarter
    for _ in range(depth):
        lane = lane.quarter(3)
    lane = lane.quarter(number)
    return Lane(lane.slot, lane.count, start) if lane.count <= MAX_COUNT else None


def is_first_client(history: History, identity: bytes) -> bool:
    """Return True for the first client of the first roster, and for its successors."""
    return _descends_from_first(history.first, _added(history), identity)


def _first_lane(history: History) -> Lane:
    return Lane(0, max(1, len(history.first.clients)))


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
