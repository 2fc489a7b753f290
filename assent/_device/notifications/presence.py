"""The notifier's files in a data directory, and the lock that the one notifier of a device holds."""

from __future__ import annotations

import shutil
from pathlib import Path

from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir, DataDirLock

__all__ = ["copy_notifier_files", "is_notifier_running", "notifier_lock", "notify_file", "state_file"]


def notify_file(home: DataDir) -> Path:
    """Return the path of notify.yaml, which need not exist."""
    return home.path / "notify.yaml"


def state_file(home: DataDir) -> Path:
    """Return the path of the notifier's state, which need not exist."""
    return home.path / "notified.json"


def copy_notifier_files(home: DataDir, successor: DataDir) -> None:
    """Give the destinations and their progress to the directory that is about to replace `home`."""
    for file in (notify_file, state_file):
        if exists(file(home)):
            shutil.copy2(file(home), file(successor))


def notifier_lock(home: DataDir, patience_s: float) -> DataDirLock:
    """Take the lock. Raise StateError if a notifier has it."""
    return home.lock(patience_s, file=home.path / "notifier.lock")


def is_notifier_running(home: DataDir) -> bool:
    """Return True if the lock cannot be taken."""
    try:
        notifier_lock(home, 0).release()
    except StateError:
        return True
    return False
