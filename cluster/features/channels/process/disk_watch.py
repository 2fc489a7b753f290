"""Measures the free space beneath a member's records."""

from __future__ import annotations

import os
import shutil
from contextlib import suppress
from pathlib import Path

from cluster.features.channels.signer.disk import RESERVE_MIB, Disk

RESERVE_VARIABLE = "ASSENT_DISK_RESERVE_MIB"

MEASURE_EVERY_S = 1.0


class DiskWatch:
    """It has no timer, and measures only when the node's loop runs anyway."""

    def __init__(self, directory: Path, network: str) -> None:
        self._directory, self._reserve_mib = directory, _reserve_mib(network)
        self._disk, self._due_s = Disk(), 0.0

    def look(self, now_s: float) -> Disk:
        """Return the latest measurement. A file system that states no size counts as having room."""
        if now_s >= self._due_s:
            self._due_s = now_s + MEASURE_EVERY_S
            with suppress(OSError):
                if (usage := shutil.disk_usage(self._directory)).total:
                    self._disk = Disk(usage.free >> 20, self._reserve_mib)
        return self._disk


def _reserve_mib(network: str) -> int:
    """Return the owner's figure, or else the default. A typing error must not stop a member that guards channels."""
    text = os.environ.get(RESERVE_VARIABLE, "")
    if text.isdecimal() and len(text) < 13:
        return int(text)
    return 0 if network == "regtest" else RESERVE_MIB  # the demo may run in a small temporary directory
