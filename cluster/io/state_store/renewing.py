"""Rewrites a state store from the local record log. Only this node's objects are replaced."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from cluster.io.state_store.batches import Position, record_size
from cluster.io.state_store.checking import Inventory
from cluster.io.state_store.feed import RecordLog
from cluster.io.state_store.mark import Mark
from cluster.io.state_store.protocol import MAX_ITEMS, StateStore
from cluster.io.state_store.sealing import HEAD_ROLE
from cluster.io.state_store.writing import Writer
from cluster.protocol.records.log import Record

__all__ = ["WRITE_BYTES", "empty", "renew"]

WRITE_BYTES = 512 * 1024


def renew(
    store: StateStore,
    writer: Writer,
    inventory: Inventory,
    chain: RecordLog,
    at_ms: int,
    told: Callable[[int], None],
) -> Mark:
    """Replace the remote backup with all local records (`chain`), and return the point where it now ends.

    `told` receives the number of records uploaded so far. The backup is first emptied under a higher version,
    so an interrupted run leaves it valid, only incomplete.
    """
    position = empty(store, writer, inventory, at_ms)
    for records in _chunks(chain):
        attempt = writer.attempt(position, records, at_ms)
        store.put_objects(attempt.items)
        position = attempt.position
        told(position.end.height)
    return Mark(position.head_version, position.end)


def empty(store: StateStore, writer: Writer, inventory: Inventory, at_ms: int) -> Position:
    """Declare the remote backup empty under a higher version, and delete its batches."""
    name = writer.sealer.name(HEAD_ROLE)
    reset = writer.reset(Position(inventory.version(name)), at_ms)
    batches = [item for item in inventory.own if item.key != name]
    max_deletes = MAX_ITEMS - 1
    store.put_objects(reset.items, batches[:max_deletes])
    for offset in range(max_deletes, len(batches), max_deletes):
        store.put_objects([], batches[offset : offset + max_deletes])
    return reset.position


def _chunks(chain: RecordLog) -> Iterator[list[Record]]:
    chunk: list[Record] = []
    size = 0
    for record in chain.read():
        if chunk and size + record_size(record) > WRITE_BYTES:
            yield chunk
            chunk, size = [], 0
        chunk.append(record)
        size += record_size(record)
    if chunk:
        yield chunk
