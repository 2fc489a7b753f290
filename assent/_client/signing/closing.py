"""Withdraw a client's signing requests, so that the nodes stop asking their owners and do not sign them."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from typing import ClassVar

from assent._client.coordinator import require_coordinator
from assent._client.session import ClientSession
from assent.events import Event, Level
from cluster.admin.confirmations import confirmations_text
from cluster.devices.client import Client
from cluster.devices.withdrawals import Withdrawals
from cluster.errors import AuthenticationError, PeerError
from cluster.process.device_connection import ClientConnection, now
from cluster.process.party import Party
from cluster.protocol.messages.spending.closing import WITHDRAWN
from cluster.protocol.records.journal import ClosedRecord

__all__ = [
    "WithdrawalReceipts",
    "WithdrawalUnsent",
    "close_requests",
    "record_closed",
    "report_receipts",
    "send_closes",
]

_WAIT_S = 2.0


class WithdrawalReceipts(Event, frozen=True):
    """The names of the nodes whose signed receipts for a withdrawal have arrived, and of the others."""

    confirmed: tuple[str, ...]
    unconfirmed: tuple[str, ...]

    def describe(self) -> str:
        """Name both groups."""
        return confirmations_text("the withdrawal", self.confirmed, self.unconfirmed)


class WithdrawalUnsent(Event, frozen=True):
    """A withdrawal could not be signed, so the nodes keep its request until that expires."""

    level: ClassVar[Level] = Level.WARNING

    reason: str

    def describe(self) -> str:
        """Give the reason, and what to do."""
        return f"the nodes will not learn of this withdrawal, so have their owners refuse it: {self.reason}"


def close_requests(
    client: ClientSession, wallet_id: bytes, request_ids: Sequence[bytes], expires_at_ms: int = 0
) -> bool:
    """Record and sign the withdrawal of these requests. Return True if a coordinator has confirmed them all.

    Otherwise this client's next connection delivers them. Calling this again is harmless. `expires_at_ms` is needed
    only for a request that lasts longer than a week.
    """
    if not request_ids:
        return True
    record_closed(client.party, wallet_id, request_ids)
    return send_closes(client, wallet_id, request_ids, expires_at_ms)


def send_closes(
    client: ClientSession, wallet_id: bytes, request_ids: Sequence[bytes], expires_at_ms: int = 0
) -> bool:
    """Act as `close_requests` for requests whose closing is already recorded."""
    with suppress(AuthenticationError, PeerError), _connecting(client) as connection:
        withdrawals, step = connection.client.send_closes(
            wallet_id, request_ids, now(), os.urandom(32), expires_at_ms=expires_at_ms
        )
        connection.send(step)
        if withdrawals.trouble:
            client.progress(WithdrawalUnsent(withdrawals.trouble))
        require_coordinator(client.party)
        connection.wait(lambda: not withdrawals.awaited, _WAIT_S)
        return withdrawals.is_acknowledged
    return False


def report_receipts(client: ClientSession, request_ids: Sequence[bytes]) -> WithdrawalReceipts:
    """Wait briefly for the receipts of the nodes that run, and report which nodes have the withdrawals."""
    receipts = set[bytes]()
    with suppress(AuthenticationError, PeerError), _connecting(client) as connection:
        withdrawals = connection.client.withdrawals(request_ids)
        with suppress(AuthenticationError, PeerError):
            require_coordinator(client.party)
            connection.wait(lambda: _has_all_receipts(connection.client, withdrawals), _WAIT_S)
        receipts = withdrawals.confirming_nodes()
    nodes = client.party.need_roster().nodes
    report = WithdrawalReceipts(
        confirmed=tuple(node.name for node in nodes if node.identity in receipts),
        unconfirmed=tuple(node.name for node in nodes if node.identity not in receipts),
    )
    client.progress(report)
    return report


def _connecting(client: ClientSession) -> ClientConnection:
    """Return a connection even if no coordinator runs, since its board is needed all the same."""
    try:
        return client.line()
    except PeerError:
        return ClientConnection(client.party, client.keys, client.book)


def _has_all_receipts(client: Client, withdrawals: Withdrawals) -> bool:
    absent = {node for node, seen in client.cluster.nodes.items() if seen.reach != "online"}
    return {node.identity for node in client.roster.nodes} <= withdrawals.confirming_nodes() | absent


def record_closed(party: Party, wallet_id: bytes, request_ids: Sequence[bytes]) -> None:
    """Record that these requests are withdrawn, so that no process resumes them."""
    records = [ClosedRecord(now().wall_ms, request_id, WITHDRAWN) for request_id in request_ids]
    party.append_records(*records, wallet_id=wallet_id)
