"""Speeds up client and approver commands with snapshots, which list the stored records that start-up must load."""

from __future__ import annotations

import time

from cluster.records.journal import (
    AddressRecord,
    ApproverReplyRecord,
    ClosedRecord,
    ComplaintRecord,
    CosigningRecord,
    FinalRecord,
    RequestRecord,
    note,
)
from cluster.records.log import Body
from cluster.records.payments import AttemptRecord, PaymentRecord, SettledRecord, StopRecord
from cluster.records.snapshots import EVERY, SnapshotRecord
from cluster.records.standing import Needs, snapshot_of
from cluster.storage.store import Store

REPLY_RETENTION_MS = 8 * 86_400_000
"""How long an approver's replies are still replayed at start-up. No request stays open for more than a week."""


def _client_needs(entry: Body, _: bytes) -> bool:
    """Return True if a client must load this record at start-up. Requests and payments are looked up on demand."""
    return not isinstance(
        entry,
        RequestRecord
        | CosigningRecord
        | ClosedRecord
        | FinalRecord
        | AddressRecord
        | PaymentRecord
        | AttemptRecord
        | StopRecord
        | SettledRecord
        | ComplaintRecord
        | SnapshotRecord,
    )


def _person_needs(entry: Body, _: bytes) -> bool:
    if isinstance(entry, ApproverReplyRecord):
        return entry.at_ms > time.time() * 1000 - REPLY_RETENTION_MS
    # Past approvals are looked up on demand in the whole log (`cluster.devices.replaced`).
    return not isinstance(entry, RequestRecord | ComplaintRecord | SnapshotRecord)


NEEDED: dict[str, Needs] = {"client": _client_needs, "person": _person_needs}
"""For each device role, the predicate that selects the records to replay when a command starts."""


def snapshot_if_due(store: Store, needs: Needs) -> None:
    """If the log has grown enough, store a snapshot to speed up start-up. Raise StateError if a record was altered."""
    snapshot = store.snapshot
    if store.height - snapshot.height >= max(EVERY, len(snapshot.standing)):
        store.rest.verify_next(store.height)
        new_snapshot = snapshot_of(store.standing(), store.head, needs, at_ms=time.time_ns() // 1_000_000)
        store.append([note(new_snapshot)])
