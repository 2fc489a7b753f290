"""Measures the free space beneath a member's records."""

from __future__ import annotations

import os
import shutil
from contextlib import suppress

from cluster.features.channels.signer.disk import RESERVE_MIB, Disk
from cluster.io.storage.store import Store

RESERVE_VARIABLE = "ASSENT_DISK_RESERVE_MIB"

MEASURE_EVERY_S = 1.0


class DiskWatch:
    """It has no timer, and measures only when the node's loop runs anyway."""

    def __init__(self, store: Store, network: str) -> None:
        self._store, self._reserve_mib = store, _reserve_mib(network)
        self._disk, self._due_s = Disk(), 0.0

    def look(self, now_s: float) -> Disk:
        """Return the latest measurement. A file system that states no size counts as having space."""
        if now_s >= self._due_s:
            self._due_s = now_s + MEASURE_EVERY_S
            with suppress(OSError):
                if (usage := shutil.disk_usage(self._store.path)).total:
                    self._disk = Disk(self._usable_mib(usage.free >> 20), self._reserve_mib)
        return self._disk

    def _usable_mib(self, free_mib: int) -> int:
        # The index, the write-ahead log and the anchor cannot use the space inside the database.
        others_have_room = 2 * free_mib >= self._reserve_mib
        return free_mib + (self._store.reusable_bytes() >> 20 if others_have_room else 0)


def _reserve_mib(network: str) -> int:
    """Return the owner's figure, or else the default. A typing error must not stop a member that guards channels."""
    text = os.environ.get(RESERVE_VARIABLE, "")
    if text.isdecimal() and len(text) < 13:
        return int(text)
    return 0 if network == "regtest" else RESERVE_MIB  # the demo may run in a small temporary directory
