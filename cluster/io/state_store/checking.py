"""Checks that a node's remote backup (state store) is intact and agrees with the node's local records."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from cluster.io.state_store.batches import Batch, Position
from cluster.io.state_store.feed import RecordLog
from cluster.io.state_store.findings import Code, Empty, Finding, Seen, StoreFault, judge
from cluster.io.state_store.mark import Mark
from cluster.io.state_store.protocol import KeyVersion, NoSuchKey, StateStore
from cluster.io.state_store.reading import list_objects, look, own_names, read_chain
from cluster.io.state_store.sealing import Sealer
from cluster.protocol.records.log import Head

__all__ = ["Checked", "Inventory", "check_against_mark", "check_store", "take_inventory"]


@dataclass(frozen=True, slots=True)
class Inventory:
    """The contents of a remote backup store: this node's objects (`own`) and a count of all others (`foreign`)."""

    own: tuple[KeyVersion, ...]
    foreign: int

    def version(self, name: str) -> int:
        """Return the version of this node's object `name`, or 0 if it does not exist."""
        return next((item.version for item in self.own if item.key == name), 0)


@dataclass(frozen=True, slots=True)
class Checked:
    """The result of checking a remote backup: its objects, where its records end, and the problem found, if any."""

    inventory: Inventory
    position: Position
    finding: Finding | None


def take_inventory(store: StateStore, sealer: Sealer) -> Inventory:
    """List a store and separate this node's objects from foreign ones."""
    listed = list_objects(store, sealer)
    names = own_names(sealer, len(listed))
    own = tuple(item for item in listed if item.key in names)
    return Inventory(own, len(listed) - len(own))


def check_store(
    store: StateStore, sealer: Sealer, chain: RecordLog, mark: Mark, cluster_id: bytes
) -> Checked:
    """Read and verify the whole store, and compare it with the local record log `chain`."""
    return _checked(
        store,
        sealer,
        chain.head,
        lambda seen: judge(seen, chain.head, chain.hash_at, mark, cluster_id),
        _BatchComparer(chain),
    )


def check_against_mark(store: StateStore, sealer: Sealer, mark: Mark) -> Checked:
    """Verify a remote backup while the node is running and has its local database locked.

    Instead of the database, the check uses `mark`: the locally saved record count and hash of the last
    acknowledged upload. That value may lag slightly behind the backup.
    """
    return _checked(store, sealer, mark.head, lambda seen: _compare_with_mark(seen, mark), lambda batch: None)


def _checked(
    store: StateStore,
    sealer: Sealer,
    here: Head,
    judged: Callable[[Seen | Empty], Finding | None],
    take: Callable[[Batch], None],
) -> Checked:
    inventory = take_inventory(store, sealer)
    try:
        seen, position = look(store, sealer, here)
        finding = judged(seen)
        if finding is None and isinstance(seen, Seen):
            position = read_chain(store, sealer, take, is_live=True).position
    except StoreFault as fault:
        return Checked(inventory, Position(), fault.finding)
    except NoSuchKey:
        return Checked(
            inventory,
            Position(),
            Finding(
                Code.DAMAGED, "the store's head object (its table of contents) disappeared during the check"
            ),
        )
    return Checked(inventory, position, finding)


def _compare_with_mark(seen: Seen | Empty, mark: Mark) -> Finding | None:
    if not mark.known:
        return None
    if isinstance(seen, Empty):
        return Finding(Code.EMPTY, f"the store held {mark.head.height} records and is empty now")
    if (seen.head.height, seen.head_version) < (mark.head.height, mark.head_version):
        return Finding(Code.STALE, f"the store had {mark.head.height} records and now has {seen.head.height}")
    through = seen.through if seen.head.height > mark.head.height else seen.head.hash
    if through != mark.head.hash:
        return Finding(
            Code.FORKED,
            f"the store's first {mark.head.height} records differ from those that it confirmed earlier",
        )
    return None


class _BatchComparer:
    """Compares each downloaded batch of records with the local records, and raises StoreFault if they differ."""

    def __init__(self, chain: RecordLog) -> None:
        self._chain = chain

    def __call__(self, batch: Batch) -> None:
        end = batch.begin.after(batch.records)
        known = end.height <= self._chain.head.height
        if known and self._chain.hash_at(end.height) != end.hash:
            text = f"the store's records {batch.first} to {end.height} differ from the local record log"
            raise StoreFault(Code.FORKED, text)
