"""Inspect, verify and rewrite a node's state store: the encrypted copy of its record log that is kept elsewhere."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager

from msgspec import Struct

from assent._device.events import ForeignObjects, RenewalProgress, StoreExamined
from assent.events import Progress
from cluster.errors import ConfigError, Refused, StateError
from cluster.io.state_store import StateStore
from cluster.io.state_store.checking import (
    Checked,
    Inventory,
    check_against_mark,
    check_store,
    take_inventory,
)
from cluster.io.state_store.findings import Code, Finding, Seen, StoreFault, judge
from cluster.io.state_store.mark_file import MarkFile
from cluster.io.state_store.reading import look
from cluster.io.state_store.renewing import renew
from cluster.io.state_store.writing import Writer
from cluster.io.storage.datadir import DataDir
from cluster.process.party import Party, opened, read_own_part
from cluster.process.settings.config import read_config
from cluster.process.state_mirror import open_store, sealer_of, where_of
from cluster.protocol.keys.seed import Seed
from cluster.protocol.records.log import Head

__all__ = ["NodeStore", "StoreCheck", "StoreContents", "StoreFinding", "StoreSummary", "store_error"]

_PROGRESS_INTERVAL_S = 3


class StoreSummary(Struct, frozen=True):
    """The basic facts about a node's state store (remote encrypted copy of its records).

    `kind` is `directory`, `vss` or `postgres`. `records` is the number of records, and `head` is the
    hex hash of the newest.
    """

    kind: str
    where: str
    store_id: str
    records: int
    head: str


class StoreContents(StoreSummary, frozen=True):
    """What a node's state store (remote encrypted copy of its records) holds.

    `objects` is the number of stored items that this node wrote, and `foreign_objects` the number written by
    anything else.
    """

    head_version: int
    batches: int
    objects: int
    foreign_objects: int
    cluster_id: str


class StoreFinding(Struct, frozen=True):
    """A problem found in the remote copy of a node's records. `code` is fixed, such as `store-stale`; `text`
    explains.
    """

    code: str
    text: str


class StoreCheck(StoreSummary, frozen=True):
    """The result of verifying a node's state store (remote encrypted copy of its records).

    `behind` is the number of recent records that the store lacks.

    `compared_with` is `disk` if the store was compared with the node's database. A running node locks its
    database, so the value is then `note`: the store was compared with a file in which the node logs its last
    upload.
    """

    good: bool
    finding: StoreFinding | None
    batches: int
    objects: int
    foreign_objects: int
    behind: int
    compared_with: str


def store_error(text: str) -> StateError:
    """Return a StateError with the code `state-store-fault`, for a problem in the remote copy of a node's records."""
    return StateError(text, code="state-store-fault")


