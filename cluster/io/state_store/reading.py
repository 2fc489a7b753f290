"""Downloads and decrypts a node's remote backup (state store), and verifies the hash chain of its records."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass

from msgspec import Struct
from msgspec.structs import replace

from cluster.io.state_store.batches import Batch, Position, StoreHead
from cluster.io.state_store.findings import Code, Empty, Seen, StoreFault
from cluster.io.state_store.protocol import (
    MAX_PAGE,
    KeyValue,
    KeyVersion,
    NoSuchKey,
    StateStore,
    StoreDamaged,
    list_all,
)
from cluster.io.state_store.sealing import HEAD_ROLE, Sealer, batch_role
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.deletions import Gaps
from cluster.protocol.records.log import GENESIS, Head

__all__ = ["Found", "batches_between", "batches_with", "list_objects", "look", "own_names", "read_chain"]

TRIES = 5
"""How many times to read the head and last batch when a concurrent write makes them inconsistent."""


@dataclass(frozen=True, slots=True)
class Found:
    """A remote backup's table of contents (`head`), and the point where its records end (`position`)."""

    head: StoreHead
    position: Position


def look(store: StateStore, sealer: Sealer, start: Head) -> tuple[Seen | Empty, Position]:
    """Summarize a remote backup for comparison with the local records. Raise StoreFault if invalid.

    `start` is the local record count and last hash.
    """
    try:
        stored = _head_and_last(store, sealer)
    except NoSuchKey:
        return _without_head(store, sealer), Position()
    through = start.hash
    if stored.head.height > start.height:
        through = _hash_at(store, sealer, stored, start.height)
    end = stored.position.end
    return Seen(stored.head.cluster_id, end, stored.position.head_version, through), stored.position


def read_chain(
    store: StateStore, sealer: Sealer, take: Callable[[Batch], None], *, is_live: bool = False
) -> Found:
    """Download and verify a remote backup, passing each batch of records to `take` in order.

    Records uploaded after the call began are left out; if the store `is_live`, their deletions count all the same.
    Raise NoSuchKey if the backup has no table of contents.
    """
    stored, gaps = _head_and_last(store, sealer), Gaps()
    for batch in _batches(store, sealer, stored, Position().last):
        gaps.add(batch.records)
        take(batch)
    if is_live and gaps.first() is not None:
        for batch in _batches(store, sealer, _head_and_last(store, sealer), stored.position.last):
            gaps.add(batch.records[max(0, stored.head.height - batch.first) :])
    if (height := gaps.first()) is not None and height < stored.head.height:
        text = f"the store has neither the data of record {height} nor, so far, the record that deletes it"
        raise StoreFault(Code.DAMAGED, text)
    return stored


def _batches(store: StateStore, sealer: Sealer, stored: Found, first: Batch) -> Iterator[Batch]:
    if stored.head.batches:
        yield from batches_between(store, sealer, first, stored.position.last)


def batches_between(store: StateStore, sealer: Sealer, first: Batch, last: Batch) -> Iterator[Batch]:
    """Yield the batches from the present version of `first` to `last`. Raise StoreFault unless they form a chain."""
    end = first.begin
    for index in range(first.index, last.index + 1):
        batch = last if index == last.index else _batch(store, sealer, index)[0]
        if batch.begin != end:
            raise StoreFault(Code.MIXED, f"the store's batch {index} does not follow the previous batch")
        yield batch
        end = end.after(batch.records)


def batches_with(
    store: StateStore, sealer: Sealer, count: int, heights: Sequence[int]
) -> Iterator[tuple[Batch, int]]:
    """Yield, with their versions, those of the first `count` batches that span these ascending heights."""
    after = bisect_right(range(count), heights[0], key=lambda index: _batch(store, sealer, index)[0].first)
    for index in range(max(0, after - 1), count):
        batch, version = _batch(store, sealer, index)
        if batch.first > heights[-1]:
            return
        yield batch, version


