"""Speeds up client and approver commands with snapshots, which list the stored records that start-up must load."""

from __future__ import annotations

import time
from collections.abc import Iterator
from itertools import takewhile

from cluster.io.storage.store import Store
from cluster.protocol.messages.changes.board import Statement, StatementKind
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.board import STATEMENT, StatementKept
from cluster.protocol.records.client.own import LabelRecord, MissedSpend, PayeeForgotten, PaymentReleased
from cluster.protocol.records.client.payments import (
    CHANNEL_KINDS,
    AddressKeyRecord,
    AnswersRecord,
    AppRequestRecord,
    AttemptRecord,
    IntentRecord,
    PayeeTextsRecord,
    PaymentLinkRecord,
    PaymentRecord,
    QueuedRecord,
    RenewedRecord,
    SettledRecord,
    StopRecord,
    SwapProviderRecord,
    SwapTakenRecord,
)
from cluster.protocol.records.journal import (
    AddressRecord,
    ApproverReplyRecord,
    ClosedRecord,
    ComplaintRecord,
    CosigningRecord,
    FinalRecord,
    RequestRecord,
)
from cluster.protocol.records.log import NO_WALLET, Body, Record
from cluster.protocol.records.rejections import RejectionRecord
from cluster.protocol.records.signer.payees import PayeeStatement
from cluster.protocol.records.snapshots import EVERY, SnapshotRecord
from cluster.protocol.records.standing import Needs, snapshot_of
from cluster.protocol.records.table import note, read
from cluster.protocol.records.tags import SpendShown

LATER_EVERY = 50
"""The number of records between snapshots after the first. Every command verifies and replays these anew."""

_PACE = 4

REPLY_RETENTION_MS = 8 * 86_400_000
"""How long an approver's replies are still replayed at start-up. No request stays open for more than a week."""

_BRIEF_MS = 9 * 86_400_000
"""A statement that is stored for no longer than this, such as a withdrawal or its receipt, is one of many."""


def _is_brief(entry: Body) -> bool:
    if not isinstance(entry, StatementKept):
        return False
    return decode(entry.signed.data, Statement).until_ms - entry.at_ms <= _BRIEF_MS


def _is_unexpired(entry: StatementKept) -> bool:
    return decode(entry.signed.data, Statement).until_ms > time.time() * 1000


def _client_needs(entry: Body, _: bytes) -> bool:
    """Return True if a client must load this record at start-up. Requests and payments are looked up on demand."""
    if isinstance(entry, StatementKept):
        return _is_unexpired(entry)
    return type(entry) not in CHANNEL_KINDS.values() and not isinstance(
        entry,
        RequestRecord
        | CosigningRecord
        | ClosedRecord
        | FinalRecord
        | AddressRecord
        | AddressKeyRecord
        | LabelRecord
        | PayeeForgotten
        | MissedSpend
        | SpendShown
        | PaymentReleased
        | PaymentRecord
        | PaymentLinkRecord
        | PayeeTextsRecord
        | QueuedRecord
        | AttemptRecord
        | AnswersRecord
        | AppRequestRecord
        | SwapProviderRecord
        | SwapTakenRecord
        | IntentRecord
        | RenewedRecord
        | StopRecord
        | SettledRecord
        | ComplaintRecord
        | SnapshotRecord,
    )


def _person_needs(entry: Body, _: bytes) -> bool:
    if isinstance(entry, StatementKept):
        return _is_unexpired(entry)
    if isinstance(entry, ApproverReplyRecord | RejectionRecord):
        return entry.at_ms > time.time() * 1000 - REPLY_RETENTION_MS
    # Past approvals are looked up on demand in the whole log (`cluster.devices.replaced`).
    return not isinstance(entry, RequestRecord | ComplaintRecord | SnapshotRecord | PayeeStatement)


NEEDED: dict[str, Needs] = {"client": _client_needs, "viewer": _client_needs, "person": _person_needs}
"""For each device role, the predicate that selects the records to replay when a command starts."""


