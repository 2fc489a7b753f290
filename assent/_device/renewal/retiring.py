"""The part of `assent run` that follows a node's change to a new seed phrase (see `renewal`)."""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import ClassVar

from assent._device.locating import RETIRED, SUCCESSOR
from assent._device.renewal.old_node import stop_retired
from assent._device.renewal.renewal import is_due, reconnection_steps, retirement, take_over
from assent.events import Event, Level, Progress
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir

__all__ = ["advance", "is_renewing", "watching"]

LOOK_S = 3.0


class RenewalNews(Event, frozen=True):
    """This device's change to a new seed phrase has reached its next stage."""

    level: ClassVar[Level] = Level.WARNING
    text: str

    def describe(self) -> str:
        """Return what has happened, and whether the old seed phrase is still needed."""
        return self.text


def is_renewing(datadir: DataDir) -> bool:
    """Return True if a device has the data directory of a node with a newer or an older seed phrase."""
    return any(datadir.beside(name).seed_file.exists() for name in (SUCCESSOR, RETIRED))


def advance(progress: Progress, datadir: DataDir, passphrase: bytes) -> bool:
    """Let a stopped device's successor take over if that is due, and return True if the old node must run too."""
    if is_due(datadir):
        take_over(datadir, passphrase)
        for step in reconnection_steps(datadir):
            progress(RenewalNews(step))
    state = retirement(datadir)
    if state is not None:
        progress(RenewalNews(state.describe()))
    return state is not None and not state.is_over


@contextmanager
def watching(progress: Progress, datadir: DataDir) -> Iterator[threading.Event]:
    """Yield an event that is set, with SIGALRM, when the successor must take over. Stop a needless old node."""
    due, stop, main = threading.Event(), threading.Event(), threading.get_ident()

    def watch() -> None:
        while is_renewing(datadir) and not stop.wait(LOOK_S):
            with suppress(ClusterError):  # a node may be starting, or rebuilding after a link
                if is_due(datadir):
                    due.set()
                    signal.pthread_kill(main, signal.SIGALRM)
                    return
                if (state := retirement(datadir)) and state.is_over:
                    if stop_retired(datadir):
                        progress(RenewalNews(state.describe()))
                    return

    thread = threading.Thread(target=watch, name="renewal", daemon=True)
    thread.start()
    try:
        yield due
    finally:
        stop.set()
        thread.join()
