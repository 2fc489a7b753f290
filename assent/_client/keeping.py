"""Makes a client's acts wait until its state store holds the records behind them. Without a store, nothing waits.

Some claims need a fresh answer, to a write that began after the question: "withdrawn", "revoked", "not paid", and a
process's first act. A deposed or restored writer could otherwise make them without writing anything. Nobody waits
under the client's lock, or a rescue would wait too. After a timeout the outcome is `pending`, since the record can
still take effect.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from assent._client.datadir.store_use import NotKept, must_keep, uses_store
from cluster.errors import StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.party import Party, opened
from cluster.protocol.keys.seed import Keys

if TYPE_CHECKING:
    from assent._client.stored_log.uploader import Uploader

__all__ = [
    "NotKept",
    "UploadAlarm",
    "finish_uploads",
    "is_kept",
    "keep",
    "keep_all",
    "keep_change",
    "kept_client",
    "may_drive",
    "must_keep",
    "unlock_store",
    "uses_store",
]


def may_drive(datadir: DataDir) -> bool:
    """Return False if this directory is not the writer, so that its wallet service drives nothing."""
    if not must_keep(datadir):
        return True
    from assent._client.stored_log.role import Role, read_role

    return read_role(datadir).role is Role.WRITER


def unlock_store(datadir: DataDir, keys: Keys) -> None:
    """Let this process write to the client's store. This contacts nothing."""
    if must_keep(datadir):
        _uploader(datadir).unlock(keys)


def keep(party: Party, *, fresh: bool = False) -> None:
    """Release the client's lock, and wait until the store holds all that `party` has seen. Raise NotKept otherwise.

    With `fresh`, the store must answer after this call began, which proves that nobody has taken over.
    """
    if must_keep(party.datadir):
        party.leave()
        assert party.left is not None
        uploader = _uploader(party.datadir)
        uploader.keep(party.left.height, fresh=fresh)
        if uploader.is_restarted:
            _check_not_set_aside(party)


def keep_change(party: Party, done: str, *, fresh: bool = False) -> None:
    """Act as `keep` after a change that is in force here already. The error begins with `done`, which says so."""
    try:
        keep(party, fresh=fresh)
    except NotKept as error:
        raise NotKept(f"{done}: {error}", code=error.code) from error.__cause__


@contextmanager
def kept_client(datadir: DataDir) -> Iterator[Party]:
    """Open a client for a `with` block, whose result leaves only after `keep`."""
    with opened(datadir, "client") as party:
        yield party
        keep(party)


def keep_all(datadir: DataDir, *, fresh: bool = False) -> None:
    """Wait like `keep` for every record that is committed now. The caller must not hold the client's lock."""
    if must_keep(datadir):
        _uploader(datadir).keep(None, fresh=fresh)


def is_kept(datadir: DataDir, height: int) -> bool:
    """Return True if the store holds the first `height` records. Otherwise start their upload, without waiting."""
    return not must_keep(datadir) or _uploader(datadir).is_kept(height)


def finish_uploads(datadir: DataDir) -> None:
    """Give the uploads that `is_kept` has started a moment before the process ends. A failure is no error."""
    if exists(datadir.store_role_file):
        _uploader(datadir).finish()


class UploadAlarm:
    """Calls `wake` from the uploader's thread, once for each time that it was set."""

    def __init__(self, datadir: DataDir, wake: Callable[[], object]) -> None:
        self._datadir = datadir
        self._wake = wake
        self._listeners: list[Callable[[], None]] = []

    def set(self) -> None:
        """Have `wake` called when the next upload ends. Do this before asking `is_kept`, so that none is missed."""
        self._listeners = _uploader(self._datadir).listeners
        if self._ring not in self._listeners:
            self._listeners.append(self._ring)

    def _ring(self) -> None:
        with suppress(ValueError):  # the uploader was replaced meanwhile
            self._listeners.remove(self._ring)
        self._wake()


def _check_not_set_aside(party: Party) -> None:
    """Another thread may have taken the store's log since `party` wrote to the old one."""
    try:
        party.enter()
    except StateError as error:
        raise NotKept(f"{error}; try again", code="log-replaced") from None
    party.leave()


def _uploader(datadir: DataDir) -> Uploader:
    from assent._client.stored_log.uploader import uploader_of

    return uploader_of(datadir)
