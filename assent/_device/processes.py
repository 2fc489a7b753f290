"""Start and stop the processes of one device: its node and, if it has them, its coordinator and wallet service."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, ClassVar

from msgspec import Struct

from assent._client.member_news import members_if_known
from assent._device.locating import RETIRED
from assent._device.pending import enter_if_admitted, is_equipped
from assent._device.program import started
from assent._device.retiring import advance, is_renewing, stop_retired, watching
from assent._device.run_log import errors_in, first_error, lines_after
from assent._device.service_settings import settings_fault
from assent.events import Event, Level, Progress
from cluster.errors import (
    AuthenticationError,
    ClusterError,
    ConfigError,
    StateError,
    UsageError,
    WrongPassphrase,
)
from cluster.process.config import read_config
from cluster.process.control_socket import process_at
from cluster.process.party import unseal_seed
from cluster.storage.datadir import DataDir

__all__ = [
    "DeviceExit",
    "ServiceState",
    "detached",
    "in_background",
    "is_ready",
    "is_service_running",
    "log_file",
    "parties_of",
    "run_device",
    "stop_device",
]

STOP_S = 20.0
"""Seconds that a process has to exit after SIGTERM."""

_STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)
_WAKE_SIGNALS = (signal.SIGCHLD, signal.SIGALRM)

_LONGEST_RESTART_S = 300
_TAKE_OVER_S = 5
_START_TRIES = 20
_RETIRED_TRIES = 3
"""Few, because each can wait 5 s for a locked data directory while the stop signals are blocked."""
_RETRY_S = 0.5

_ONCE_CORRECTED = "the service starts by itself once the file is corrected"

_READY = b'"ready": true'


class DeviceExit(Struct, frozen=True):
    """Why a device's processes ended. `interrupted` means Ctrl-C, and `exit_code` is 0 unless a process failed."""

    interrupted: bool
    exit_code: int


class ServiceState(Event, frozen=True):
    """Whether the wallet service of this device's client is running."""

    is_running: bool
    is_viewer: bool = False

    def describe(self) -> str:
        """Return the state, and what it means for payments."""
        if self.is_viewer:
            state = "running" if self.is_running else "off; the HTTP API and webhooks need `assent run`"
            return f"wallet service: {state}"
        if self.is_running:
            return "wallet service: running, so open payments finish by themselves"
        return (
            "wallet service: not running, so payments advance only while a command runs (assent service run)"
        )


class ServiceEnded(Event, frozen=True):
    """The wallet service has exited, or could not start, while the device's other processes go on."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return a warning that says what still works."""
        return (
            f"the wallet service is not running, so open payments wait; the node still signs: {self.reason}"
        )


def run_device(
    progress: Progress,
    datadir: DataDir,
    read_passphrase: Callable[[], bytes],
    on_ready: Callable[[list[str]], None],
) -> DeviceExit:
    """Run this device's node, coordinator and wallet service, as far as it has them, as child processes.

    All are stopped when SIGTERM or SIGINT arrives, or when any child exits, except that a wallet service beside a node
    is restarted instead. `on_ready` is called with the roles of the running children once they are ready.

    Call this in the main thread. It leaves SIGTERM, SIGINT, SIGCHLD and SIGALRM blocked.
    """
    if not is_renewing(datadir):
        return _run(progress, datadir, read_passphrase, on_ready) or DeviceExit(False, 0)
    passphrase = read_passphrase()  # kept, to start the node with the new seed phrase
    ended = _run(progress, datadir, lambda: passphrase, on_ready)
    while ended is None:
        ended = _run_changed_over(progress, datadir, passphrase)
    return ended


