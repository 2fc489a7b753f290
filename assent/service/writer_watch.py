"""Lets a standby see whether the store answers, and whether the writer still writes to it every few seconds."""

from __future__ import annotations

import time
from contextlib import closing
from threading import Thread

from assent._client.retrying import ServiceTrouble
from assent._client.stored_log.faults import explained
from assent._client.stored_log.remote import Remote
from assent._device.monitoring.service_status import StoreContact
from assent.events import Progress
from cluster.io.storage.datadir import DataDir
from cluster.protocol.keys.seed import Keys

__all__ = ["WriterWatch"]

_LOOK_EVERY_S = 15.0
_SILENT_S = 60.0


class WriterWatch:
    """Only reads the store. `contact` is the result of the last look."""

    def __init__(self, progress: Progress, datadir: DataDir, keys: Keys) -> None:
        self._progress, self._datadir, self._keys = progress, datadir, keys
        self._version: int | None = None
        self._since_s = 0.0
        self.contact = StoreContact()

    def start(self) -> None:
        """Start the thread, which runs until the process ends."""
        Thread(target=self._run, name="writer watch", daemon=True).start()

    def step(self, now_s: float) -> None:
        """Read the version of the store's head, over a new connection, so that the login is tested too."""
        try:
            with closing(Remote.open(self._datadir, self._keys)) as remote, explained(remote.store.where):
                version = remote.head_version()
        except Exception as error:
            trouble = ServiceTrouble.of("state store", error)
            if trouble.code != self.contact.code:
                self._progress(trouble)
            self._version = None  # the writer cannot be blamed for this time
            self.contact = StoreContact(code=trouble.code, trouble=trouble.reason)
            return
        is_silent = self.contact.is_writer_silent
        if version != self._version:
            is_silent = None if self._version is None else False
            self._version, self._since_s = version, now_s
        elif now_s - self._since_s >= _SILENT_S:
            is_silent = True
        self.contact = StoreContact(is_writer_silent=is_silent)

    def _run(self) -> None:
        while True:
            self.step(time.monotonic())
            time.sleep(_LOOK_EVERY_S)
