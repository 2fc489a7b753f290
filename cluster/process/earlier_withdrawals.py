"""Signs the withdrawals in a client's log that are from before an upgrade, or from before its present key."""

from __future__ import annotations

import os
from collections.abc import Iterator
from itertools import takewhile

from cluster.devices.client import Client
from cluster.devices.withdrawals import WITHDRAWAL_LIFE_MS
from cluster.io.storage.store import Store
from cluster.process.party import Party
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.messages.spending.closing import WITHDRAWN
from cluster.protocol.records.journal import ClosedRecord
from cluster.protocol.records.table import read

__all__ = ["sign_earlier_withdrawals"]


def sign_earlier_withdrawals(party: Party, client: Client, now: Now) -> list[Step]:
    """Return the steps that store the missing statements. A long log is searched only once for each key."""
    if party.config.role != "client" or party.part.identity in client.book.withdrawals_signed_by:
        return []
    party.enter()
    steps = [
        client.send_closes(wallet_id, request_ids, now, os.urandom(32))[1]
        for wallet_id in client.book.by_id
        if (request_ids := list(_withdrawn(party.store, wallet_id, now.wall_ms - WITHDRAWAL_LIFE_MS)))
    ]
    if party.store.snapshot.height:
        steps.append(client.note_withdrawals_signed(now, os.urandom(32)))
    return steps


def _withdrawn(store: Store, wallet_id: bytes, since_ms: int) -> Iterator[bytes]:
    closings = map(read, store.backwards("closed", wallet_id))
    for entry in takewhile(lambda entry: entry.at_ms > since_ms, closings):
        if isinstance(entry, ClosedRecord) and entry.code == WITHDRAWN:
            yield entry.request_id
