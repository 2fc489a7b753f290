"""Finds out, before anything is written, whether a store has records that the local log lacks."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass

from assent._client.stored_log.remote import Remote, has_head, local_log
from cluster.io.state_store.batches import Batch, Position, StoreHead
from cluster.io.state_store.checking import Inventory, take_inventory
from cluster.io.state_store.findings import Code, StoreFault
from cluster.io.state_store.protocol import MAX_PAGE, NoSuchKey, StoreDamaged
from cluster.io.state_store.sealing import HEAD_ROLE, batch_role
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.log import Head

__all__ = ["Comparison", "compare"]


@dataclass(frozen=True, slots=True)
class Comparison:
    """A store beside the local log.

    Args:
        position: where the store's log ends, or None if it is empty, half written or damaged.
        has_more: it has records that the local log lacks.
        has_seen: it has all that this directory has seen in a store.
    """

    inventory: Inventory
    position: Position | None
    has_more: bool
    has_seen: bool


def compare(remote: Remote, seen: Head) -> Comparison:
    """Compare a store with the local log and with `seen`. Raise StoreFault if it is foreign or newer."""
    # The inventory comes first, so that a rewrite fails if anything is written after the comparison.
    inventory = take_inventory(remote.store, remote.writer.sealer)
    position: Position | None
    try:
        position, has_seen = remote.look(seen)
        ends = [position.end]
    except StoreFault as fault:
        if fault.finding.code in {Code.SWAPPED, Code.NEWER}:
            raise
        position = None
        has_seen = not seen.height
        ends = list(_readable_ends(remote, inventory))
    with local_log(remote.datadir) as log:
        return Comparison(inventory, position, not all(has_head(log, end) for end in ends), has_seen)


def _readable_ends(remote: Remote, inventory: Inventory) -> Iterator[Head]:
    """Yield the log head that each undamaged object leads to."""
    sealer, names = remote.writer.sealer, {item.key for item in inventory.own}
    for role in (HEAD_ROLE, *map(batch_role, range(len(names) + MAX_PAGE))):
        if sealer.name(role) not in names:
            continue
        with suppress(StoreFault, StoreDamaged, NoSuchKey, ValueError):
            data = sealer.open(role, remote.store.get_object(sealer.name(role)))
            if role == HEAD_ROLE:
                head = decode(data, StoreHead)
                yield Head(head.height, head.hash)
            else:
                batch = decode(data, Batch)
                yield batch.begin.after(batch.records)