def list_objects(store: StateStore, sealer: Sealer) -> tuple[KeyVersion, ...]:
    """List a store of any size. One that invents keys cannot show a batch of this node with so high an index."""

    def is_credible(count: int) -> bool:
        for index in range(count // 2, count, 1 + count // 16):  # some may be damaged
            with suppress(StoreFault):
                _batch(store, sealer, index)
                return True
        return False

    return list_all(store, is_credible=is_credible)


def own_names(sealer: Sealer, listed: int) -> frozenset[str]:
    """Return all keys that this node may have written. `listed`, the store's total key count, bounds the search."""
    return frozenset(sealer.name(role) for role in (HEAD_ROLE, *map(batch_role, range(listed + MAX_PAGE))))


def _without_head(store: StateStore, sealer: Sealer) -> Empty:
    """Handle a store that lacks its table of contents: return `Empty` if it has no objects, else raise StoreFault."""
    keys = {item.key for item in list_objects(store, sealer)}
    if not keys:
        return Empty()
    if keys & own_names(sealer, len(keys)):
        raise StoreFault(Code.DAMAGED, "the store's head object (its table of contents) is missing")
    raise StoreFault(Code.SWAPPED, "the store holds another node's objects")


def _head_and_last(store: StateStore, sealer: Sealer) -> Found:
    overtaken: Found | None = None
    for _ in range(TRIES):
        head_object = _get(store, HEAD_ROLE, sealer)
        head = _decoded(sealer.open(HEAD_ROLE, head_object), StoreHead)
        if head.batches == 0:
            if (head.height, head.hash) != (0, GENESIS):
                raise StoreFault(Code.DAMAGED, "the store's head object (its table of contents) is invalid")
            return Found(head, Position(head_object.version))
        try:
            last, version = _batch(store, sealer, head.batches - 1)
        except StoreFault:
            if _get(store, HEAD_ROLE, sealer).version != head_object.version:
                continue
            raise
        end = last.begin.after(last.records)
        if version == head.last_version and end == Head(head.height, head.hash):
            return Found(head, Position(head_object.version, version, last, end))
        if _get(store, HEAD_ROLE, sealer).version == head_object.version:
            break
        earlier = replace(last, kept=last.kept[: head.height - last.first])
        if (end := earlier.begin.after(earlier.records)) == Head(head.height, head.hash):
            overtaken = Found(head, Position(head_object.version, head.last_version, earlier, end))
    else:
        if overtaken is not None:  # the writer never pauses, so return the log as it was a moment ago
            return overtaken
    raise StoreFault(Code.MIXED, "the store's newest batch is not the one that its head object names")


def _hash_at(store: StateStore, sealer: Sealer, stored: Found, height: int) -> bytes:
    """Return the remote backup's hash after its first `height` records, found by binary search over the batches."""
    low, high, batch = 0, stored.head.batches - 1, stored.position.last
    if batch.first <= height:
        low = high
    while low < high or batch.index != low:
        middle = (low + high + 1) // 2
        batch = _batch(store, sealer, middle)[0]
        if batch.first > height:
            high = middle - 1
        else:
            low = middle
    return batch.begin.after(batch.records[: height - batch.first]).hash


def _batch(store: StateStore, sealer: Sealer, index: int) -> tuple[Batch, int]:
    """Fetch and decrypt a batch, and return it with its version."""
    try:
        batch_object = _get(store, batch_role(index), sealer)
    except NoSuchKey:
        raise StoreFault(Code.DAMAGED, f"the store's batch {index} is missing") from None
    batch = _decoded(sealer.open(batch_role(index), batch_object), Batch)
    if batch.index != index:
        raise StoreFault(Code.MIXED, f"the store's batch {index} has the wrong index")
    return batch, batch_object.version


def _get(store: StateStore, role: bytes, sealer: Sealer) -> KeyValue:
    try:
        return store.get_object(sealer.name(role))
    except StoreDamaged as error:
        raise StoreFault(Code.DAMAGED, str(error)) from None


def _decoded[S: Struct](data: bytes, kind: type[S]) -> S:
    """Parse a decrypted backup object as `kind`. Raise StoreFault if it is malformed."""
    try:
        return decode(data, kind)
    except ValueError as error:
        raise StoreFault(Code.DAMAGED, f"the store holds a malformed object ({error})") from None
