"""Compares a client's log with its state store before a process uses it.

If the store has records that the local log lacks, this directory takes that log and becomes a standby. It stays the
writer only if the store's last `writer` record is its own, for this machine and path, since it was then restored in
place. A copy that lacks no record cannot be told from a moved directory, so whichever writes first goes on.
"""

from __future__ import annotations

from assent._client.datadir.store_use import NotKept, uses_store
from assent.events import Progress, ignore
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir

__all__ = ["begin", "prepare"]


def begin(datadir: DataDir, progress: Progress = ignore) -> None:
    """Compare the log with the store, and take the store's log if it wins. Call this before the log is opened.

    Raises:
        StateError: this data directory is a standby.
        NotKept: the store does not answer, or lacks what it confirmed.
    """
    if uses_store(datadir):
        from assent._client.stored_log.uploader import uploader_of
        from assent._client.takeover.taking import begin_as_writer

        begin_as_writer(uploader_of(datadir), progress)


def prepare(datadir: DataDir, progress: Progress = ignore) -> None:
    """Call `begin` before something new is recorded. A silent store is no error, since the act itself will wait."""
    try:
        begin(datadir, progress)
    except NotKept as error:
        if isinstance(error.__cause__, ClusterError):  # the passphrase is wrong or unreadable
            raise error.__cause__ from None
        if error.code != "store-pending":
            error.facts = {"outcome": None}
            raise
