"""Uploads the writer's new records, whoever made them, and asks the store every few seconds who the writer is."""

from __future__ import annotations

import threading
import time
from contextlib import closing

from assent._client.datadir.file_watch import FileWatch, wake_log_watches
from assent._client.keeping import keep_all
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.stored_log.former import close_former
from assent._device.monitoring.service_status import StoreContact
from assent.events import Event, Progress
from cluster.io.storage.datadir import DataDir
from cluster.protocol.keys.seed import Keys

__all__ = ["StoreKeeper", "tell_former_stores"]

_POLL_S = 5.0
_TELL_FORMER_S = 60.0
_PAUSE_S, _RETRY_S = 0.25, 1.0

_FIRST_ANSWER_S = 1.0
"""How long the start waits for the store, so that an old copy normally becomes a standby before it acts at all."""


class StoreAnswers(Event, frozen=True):
    """The store has confirmed a write for the first time, or again after a failure."""

    def describe(self) -> str:
        """Return what that proves."""
        return "the state store confirms that this is the writer"


class StoreKeeper:
    """Never replaces the log, which other threads use. A deposed writer's service starts again to do that."""

    def __init__(self, progress: Progress, datadir: DataDir) -> None:
        self._progress = progress
        self._datadir = datadir
        self._poll_at_s = 0.0
        self._has_tried = threading.Event()
        self.contact = StoreContact()

    def start(self) -> None:
        """Start the thread, which runs until the process ends."""
        threading.Thread(target=self._run, name="store keeper", daemon=True).start()
        self._has_tried.wait(_FIRST_ANSWER_S)

    def step(self) -> None:
        """Upload what is new. If a poll is due, write even if nothing is, which also finds a read-only store."""
        is_poll = time.monotonic() >= self._poll_at_s
        try:
            keep_all(self._datadir, fresh=is_poll)
        except Exception as error:
            trouble = ServiceTrouble.of("state store", error)
            if trouble.code != self.contact.code:
                self._progress(trouble)
            self.contact = StoreContact(False, trouble.code, trouble.reason)
            self._poll_at_s = 0.0
            return
        if is_poll:
            self._poll_at_s = time.monotonic() + _POLL_S
        if not self.contact.is_confirmed:
            self.contact = StoreContact(is_confirmed=True)
            self._progress(StoreAnswers())
            wake_log_watches(self._datadir)

    def _run(self) -> None:
        with closing(FileWatch.of_log(self._datadir)) as watch:
            while True:
                self.step()
                self._has_tried.set()
                watch.wait(_PAUSE_S if self.contact.is_confirmed else _RETRY_S, self._poll_at_s)


def tell_former_stores(progress: Progress, datadir: DataDir, keys: Keys) -> None:
    """Keep trying until every store that the client has left knows that."""
    retry = Retry(_TELL_FORMER_S)
    while untold := close_former(datadir, keys, progress):
        text = (
            "it does not know yet that this client has left, so a standby could take over its old log; "
            "if it is gone for good, run `assent store forget`"
        )
        retry.report(progress, ServiceTrouble(f"state store {untold[0]}", "store-pending", text))
        retry.postpone()
        retry.wait()
