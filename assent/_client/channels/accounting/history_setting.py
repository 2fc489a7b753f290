"""Sets `keep_channel_history` for the roles of one device."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import KEEP_ADVICE, keep_ms_of
from cluster.process.settings.config_edit import store_keep_history

__all__ = ["history_ms", "keep_history_for"]


def history_ms(text: str) -> int:
    """Parse a time as config.yaml does, so that `6m` is not taken for minutes. `forever` gives 0."""
    if (keep_ms := keep_ms_of(text)) is None:
        raise UsageError(f"--keep-history: invalid duration; {KEEP_ADVICE}", code="invalid-duration")
    return keep_ms


def keep_history_for(datadirs: Iterable[DataDir], keep_ms: int) -> str:
    """Store the setting in each directory's config.yaml, and return its line."""
    return [store_keep_history(datadir, keep_ms) for datadir in datadirs][-1]
