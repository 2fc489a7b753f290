"""Close a client's signing requests, so that the nodes stop asking their owners and do not sign them."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress

from assent._client.session import ClientSession
from cluster.errors import AuthenticationError, PeerError
from cluster.process.device_connection import now
from cluster.process.party import Party
from cluster.protocol.messages.closing import WITHDRAWN
from cluster.protocol.records.journal import ClosedRecord

__all__ = ["close_requests", "record_closed"]

_WAIT_S = 2.0


def close_requests(client: ClientSession, wallet_id: bytes, request_ids: Sequence[bytes]) -> bool:
    """Record that these requests are closed, and tell the coordinators. Return True if one acknowledged them all.

    A request that the nodes do not hear about stays open until it expires. Calling this again is harmless.
    """
    if not request_ids:
        return True
    record_closed(client.party, wallet_id, request_ids)
    with suppress(AuthenticationError, PeerError), client.line() as connection:
        closing, step = connection.client.send_closes(wallet_id, request_ids, now(), os.urandom(32))
        connection.send(step)
        connection.wait(lambda: not closing.awaited, _WAIT_S)
        return closing.is_acknowledged
    return False


def record_closed(party: Party, wallet_id: bytes, request_ids: Sequence[bytes]) -> None:
    """Record that these requests are withdrawn, so that no process resumes them."""
    records = [ClosedRecord(now().wall_ms, request_id, WITHDRAWN) for request_id in request_ids]
    party.append_records(*records, wallet_id=wallet_id)