def _run_changed_over(progress: Progress, datadir: DataDir, passphrase: bytes) -> DeviceExit | None:
    """Run the device again. Nobody attends this start, and any command may have a stopped party's lock just then."""
    for tries_left in reversed(range(_START_TRIES)):
        signal.alarm(0)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, (*_STOP_SIGNALS, *_WAKE_SIGNALS))
        ready: list[str] = []
        try:
            ended = _run(progress, datadir, lambda: passphrase, ready.extend)
        except StateError as error:
            if error.code != "datadir-in-use" or not tries_left:
                raise
        else:
            if ready or ended is None or not ended.exit_code:
                break
        time.sleep(_RETRY_S)
    return ended


def _run(
    progress: Progress,
    datadir: DataDir,
    read_passphrase: Callable[[], bytes],
    on_ready: Callable[[list[str]], None],
) -> DeviceExit | None:
    """Run the device's processes. Return None if they were stopped for a node's successor to take over."""
    needs_retired = is_renewing(datadir) and advance(progress, datadir, read_passphrase())
    parties = parties_of(datadir)
    client = parties.pop("client", None) if len(parties) > 1 else None
    children, service = _start(progress, parties, client, read_passphrase())
    retired: list[subprocess.Popen[bytes]] = []
    for number in _WAKE_SIGNALS:
        signal.signal(number, lambda number, frame: None)  # an ignored signal would not wake `sigwait`
    signal.pthread_sigmask(signal.SIG_BLOCK, (*_STOP_SIGNALS, *_WAKE_SIGNALS))
    try:
        service.start()
        if all(map(is_ready, children)):
            on_ready([*parties, *(["client"] if service.is_ready() else [])])
        retired += _start_retired(datadir, read_passphrase()) if needs_retired else []
        with watching(progress, datadir) as due:
            signal_number = _wait(children, service, due.is_set)
    finally:
        exit_codes = _terminate([*children, *retired, *filter(None, [service.process])])[: len(children)]
    if signal_number == signal.SIGALRM:
        return None
    if signal_number != signal.SIGCHLD:
        return DeviceExit(interrupted=signal_number == signal.SIGINT, exit_code=0)
    # `assent stop` signals the children directly, and then they all exit with 0.
    failure = next((code if code > 0 else 1 for code in exit_codes if code), 0)
    return DeviceExit(interrupted=False, exit_code=failure)


def stop_device(datadir: DataDir) -> list[str]:
    """Send SIGTERM to the device's running processes, wait until they have exited, and return their roles.

    Raises:
        UsageError: none of them is running.
        StateError: one is still running after `STOP_S` seconds.
    """
    parties = {"oracle": datadir} if datadir.oracle_settings_file.exists() else parties_of(datadir)
    pids = {role: pid for role, party in parties.items() if (pid := process_at(party.control_socket))}
    if not pids:
        raise UsageError("none of this device's processes is running", code="not-running")
    for pid in pids.values():
        with suppress(ProcessLookupError):  # when one exits, `assent run` stops the others
            os.kill(pid, signal.SIGTERM)
    deadline = time.monotonic() + STOP_S
    while any(process_at(party.control_socket) for party in parties.values()):
        if time.monotonic() > deadline:
            raise StateError(
                f"not all of the processes {', '.join(map(str, pids.values()))} stopped within {STOP_S:g} s; "
                "run `assent stop` again, or kill them",
                code="stop-failed",
            )
        time.sleep(0.05)
    stop_retired(datadir)
    return list(pids)


def is_service_running(datadir: DataDir) -> bool | None:
    """Return True if the wallet service of this client or device is running, or None if there is no client."""
    client = datadir if read_config(datadir).is_client_or_viewer else datadir.beside("client")
    return bool(process_at(client.control_socket)) if client.config_file.exists() else None


def parties_of(datadir: DataDir) -> dict[str, DataDir]:
    """Return the data directory of each of the device's processes by role. That of the wallet service is `client`."""
    role = read_config(datadir).role
    if role == "person":
        raise ConfigError(
            f"{datadir.path}: this is an approver's data directory, and an approver runs no process",
            code="wrong-role",
        )
    if role != "node":
        coordinator = datadir.beside("coordinator")  # a newcomer that replaced both has one beside its client
        role = "client" if role == "viewer" else role
        return {**({"coordinator": coordinator} if coordinator.config_file.exists() else {}), role: datadir}
    parties = {
        "coordinator": datadir.beside("coordinator"),
        "node": datadir,
        "client": datadir.beside("client"),
    }
    return {role: party for role, party in parties.items() if party.config_file.exists()}


