"""Signs a client's revocations and withdrawals, and waits briefly for the nodes to have them.

The record in the client's log acts at once and needs no key. The statement is derived from it, so a client also signs
its stops again under a new key. One that reached no coordinator is lost with the log.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import islice
from typing import ClassVar

from assent._client.payment_state.ledger import Ledger
from assent._client.session import ClientSession
from assent._client.stops.present import revocations, stored_board, withdrawals
from assent._client.stops.tagging import Tagger
from assent.events import Event, Level
from cluster.devices.client import Client
from cluster.devices.tag_stops import TagStop
from cluster.errors import AuthenticationError, PeerError
from cluster.process.device_connection import now

__all__ = ["StopsUnsigned", "exchange_stops", "send_new_stops", "unsigned_stops"]

_WAIT_S = 2.0

_SIGNED_AT_ONCE = 1_024
"""The most stops that one call signs, so that it holds the client's lock only briefly."""


class StopsUnsigned(Event, frozen=True):
    """A revocation or a withdrawal holds at this client, but could not be signed for the nodes."""

    level: ClassVar[Level] = Level.WARNING

    reason: str

    def describe(self) -> str:
        """Give the consequence and the reason."""
        return f"a revocation or withdrawal would not outlast a restore of this client: {self.reason}"


def unsigned_stops(client: ClientSession, ledgers: Iterable[Ledger]) -> list[TagStop]:
    """Return the revocations, and the withdrawals in these wallets, that the client's present key has yet to sign."""
    stops = revocations(client.party)
    for ledger in ledgers:
        stops += withdrawals(ledger, Tagger.of(client.keys))
    if not stops:
        return []
    board = stored_board(client.party, with_receipts=False)
    return list(islice((stop for stop in stops if not stop.signed(board)), _SIGNED_AT_ONCE))


def send_new_stops(client: ClientSession, ledger: Ledger) -> None:
    """Sign and send the new revocations, and the new withdrawals in a wallet. If there are none, do not connect."""
    with ledger.locked():
        stops = unsigned_stops(client, [ledger])
    if stops:
        exchange_stops(client, stops)


def exchange_stops(client: ClientSession, stops: Sequence[TagStop]) -> bool:
    """Sign these stops, and exchange all statements. Return True if that ended with every coordinator.

    What is signed stays in the log, and every later connection delivers it.
    """
    with suppress(AuthenticationError, PeerError), client.line() as connection:
        trouble, step = connection.client.sign_stops(stops, now(), os.urandom(32))
        connection.send(step)
        if trouble:
            client.progress(StopsUnsigned(trouble))
        peers = [entry.identity for entry in connection.client.roster.coordinators]
        is_level = connection.client.board_sync.is_level

        def is_done() -> bool:
            has_all = all(is_level(peer) or not connection.may_answer(peer) for peer in peers)
            return has_all and any(map(is_level, peers)) and _has_receipts(connection.client, stops[:1])

        connection.wait(is_done, _WAIT_S)
        return all(map(is_level, peers))
    return False


def _has_receipts(client: Client, stops: Sequence[TagStop]) -> bool:
    """Return True if each node that is not known to be away has confirmed those of the stops that are signed."""
    away = {node for node, seen in client.cluster.nodes.items() if seen.reach != "online"}
    awaited = {node.identity for node in client.roster.nodes} - away
    return all(awaited <= stop.confirming_nodes(client.board) for stop in stops if stop.signed(client.board))
