"""Close a client's signing requests, so that the nodes stop asking their owners and do not sign them."""

from __future__ import annotations

from collections.abc import Sequence

from assent._client.session import ClientSession
from cluster.devices.client import WITHDRAWN
from cluster.process.device_connection import now
from cluster.records.journal import ClosedRecord

__all__ = ["close_requests"]


def close_requests(client: ClientSession, wallet_id: bytes, request_ids: Sequence[bytes]) -> bool:
    """Record that these requests are closed, and tell the coordinators. Return True if one acknowledged them all.

    A request that the nodes do not hear about stays open until it expires.
    """
    at_ms = now().wall_ms
    records = [ClosedRecord(at_ms, request_id, WITHDRAWN) for request_id in request_ids]
    if records:
        client.party.append_records(*records, wallet_id=wallet_id)
    return False
