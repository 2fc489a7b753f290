"""What a running machine does with its records while nothing else is to be done."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from cluster.errors import StateError
from cluster.machine.step import Now, Step
from cluster.process.driver import Driver
from cluster.storage.archive import Archive
from cluster.storage.store import Store

VERIFIED_AT_ONCE = 64
"""How many old records are verified between two looks at the connections: about a millisecond's work."""


class PutsAway(Protocol):
    """A machine that can do without what has ended."""

    def snapshot(self, now: Now, entropy: bytes) -> Step:
        """Put it away."""


def put_away(archive: Archive, machine: PutsAway, driver: Driver) -> bool:
    """Note where records stand and, when one is due, take a snapshot; whether there was anything to do."""
    if archive.mark_more():
        return True
    if not archive.is_due:
        return False
    driver.do(machine.snapshot)
    return True


def verify_rest(store: Store, found: Callable[[str], object]) -> bool:
    """Verify some of the records that the start passed over; `found` is told once where they were altered."""
    if store.rest.is_done:
        return False
    try:
        store.rest.go_on(VERIFIED_AT_ONCE)
    except StateError as fault:
        store.rest.give_up()
        found(str(fault))
    return True
