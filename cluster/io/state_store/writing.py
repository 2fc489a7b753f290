"""Turns a node's records into encrypted uploads for its remote backup (state store). Each upload is atomic."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from cluster.io.state_store.batches import Batch, Position, StoreHead
from cluster.io.state_store.protocol import KeyValue, StateStore
from cluster.io.state_store.reading import batches_with
from cluster.io.state_store.sealing import HEAD_ROLE, Sealer, batch_role
from cluster.protocol.keys.sealed import NONCE_BYTES
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.deletions import deleted_by
from cluster.protocol.records.log import Record

__all__ = ["Attempt", "Entropy", "Writer"]

Entropy = Callable[[int], bytes]
"""Returns the given number of fresh random bytes."""


@dataclass(frozen=True, slots=True)
class Attempt:
    """One prepared upload to the remote backup, reused on retries. `position` is where the backup will then end."""

    items: tuple[KeyValue, ...]
    position: Position


@dataclass(frozen=True, slots=True)
class Writer:
    """Turns one node's records into encrypted uploads for its remote backup (state store)."""

    sealer: Sealer
    cluster_id: bytes
    epoch: int
    entropy: Entropy

    def attempt(self, position: Position, records: Sequence[Record], at_ms: int) -> Attempt:
        """Prepare the upload that appends `records` (not empty) to a remote backup that now ends at `position`."""
        return self._attempt(position, *position.after(records), at_ms)

    def deleting(
        self, store: StateStore, position: Position, records: Sequence[Record], at_ms: int
    ) -> Attempt:
        """Prepare an upload like `attempt`, which also removes the side data that the last record deletes."""
        if not (heights := deleted_by(records[-1])):
            return self.attempt(position, records, at_ms)
        (batches, after), gone = position.after(records), set(heights)
        older = batches_with(store, self.sealer, batches[0][0].index, heights)
        changed = [(less, version) for batch, version in older if (less := batch.without(gone)) != batch]
        changed += [(batch.without(gone), version) for batch, version in batches]
        return self._attempt(position, changed, replace(after, last=changed[-1][0]), at_ms)

    def _attempt(
        self, position: Position, batches: Sequence[tuple[Batch, int]], after: Position, at_ms: int
    ) -> Attempt:
        items = [self._seal(batch_role(batch.index), replaces, encode(batch)) for batch, replaces in batches]
        return Attempt((*items, self._head(after, position.head_version, at_ms)), after)

    def touch(self, position: Position, at_ms: int) -> Attempt:
        """Prepare an upload that adds no record. Its answer confirms that the backup still ends at `position`."""
        return self._attempt(position, (), replace(position, head_version=position.head_version + 1), at_ms)

    def reset(self, position: Position, at_ms: int) -> Attempt:
        """Prepare the upload that declares the remote backup empty, as the first step of rewriting the backup."""
        after = Position(position.head_version + 1)
        return Attempt((self._head(after, position.head_version, at_ms),), after)

    def _head(self, after: Position, replaces: int, at_ms: int) -> KeyValue:
        head = StoreHead(
            cluster_id=self.cluster_id,
            epoch=self.epoch,
            batches=after.batches,
            last_version=after.last_version,
            height=after.end.height,
            hash=after.end.hash,
            at_ms=at_ms,
        )
        return self._seal(HEAD_ROLE, replaces, encode(head))

    def _seal(self, role: bytes, replaces: int, data: bytes) -> KeyValue:
        return self.sealer.seal(role, replaces, data, self.entropy(NONCE_BYTES))
