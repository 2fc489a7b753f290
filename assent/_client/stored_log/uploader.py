"""The thread that uploads a client's log for all other threads of its process, so that their records share writes."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from assent._client.keeping import NotKept
from assent._client.stamps import log_stamp
from assent._client.stored_log.faults import explained, not_kept
from assent._client.stored_log.remote import Remote
from assent._client.stored_log.uploading import Uploads
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.witness import Witness
from cluster.protocol.keys.seed import Keys

__all__ = ["KEEP_S", "Uploader", "forget_uploader", "uploader_of"]

KEEP_S = 10.0
"""How long an act waits for the store before it is reported as pending."""

_RETRY_S = 1.0
"""How long after a failure only a caller who waits starts another upload."""

_IDLE_S = 30.0


class Uploader:
    """Uploads on request. `trouble` is why the last upload failed, and `listeners` are called after each one."""

    def __init__(self, datadir: DataDir) -> None:
        self.datadir = datadir
        self.trouble: NotKept | None = None
        self.listeners: list[Callable[[], None]] = []
        self._keys: Keys | None = None
        self._uploads = Uploads(datadir)
        self._remote: Remote | None = None
        self._changed = threading.Condition()
        self._thread: threading.Thread | None = None
        self._height = -1
        """How many records the store has confirmed to this process. The mark file may be a restored one."""
        self._wanted = self._started = self._finished = self._succeeded = 0
        """The numbers of the last uploads that reached these stages."""
        self._retry_at = 0.0
        self._is_closed = False

    def unlock(self, keys: Keys) -> None:
        """Give the uploader the client's keys."""
        self._keys = keys

    @property
    def keys(self) -> Keys:
        """The client's keys. Raises NotKept if this process has none."""
        if self._keys is None:
            raise NotKept(
                "the state store needs the passphrase or a running wallet service", code="store-pending"
            )
        return self._keys

    def keep(self, height: int | None, *, fresh: bool = False) -> None:
        """Wait until the store holds the first `height` records, or all present ones. Raise NotKept otherwise."""
        self._uploads.check_writer()
        if height is None:
            height = Witness.head_in(log_stamp(self.datadir)).height
            fresh = fresh or not height  # the witness file cannot be read
        with self._changed:
            if not fresh and self._height >= height:
                return
            number = self._request()

            def is_done() -> bool:
                return self._height >= height and (not fresh or self._succeeded >= number)

            self._changed.wait_for(lambda: is_done() or self._finished >= number, KEEP_S)
            if not is_done():
                raise not_kept(self.trouble or TimeoutError(f"no answer in {KEEP_S:.0f} s; try again later"))

    def is_kept(self, height: int) -> bool:
        """Return True if the store holds the first `height` records. Otherwise start an upload, without waiting."""
        try:
            self._uploads.check_writer()
        except NotKept:
            return False
        with self._changed:
            if self._height < height and time.monotonic() >= self._retry_at:
                self._request()
            return self._height >= height

    def close(self) -> None:
        """End the thread after its present upload, without waiting for that."""
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()

    def _request(self) -> int:
        """Ask for an upload that starts after this call, and return its number."""
        self._wanted = self._started + 1
        if self._thread is None:
            self._thread = threading.Thread(target=self._run, name="state store", daemon=True)
            self._thread.start()
        self._changed.notify_all()
        return self._wanted

    def _run(self) -> None:
        while self._await_request():
            height, trouble = self._upload()
            with self._changed:
                self._finished = self._started
                self.trouble = trouble
                if trouble is None:
                    self._succeeded = self._started
                    self._retry_at = 0.0
                else:
                    self._retry_at = time.monotonic() + _RETRY_S
                self._height = height
                self._changed.notify_all()
            for listener in tuple(self.listeners):
                listener()

    def _await_request(self) -> bool:
        with self._changed:
            self._changed.wait_for(lambda: self._wanted > self._started or self._is_closed, _IDLE_S)
            if self._wanted > self._started and not self._is_closed:
                self._started += 1
                return True
            self._disconnect()
            self._thread = None
            return False

    def _upload(self) -> tuple[int, NotKept | None]:
        try:
            self._remote = self._remote or Remote.open(self.datadir, self.keys)
            with explained(self._remote.store.where):
                return self._uploads.upload(self._remote), None
        except Exception as error:
            self._disconnect()
            trouble = not_kept(error)
            # A store that is only silent still holds what it confirmed.
            return self._height if trouble.code == "store-pending" else -1, trouble

    def _disconnect(self) -> None:
        remote, self._remote = self._remote, None
        if remote is not None:
            with suppress(Exception):  # the connection has often failed already
                remote.close()


_UPLOADERS: dict[Path, Uploader] = {}
"""One for each data directory. What the store has confirmed since the start is a fact about the whole process."""


def uploader_of(datadir: DataDir) -> Uploader:
    """Return this process's uploader for a client."""
    return _UPLOADERS.get(datadir.path) or _UPLOADERS.setdefault(datadir.path, Uploader(datadir))


def forget_uploader(datadir: DataDir) -> None:
    """Forget the keys and all confirmations, as at a start. Nothing that was read from the log may be in use."""
    if (uploader := _UPLOADERS.pop(datadir.path, None)) is not None:
        uploader.close()
