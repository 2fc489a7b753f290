"""Snapshots of devices, which only run while a command does: taken at its end, now and then."""

from __future__ import annotations

import time

from cluster.records.journal import (
    AddressRecord,
    ClosedRecord,
    ComplaintRecord,
    CosigningRecord,
    FinalRecord,
    PersonSaidRecord,
    RequestRecord,
    note,
)
from cluster.records.log import Body
from cluster.records.snapshots import EVERY, SnapshotRecord
from cluster.records.standing import Needs, snapshot_of
from cluster.storage.store import Store

SAID_MS = 8 * 86_400_000
"""So long a person's device knows when it spoke of a spend: no request is open for longer than a week."""


def _client_needs(entry: Body, _: bytes) -> bool:
    """What it asked for is looked up in all of its records (`cluster.devices.asked`)."""
    return not isinstance(
        entry,
        RequestRecord
        | CosigningRecord
        | ClosedRecord
        | FinalRecord
        | AddressRecord
        | ComplaintRecord
        | SnapshotRecord,
    )


def _person_needs(entry: Body, _: bytes) -> bool:
    if isinstance(entry, PersonSaidRecord):
        return entry.at_ms > time.time() * 1000 - SAID_MS
    # What they approved is looked up in all of their records (`cluster.devices.replaced`).
    return not isinstance(entry, RequestRecord | ComplaintRecord | SnapshotRecord)


NEEDED: dict[str, Needs] = {"client": _client_needs, "person": _person_needs}
"""Which records each kind of device reads at every command."""


def put_away(store: Store, needs: Needs) -> None:
    """Take a snapshot when one is due; StateError where a record was altered that no command has read since."""
    snapshot = store.snapshot
    if store.height - snapshot.height >= max(EVERY, len(snapshot.standing)):
        store.rest.go_on(store.height)
        kept = snapshot_of(store.standing(), store.head, needs, at_ms=time.time_ns() // 1_000_000)
        store.append([note(kept)])