def records_until_snapshot(store: Store) -> int:
    """Return how many more records make a snapshot due. This is 0 or less if one is due now."""
    snapshot = store.snapshot
    every = LATER_EVERY if snapshot.height else EVERY
    return snapshot.height + max(every, len(snapshot.standing)) - store.height


def snapshot_if_due(store: Store, needs: Needs) -> None:
    """If the log has grown enough, store a snapshot to speed up start-up. Raise StateError if a record was altered."""
    if records_until_snapshot(store) <= 0 or _needs_early_snapshot(store):
        previous = store.snapshot.height
        is_by_channel = previous and any(record.kind in CHANNEL_KINDS for record in store.read(previous))
        for first, end in (_due_at_a_fixed_pace if is_by_channel else _due_for_verification)(
            previous, store.height
        ):
            store.verify(first, end)
        write_snapshot(store, needs)


def _needs_early_snapshot(store: Store) -> bool:
    """Return True for a log without a snapshot that channels are filling, since each command would read all of it."""
    is_long = not store.snapshot.height and store.height >= LATER_EVERY
    return is_long and store.last_appended_kind in CHANNEL_KINDS


def _due_for_verification(previous: int, height: int) -> Iterator[tuple[int, int]]:
    """Yield the ranges of older records to verify, now that the log has grown from `previous` to `height` records.

    While the log grows by `EVERY` records, the ranges cover all of it once, so no single command reads it whole.
    """
    if height - previous >= EVERY:
        yield 0, height
        return
    for cycle in range(previous // EVERY, height // EVERY + 1):
        start = cycle * EVERY
        first, end = max(previous - start, 0), min(height - start, EVERY)
        yield first * (cycle + 1), end * (cycle + 1)


def _due_at_a_fixed_pace(previous: int, height: int) -> Iterator[tuple[int, int]]:
    """Yield ranges with `_PACE` older records for each new one, which go round the whole log.

    Payments through channels add too many records for each to verify a part that grows with the log.
    """
    length = 1 << previous.bit_length()
    first, count = _PACE * previous % length, min(_PACE * (height - previous), length)
    yield first, min(first + count, length)
    yield 0, max(0, first + count - length)


def write_snapshot(store: Store, needs: Needs) -> None:
    """Store a snapshot that lists the records which `needs` selects.

    Of the brief statements it lists only the oldest, where `statements` begins to search. Each listed record is
    verified whenever a command takes the lock, and most commands need no statement.
    """
    placed = {head.height - 1: (record, head) for record, head in store.standing()}
    oldest: Body | None = None
    for record, head in store.placed(_first_brief(store)):
        if record.kind == STATEMENT and _is_brief(entry := read(record)) and needs(entry, record.wallet_id):
            oldest = entry
            placed[head.height - 1] = store.at(head.height - 1)
            break

    def is_listed(entry: Body, wallet_id: bytes) -> bool:
        return needs(entry, wallet_id) and (entry == oldest or not _is_brief(entry))

    in_order = (placed[height] for height in sorted(placed))
    store.append([note(snapshot_of(in_order, store.head, is_listed, at_ms=time.time_ns() // 1_000_000))])


def statements(store: Store, *, with_receipts: bool = True) -> Iterator[Record]:
    """Return the records of a device's board in the order of storing. They raise ValueError if one is malformed."""
    return (record for record in _all_statements(store) if with_receipts or not _is_receipt(record))


def _is_receipt(record: Record) -> bool:
    return decode(decode(record.body, StatementKept).signed.data, Statement).kind is StatementKind.RECEIPT


def _all_statements(store: Store) -> Iterator[Record]:
    first = _first_brief(store)
    earlier = takewhile(lambda placed: placed[1].height <= first, store.standing())
    yield from (record for record, _ in earlier if record.kind == STATEMENT)
    for height, kind in store.kinds(first, store.height, NO_WALLET):
        if kind == STATEMENT:
            yield store.at(height)[0]


def _first_brief(store: Store) -> int:
    """Return the number of the oldest brief statement that start-up loads, or else the length of the log."""
    kept = ((record, head) for record, head in store.standing() if record.kind == STATEMENT)
    return next((head.height - 1 for record, head in kept if _is_brief(read(record))), store.height)