class NodeStore:
    """A node's configured state store (the encrypted copy of its record log), with the keys that decrypt it."""

    def __init__(self, datadir: DataDir, open_seed: Callable[[DataDir], Seed]) -> None:
        """Read the configuration, then call `open_seed`. The node may be running.

        Raises:
            ConfigError: the node has no state store.
            StateError: the seed does not belong to this node.
        """
        config = read_config(datadir)
        if config.state_store is None:
            raise ConfigError(
                f"{datadir.config_file} has no `state_store:` section; configs/settings/node.yaml has an example",
                code="no-state-store",
            )
        part = read_own_part(datadir, config)
        self._keys = open_seed(datadir).keys(config.network)
        if self._keys.identity().public != part.identity:
            raise StateError(
                f"the seed in {datadir.seed_file} does not match the public keys of {part.name}",
                code="wrong-seed",
            )
        self.datadir, self._location = datadir, config.state_store
        self._where = where_of(self._location)
        self._sealer = sealer_of(self._location, self._keys)
        self._marks = MarkFile(datadir.path, self._sealer.owner_tag)

    def contents(self) -> StoreContents:
        """Summarize the state store, without comparing it with the local log. Raise StateError if damaged."""
        with self._connect() as store:
            inventory = take_inventory(store, self._sealer)
            try:
                seen, position = look(store, self._sealer, Head())
            except StoreFault as fault:
                raise store_error(fault.finding.line(self._where)) from None
        return StoreContents(
            *self._summary(position.end),
            head_version=position.head_version,
            batches=position.batches,
            objects=len(inventory.own),
            foreign_objects=inventory.foreign,
            cluster_id=seen.cluster_id.hex() if isinstance(seen, Seen) else "",
        )

    def check(self, progress: Progress) -> StoreCheck:
        """Verify every record in the state store (remote encrypted copy), and compare the store with the node's
        database.

        A running node locks its database. The store is then compared with the file in which the node logs its
        last upload.
        """
        with self._connect() as store, _opened_if_stopped(self.datadir) as party:
            mark = self._marks.read()
            if party is None:
                result = self._result(check_against_mark(store, self._sealer, mark), mark.head.height, "note")
            else:
                checked = check_store(store, self._sealer, party.store, mark, party.need_roster().cluster_id)
                result = self._result(checked, party.store.height, "disk")
        if result.foreign_objects:
            progress(ForeignObjects(result.foreign_objects))
        return result

    def renew(self, confirm: Callable[[int], bool], progress: Progress) -> StoreSummary:
        """Replace the contents of the state store (remote encrypted copy) with the node's local records.

        `confirm` is called with the number of records, and must return True to proceed. Otherwise Refused is
        raised.

        Raises StateError if the node is running, if the local records are older than or conflict with the
        store's, or if the store also holds data that this node did not write.
        """
        with opened(self.datadir, "node") as party, self._connect() as store:
            roster, height = party.need_roster(), party.store.height
            inventory = self._check_renewable(store, party, progress)
            if not confirm(height):
                raise Refused("the state store was not rewritten; nothing was changed", code="not-confirmed")
            self._marks.forget()
            writer = Writer(self._sealer, roster.cluster_id, roster.epoch, os.urandom)
            now_ms = time.time_ns() // 1_000_000
            mark = renew(store, writer, inventory, party.store, now_ms, _throttled(progress, height))
            self._marks.write(mark)
        return StoreSummary(*self._summary(mark.head))

    def _connect(self) -> closing[StateStore]:
        return closing(open_store(self._location, self._keys))

    def _summary(self, head: Head) -> tuple[str, str, str, int, str]:
        return self._location.kind, self._where, self._sealer.store_id, head.height, head.hash.hex()

    def _result(self, checked: Checked, node_height: int, compared_with: str) -> StoreCheck:
        finding, head = checked.finding, checked.position.end
        return StoreCheck(
            *self._summary(head),
            good=finding is None,
            finding=None if finding is None else StoreFinding(finding.code.value, finding.line(self._where)),
            batches=checked.position.batches,
            objects=len(checked.inventory.own),
            foreign_objects=checked.inventory.foreign,
            behind=max(0, node_height - head.height),
            compared_with=compared_with,
        )

    def _check_renewable(self, store: StateStore, party: Party, progress: Progress) -> Inventory:
        """Check that the remote copy of the node's records is safe to overwrite, and return a list of what it
        holds.

        Raise StateError if the copy has newer records than the node, or data that this node did not write.
        """
        finding = self._finding_at_start(store, party)
        fault = "" if finding is None else finding.line(self._where)
        if finding is not None and (finding.fatal or finding.code is Code.SWAPPED):
            raise store_error(fault)
        inventory = take_inventory(store, self._sealer)
        if inventory.foreign:
            raise StateError(
                f"state store {self._where} also holds {inventory.foreign} objects that are not this node's; "
                "give this node its own `store_id`",
                code="state-store-shared",
            )
        progress(StoreExamined(self._where, fault))
        return inventory

    def _finding_at_start(self, store: StateStore, party: Party) -> Finding | None:
        """Compare the state store with the local record log, as at start-up. Return the problem, if any."""
        log, mark = party.store, self._marks.read()
        try:
            seen, _ = look(store, self._sealer, log.head)
        except StoreFault as fault:
            return fault.finding
        return judge(seen, log.head, log.hash_at, mark, party.need_roster().cluster_id)


@contextmanager
def _opened_if_stopped(datadir: DataDir) -> Iterator[Party | None]:
    """Open the node's data directory, or yield None if another process has locked it."""
    try:
        datadir.lock().release()
    except StateError:
        yield None
        return
    with opened(datadir, "node") as party:
        yield party


def _throttled(progress: Progress, total: int) -> Callable[[int], None]:
    """Return a callback that reports the number of records written, at most every few seconds."""
    last_s = time.monotonic()

    def report(written: int) -> None:
        nonlocal last_s
        if time.monotonic() - last_s > _PROGRESS_INTERVAL_S:
            last_s = time.monotonic()
            progress(RenewalProgress(written, total))

    return report
