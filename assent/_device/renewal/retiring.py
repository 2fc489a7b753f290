"""The part of `assent run` that follows a node's or a client's change to a new seed (see `renewal`, `client_key`)."""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import ClassVar

from assent._device.directory.locating import RETIRED, SUCCESSOR
from assent._device.renewal.client_plan import KeyPlan, planning_client
from assent._device.renewal.old_node import stop_retired
from assent._device.renewal.renewal import is_due, reconnection_steps, retirement, take_over
from assent.events import Event, Level, Progress
from cluster.errors import ClusterError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir

__all__ = ["advance", "is_client_due", "is_renewing", "new_key_news", "watching"]

LOOK_S = 3.0


class RenewalNews(Event, frozen=True):
    """This device's change to a new seed phrase has reached its next stage."""

    level: ClassVar[Level] = Level.WARNING
    text: str

    def describe(self) -> str:
        """Return what has happened, and whether the old seed phrase is still needed."""
        return self.text


def is_renewing(datadir: DataDir) -> bool:
    """Return True if a device has a newer or an older seed of its node, or a newer one of its client."""
    has_node = any(exists(datadir.beside(name).seed_file) for name in (SUCCESSOR, RETIRED))
    return has_node or planning_client(datadir) is not None


def is_client_due(datadir: DataDir) -> bool:
    """Return True if the device must stop, so that its client can take its next key."""
    if (client := planning_client(datadir)) is None:
        return False
    from assent._device.renewal.client_key import is_key_due

    return is_key_due(client)


def new_key_news(client: DataDir, plan: KeyPlan) -> RenewalNews:
    """Return what the owner does after a client has taken its new key."""
    steps = ["the client has its new key"]
    if plan.stolen_ms is not None:
        steps.append(
            "create its tokens and webhooks anew, and see `assent store unsettled` before `assent service resume`"
        )
    if exists(client.store_role_file):
        steps.append("prepare each standby anew, and change the store's password if a former one has it")
    return RenewalNews("; ".join(steps))


def advance(progress: Progress, datadir: DataDir, passphrase: bytes) -> bool:
    """Let a stopped device's successor take over if that is due, and return True if the old node must run too."""
    if is_due(datadir):
        take_over(datadir, passphrase)
        for step in reconnection_steps(datadir):
            progress(RenewalNews(step))
    if (client := planning_client(datadir)) is not None:
        _advance_client(progress, client, passphrase)
    state = retirement(datadir)
    if state is not None:
        progress(RenewalNews(state.describe()))
    return state is not None and not state.is_over


def _advance_client(progress: Progress, client: DataDir, passphrase: bytes) -> None:
    """Neither the client nor its store may keep the node from running."""
    from assent._device.renewal.client_key import change_client_key

    try:
        if (plan := change_client_key(client, passphrase, progress)) is not None:
            progress(new_key_news(client, plan))
    except ClusterError as error:
        progress(RenewalNews(f"the client has not taken its new key: {error}; then restart this device"))


@contextmanager
def watching(progress: Progress, datadir: DataDir) -> Iterator[threading.Event]:
    """Yield an event that is set, with SIGALRM, when the successor must take over. Stop a needless old node."""
    due, stop, main = threading.Event(), threading.Event(), threading.get_ident()

    def watch() -> None:
        while is_renewing(datadir) and not stop.wait(LOOK_S):
            with suppress(ClusterError):  # a node may be starting, or rebuilding after a link
                if is_due(datadir) or is_client_due(datadir):
                    due.set()
                    signal.pthread_kill(main, signal.SIGALRM)
                    return
                if (state := retirement(datadir)) and state.is_over:
                    if stop_retired(datadir):
                        progress(RenewalNews(state.describe()))
                    if planning_client(datadir) is None:
                        return

    thread = threading.Thread(target=watch, name="renewal", daemon=True)
    thread.start()
    try:
        yield due
    finally:
        stop.set()
        thread.join()