class _Service:
    """The wallet service beside a node. When it exits, it is started again after a growing delay."""

    def __init__(self, progress: Progress, client: DataDir | None, passphrase: bytes) -> None:
        self._progress, self._client = progress, client
        self.process: subprocess.Popen[bytes] | None = None
        self._started_at = self._delay_s = 0.0
        self._fault = ""
        try:
            self._seed = b"" if client is None else _secret("client", client, passphrase)[1]
        except ClusterError as error:
            self._client = None
            progress(ServiceEnded(str(error)))

    def start(self) -> None:
        """Start the process. If one is running already, or service.yaml is invalid, look again later."""
        if self._client is None or self.process is not None:
            return
        if process_at(self._client.control_socket) or not self._may_start(self._client):
            signal.alarm(_TAKE_OVER_S)
            return
        self._started_at = time.monotonic()
        try:
            self.process = _spawn("client", self._client, "--seed-fd", self._seed)
        except OSError as error:
            self._start_later(f"it could not be started ({error.strerror})")

    def _may_start(self, client: DataDir) -> bool:
        try:
            return is_equipped(client) and enter_if_admitted(client) and self._has_valid_settings(client)
        except ClusterError:
            return False  # a command may have the data directory

    def _has_valid_settings(self, client: DataDir) -> bool:
        earlier, self._fault = self._fault, settings_fault(client)
        if self._fault and self._fault != earlier:
            self._progress(ServiceEnded(f"{self._fault}; {_ONCE_CORRECTED}"))
        return not self._fault

    def is_ready(self) -> bool:
        """Wait until the process is ready and return True, or return False if it did not start."""
        return self.process is not None and is_ready(self.process)

    def notice_exit(self) -> None:
        """If the process has exited, arrange for SIGALRM to arrive when it should be started again."""
        if self.process is not None and (code := self.process.poll()) is not None:
            self.process.communicate()
            self.process = None
            if code == AuthenticationError.exit_code and self._is_removed():
                self._client = None
                self._progress(ServiceEnded("this device's client has been removed from the cluster"))
                return
            self._start_later(f"it exited with code {code}" if code else "")

    def _is_removed(self) -> bool:
        shown = None if self._client is None else members_if_known(self._client)
        return shown is not None and shown.removed

    def _start_later(self, failure: str) -> None:
        has_lasted = time.monotonic() - self._started_at > _LONGEST_RESTART_S
        self._delay_s = 1 if has_lasted else min(max(1, 2 * self._delay_s), _LONGEST_RESTART_S)
        signal.alarm(int(self._delay_s))
        if failure:
            self._progress(ServiceEnded(f"{failure}, and is started again in {self._delay_s:g} s"))


def _start(
    progress: Progress, parties: Mapping[str, DataDir], client: DataDir | None, passphrase: bytes
) -> tuple[list[subprocess.Popen[bytes]], _Service]:
    """Start one process for each party. All secrets are decrypted first, so a wrong passphrase starts nothing."""
    secrets = {role: _secret(role, party, passphrase) for role, party in parties.items()}
    service = _Service(progress, client, passphrase)
    return [_spawn(role, party, *secrets[role]) for role, party in parties.items()], service


def _start_retired(datadir: DataDir, passphrase: bytes) -> list[subprocess.Popen[bytes]]:
    """Start the node of the old seed phrase and wait for it, since `watching` could take the lock that it needs."""
    for _ in range(_RETIRED_TRIES):
        process = _spawn("node", datadir.beside(RETIRED), "--passphrase-fd", passphrase)
        if is_ready(process):
            return [process]
        if process.wait() != StateError.exit_code:
            break
    return []


