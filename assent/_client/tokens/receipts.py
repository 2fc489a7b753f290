"""Tells the nodes of a token's revocation, and reports which of them have confirmed it."""

from __future__ import annotations

import time
from collections.abc import Callable

from msgspec import Struct

from assent._client.datadir.records import wallets_of_client
from assent._client.session import ClientSession
from assent._client.stops.present import stored_board
from assent._client.stops.sending import StopsUnsigned, exchange_stops, unsigned_stops
from assent.events import Progress
from cluster.devices.tag_stops import TagStop
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.party import Party, opened
from cluster.protocol.keys.seed import ConnectionKeys

__all__ = ["NodeReceipts", "Unlock", "tell_nodes"]

Unlock = Callable[[Party], ConnectionKeys | None]
"""Returns the client's keys, or None if that would need a prompt."""

_SERVICE_WAIT_S = 3.0
_LOOK_EVERY_S = 0.2


class NodeReceipts(Struct, frozen=True):
    """The names of the nodes whose signed receipts for a revocation have arrived, and of the others."""

    is_signed: bool
    confirmed: tuple[str, ...]
    unconfirmed: tuple[str, ...]


def tell_nodes(progress: Progress, datadir: DataDir, token_id: bytes, unlock: Unlock) -> NodeReceipts | None:
    """Sign and send a stored revocation, or else wait briefly for a running wallet service to do that.

    Return None on a viewer, which asks the nodes for nothing.
    """
    stop = TagStop(token_id)
    with opened(datadir, "client") as party:
        if party.is_viewer:
            return None
        awaits_service = not _send(progress, party, stop, unlock) and process_at(datadir.control_socket)
        deadline = time.monotonic() + (_SERVICE_WAIT_S if awaits_service else 0)
        while (receipts := _receipts(party, stop)).unconfirmed and time.monotonic() < deadline:
            party.leave()
            time.sleep(_LOOK_EVERY_S)
        return receipts


def _send(progress: Progress, party: Party, stop: TagStop, unlock: Unlock) -> bool:
    try:
        party.leave()
        if (keys := unlock(party)) is None:
            return False
        client = ClientSession(progress, party, keys, wallets_of_client(party))
        exchange_stops(client, [stop, *unsigned_stops(client, ())])
    except ClusterError as error:  # the token is revoked all the same
        progress(StopsUnsigned(str(error)))
        return False
    return True


def _receipts(party: Party, stop: TagStop) -> NodeReceipts:
    board, nodes = stored_board(party), party.need_roster().nodes
    confirming = stop.confirming_nodes(board)
    return NodeReceipts(
        is_signed=bool(stop.signed(board)),
        confirmed=tuple(node.name for node in nodes if node.identity in confirming),
        unconfirmed=tuple(node.name for node in nodes if node.identity not in confirming),
    )
