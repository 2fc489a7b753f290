"""Maintenance of the record log that a running process does while it is idle."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from cluster.errors import StateError
from cluster.io.storage.archive import Archive
from cluster.io.storage.store import Store
from cluster.process.driver import Driver
from cluster.protocol.machine.step import Now, Step

VERIFIED_AT_ONCE = 64
"""The number of old records verified between two polls of the connections, about a millisecond of work."""


class Snapshotting(Protocol):
    """A state machine that can store a snapshot, so that later start-ups skip the records of finished work."""

    def snapshot(self, now: Now, entropy: bytes) -> Step:
        """Return a step that stores a snapshot: a list of the earlier records that start-up still has to load."""


def index_or_snapshot(archive: Archive, machine: Snapshotting, driver: Driver) -> bool:
    """Do one piece of idle work: index some records, or store a start-up snapshot. Return False if none is due."""
    if archive.is_worth_marking and archive.mark_more():
        return True
    if not archive.is_due:
        return False
    driver.do(machine.snapshot)
    return True


def verify_rest(store: Store, on_fault: Callable[[str], object]) -> bool:
    """Verify the hashes of a batch of the old records that start-up skipped. Return False if none remain.

    If a record was altered, call `on_fault` once with the error message and stop verifying.
    """
    if store.rest.is_done:
        return False
    try:
        store.rest.verify_next(VERIFIED_AT_ONCE)
    except StateError as fault:
        store.rest.give_up()
        on_fault(str(fault))
    return True