def _spawn(role: str, party: DataDir, option: str, secret: bytes) -> subprocess.Popen[bytes]:
    command = ["serve-wallets"] if role == "client" else [role, "run"]
    where = ["--datadir", str(party.root), "--network", party.network]
    return started([*command, *where, "--json"], secret, option=option)


def _secret(role: str, party: DataDir, passphrase: bytes) -> tuple[str, bytes]:
    """Return the command-line option and the secret with which to start the process for `role`.

    Only the node gets the passphrase. The coordinator and the wallet service get just their own seeds, because
    they are exposed to the network and the passphrase would also decrypt the node's seed.
    """
    if role == "node":
        return "--passphrase-fd", passphrase
    try:
        seed = unseal_seed(party, passphrase)
    except WrongPassphrase as error:
        raise WrongPassphrase(
            f"{error}; if a passphrase change was interrupted, run `assent passphrase` again to finish it"
        ) from None
    exposed = seed.expose()
    seed.wipe()
    return "--seed-fd", exposed


def _wait(children: Sequence[subprocess.Popen[bytes]], service: _Service, is_due: Callable[[], bool]) -> int:
    """Keep the service running. Return a stop signal, SIGCHLD if one of `children` exits, or SIGALRM if `is_due()`."""
    while all(child.poll() is None for child in children):
        service.notice_exit()
        signal_number = signal.sigwait((*_STOP_SIGNALS, *_WAKE_SIGNALS))
        if signal_number in _STOP_SIGNALS or (signal_number == signal.SIGALRM and is_due()):
            return signal_number
        if signal_number == signal.SIGALRM:
            service.start()
    return signal.SIGCHLD


def _terminate(children: Sequence[subprocess.Popen[bytes]]) -> list[int]:
    """Stop all children, killing those that outlast `STOP_S`, and return their exit codes."""
    for child in children:
        if child.poll() is None:
            child.terminate()
    for child in children:
        try:
            child.wait(STOP_S)
        except subprocess.TimeoutExpired:
            child.kill()
    return [child.wait() for child in children]


def is_ready(process: subprocess.Popen[bytes]) -> bool:
    """Wait for a child's one line of stdout, and return True if that line reports it ready."""
    return _READY in _first_line(process)


def _first_line(process: subprocess.Popen[bytes]) -> bytes:
    return b"" if process.stdout is None else process.stdout.readline()


def log_file(datadir: DataDir) -> Path:
    """Return the file to which processes in the background log."""
    return datadir.root / "run.log"


def in_background(progress: Progress, datadir: DataDir, passphrase: bytes) -> list[str]:
    """Start `assent run` detached from this terminal, logging to `run.log`, and return the roles once they are ready.

    Raises:
        StateError: it exited before it was ready.
    """
    log = log_file(datadir)
    offset = _size(log)
    roles = list(detached(["run"], datadir, passphrase)["parties"])
    if "client" not in roles and (fault := settings_fault(datadir.beside("client"))):
        progress(ServiceEnded(f"{fault}; {_ONCE_CORRECTED}"))
    elif "client" not in roles and (logged := errors_in(lines_after(log, offset))):
        progress(ServiceEnded(logged[0]))
    return roles


def detached(command: Sequence[str], datadir: DataDir, passphrase: bytes) -> dict[str, Any]:
    """Start a command that logs to `run.log` and outlives this terminal. Return its report, or raise StateError."""
    log = log_file(datadir)
    offset = _size(log)
    descriptor = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    with os.fdopen(descriptor, "ab") as errors:
        arguments = [*command, "--json", "--datadir", str(datadir.root), "--network", datadir.network]
        process = started(arguments, passphrase, errors, stays=True)
    if _READY not in (report := _first_line(process)):
        process.wait()
        raise StateError(
            f"this device's processes did not start: {first_error(log, offset)} (full log: {log})",
            code="start-failed",
        )
    return dict(json.loads(report))


def _size(file: Path) -> int:
    return file.stat().st_size if file.exists() else 0
