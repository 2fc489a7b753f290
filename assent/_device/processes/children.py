"""The child processes of `assent run`, and when each is started again."""

from __future__ import annotations

import math
import select
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress

from assent._client.members.news import members_if_known
from assent._device.newcomers.pending import enter_if_admitted, is_equipped
from assent._device.notifications.deaths import Death
from assent._device.notifications.presence import is_notifier_running, notify_file
from assent._device.notifications.settings import NotifyingDevice, destinations_of
from assent._device.processes.processes import ServiceEnded, is_ready, supervisor_socket
from assent.events import Progress
from cluster.errors import AuthenticationError, ClusterError, StateError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import MAX_CLIENTS, process_at
from cluster.process.unix_sockets import clear_stale, listen
from cluster.protocol.machine.pacing import Backoff

__all__ = ["STOP_SIGNALS", "Child", "NotifierChild", "PartyChild", "ServiceChild", "Spawn"]

Spawn = Callable[[], subprocess.Popen[bytes]]

STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)

_LONGEST_RESTART_S = 300
_LOOK_AGAIN_S = 5
_READY_LOOK_S = 1

_LOCKED_TRIES = 5
"""How often a restart may find the data directory locked, since any command can have a stopped party's lock."""


class Child:
    """A process that is started again, after a growing delay, whenever it ends. `attend` does what is due."""

    def __init__(self, progress: Progress, role: str, spawn: Spawn) -> None:
        self._progress, self.role, self._spawn = progress, role, spawn
        self.process: subprocess.Popen[bytes] | None = None
        self.exit_code: int | None = None
        """The code with which it has ended for good."""
        self._started_at_s = self._due_at_s = 0.0
        self._backoff = Backoff(1_000, 1_000 * _LONGEST_RESTART_S)

    @property
    def due_at_s(self) -> float:
        """The monotonic time at which `attend` has work, unless the process ends earlier."""
        return self._due_at_s if self.process is None and self.exit_code is None else math.inf

    def attend(self) -> None:
        """Notice that the process has ended, and start it if that is due."""
        if self.process is not None and (code := self.process.poll()) is not None:
            if self.process.stdout is not None:
                self.process.stdout.close()
            self.process = None
            self._ended(code)
        if time.monotonic() >= self.due_at_s:
            self._start()

    def is_ready(self) -> bool:
        """Wait until the process is ready and return True, or return False if it did not start."""
        return self.process is not None and is_ready(self.process)

    def close(self) -> None:
        """Release what is held for a restart."""

    def _start(self) -> None:
        if not self._may_start():
            self._due_at_s = time.monotonic() + _LOOK_AGAIN_S
            return
        self._started_at_s = time.monotonic()
        try:
            self.process = self._spawn()
        except OSError as error:
            self._start_later(f"could not be started ({error.strerror})")

    def _may_start(self) -> bool:
        return True

    def _ended(self, code: int) -> None:
        self._start_later(_how(code))

    def _start_later(self, failure: str) -> None:
        if time.monotonic() - self._started_at_s > _LONGEST_RESTART_S:
            self._backoff.reset()
        self._due_at_s = time.monotonic() + self._backoff.next_pause_ms() / 1_000
        if failure:
            self._report(failure)

    def _report(self, failure: str) -> None:
        self._progress(Death(self.role, time.time_ns() // 1_000_000, failure, self.exit_code is None))


class PartyChild(Child):
    """A node, a coordinator or a lone wallet service. It is started again only if a signal has killed it.

    It ends for good when it exits, because it does so only when it is asked to, or when a restart would not help.
    """

    def __init__(self, progress: Progress, role: str, spawn: Spawn, party: DataDir) -> None:
        super().__init__(progress, role, spawn)
        self._party = party
        self._has_been_ready, self._tries_left = False, 0
        self._failure = ""
        self._marker: socket.socket | None = None

    @property
    def due_at_s(self) -> float:
        """Like `Child.due_at_s`, and soon while a restarted process is not ready."""
        is_starting = self.process is not None and self._tries_left
        return time.monotonic() + _READY_LOOK_S if is_starting else super().due_at_s

    def attend(self) -> None:
        """Like `Child.attend`, and notice that a restart is over."""
        super().attend()
        if self._tries_left and self.process and process_at(self._party.control_socket) == self.process.pid:
            self._tries_left = 0

    def is_ready(self) -> bool:
        """Like `Child.is_ready`. One that dies before this is not restarted, since whoever waits must hear of it."""
        self._has_been_ready = super().is_ready()
        if self._has_been_ready:
            self._mark()
        return self._has_been_ready

    def report_failure(self) -> None:
        """Say that the device stops because of this process, if it has failed."""
        if self._failure:
            self._report(self._failure)

    def close(self) -> None:
        """Remove the socket by which `assent stop` finds the supervisor."""
        if self._marker is not None:
            self._marker.close()
            self._marker = None
            with suppress(OSError):  # a disk that has turned read-only must not hide why the process ended
                supervisor_socket(self._party).unlink()

    def _ended(self, code: int) -> None:
        if self._has_been_ready and _is_kill(code):
            self._tries_left = _LOCKED_TRIES
            self._mark()
            self._start_later(_how(code))
        elif self._tries_left > 1 and code == StateError.exit_code:
            self._tries_left -= 1
            self._start_later("")
        else:
            # The passphrase may have changed since the start. A service manager has the new one, but gives up at 7.
            is_stale = self.role == "node" and self._tries_left and code == AuthenticationError.exit_code
            self.exit_code = 1 if is_stale else code
            self._failure = _how(code) if self._has_been_ready or _is_kill(code) else ""

    def _mark(self) -> None:
        """Listen for `assent stop`. If an earlier supervisor still does, or the disk is full, a kill tries again."""
        if self._marker is None:
            with suppress(ClusterError):
                clear_stale(supervisor_socket(self._party))
                self._marker = listen(supervisor_socket(self._party), MAX_CLIENTS)


class ServiceChild(Child):
    """The wallet service beside a node. It waits while another runs, or while the client is no member yet."""

    def __init__(self, progress: Progress, spawn: Spawn, client: DataDir) -> None:
        super().__init__(progress, "client", spawn)
        self._client = client

    def is_ready(self) -> bool:
        """Like `Child.is_ready`, but give up at a stop signal, since a slow store can delay the start for long."""
        output = self.process and self.process.stdout
        while output and not select.select([output], [], [], _READY_LOOK_S)[0]:
            if signal.sigpending().intersection(STOP_SIGNALS):
                return False
        return super().is_ready()

    def _may_start(self) -> bool:
        try:
            is_running = process_at(self._client.control_socket)
            return not is_running and is_equipped(self._client) and enter_if_admitted(self._client)
        except ClusterError:
            return False  # a command may have the data directory

    def _ended(self, code: int) -> None:
        shown = members_if_known(self._client) if code == AuthenticationError.exit_code else None
        if shown is not None and shown.removed:
            self.exit_code = code
            self._progress(ServiceEnded("this device's client has been removed from the cluster"))
        else:
            super()._ended(code)


class NotifierChild(Child):
    """The notifier. It waits until the device has a destination, and while another runs."""

    def __init__(self, progress: Progress, spawn: Spawn, datadir: DataDir) -> None:
        super().__init__(progress, "notifier", spawn)
        self._datadir = datadir

    def _may_start(self) -> bool:
        try:
            device = NotifyingDevice.of(self._datadir)
            found = destinations_of(device)
            has_work = found.usable or (found.faults and exists(notify_file(device.home)))  # it logs a fault
            return bool(has_work) and not is_notifier_running(device.home)
        except ClusterError:
            return False  # config.yaml is being edited


def _is_kill(code: int) -> bool:
    """Return True for death by a signal, other than one that asks a process to stop before it can handle that."""
    return code < 0 and -code not in {signal.SIGTERM, signal.SIGINT}


def _how(code: int) -> str:
    """Return how a process has failed, or "" if it was stopped."""
    if code == -signal.SIGKILL:
        return "was killed by SIGKILL, perhaps for lack of memory"
    if _is_kill(code):
        return f"was killed by signal {-code} ({signal.strsignal(-code)})"
    return f"exited with code {code}" if code > 0 and code != 128 + signal.SIGINT else ""
