"""Find the processes of one device, start them in the background, and stop them. `supervisor` runs them."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar

from assent._device.processes.json_log import as_text
from assent._device.processes.program import started
from assent._device.renewal.old_node import stop_retired
from assent.events import Event, Level, Progress
from cluster.errors import ConfigError, StateError, UsageError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.settings.config import read_config, read_role

__all__ = [
    "STOP_S",
    "ServiceEnded",
    "ServiceState",
    "detached",
    "in_background",
    "is_ready",
    "is_service_running",
    "log_file",
    "parties_of",
    "stop_device",
    "supervisor_socket",
]

STOP_S = 20.0
"""Seconds that a process has to exit after SIGTERM. Then `assent run` kills it."""

_WAIT_S = STOP_S + 10

_READY = b'"ready": true'


class ServiceState(Event, frozen=True):
    """Whether the wallet service of this device's client is running."""

    is_running: bool
    is_viewer: bool = False
    is_standby: bool = False

    def describe(self) -> str:
        """Return the state, and what it means for payments."""
        if self.is_standby:
            state = "running, and idle until" if self.is_running else "off; start it before or after"
            return f"wallet service: {state} `assent client take-over`"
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


class ServiceIncomplete(Event, frozen=True):
    """The wallet service runs without a part that service.yaml asks for."""

    level: ClassVar[Level] = Level.WARNING
    text: str

    def describe(self) -> str:
        """Return what is off, and why."""
        return self.text


def stop_device(datadir: DataDir) -> list[str]:
    """Send SIGTERM to the device's running processes, wait until they have exited, and return their roles.

    Raises:
        UsageError: none of them is running.
        StateError: one is still running some time after `STOP_S`.
    """
    parties = {"oracle": datadir} if exists(datadir.oracle_settings_file) else parties_of(datadir)
    # Supervisors come first, because one would restart a process that is killed at this moment.
    sockets = [
        *((role, supervisor_socket(party)) for role, party in parties.items()),
        *((role, party.control_socket) for role, party in parties.items()),
    ]
    pids = {socket: pid for _, socket in sockets if (pid := process_at(socket))}
    if not pids:
        raise UsageError("none of this device's processes is running", code="not-running")
    for pid in dict.fromkeys(pids.values()):
        _send(pid, signal.SIGTERM)
    _wait_for_exits(pids)
    stop_retired(datadir)
    stopped = {role for role, socket in sockets if socket in pids}
    return [role for role in parties if role in stopped]


def _wait_for_exits(pids: Mapping[Path, int]) -> None:
    """Wait until each process has removed its socket or died.

    Connecting would not tell, because a process that accepts nothing looks absent once its queue is full.
    """
    deadline = time.monotonic() + _WAIT_S
    while left := {pid for socket, pid in pids.items() if exists(socket) and _send(pid, 0)}:
        if time.monotonic() > deadline:
            raise StateError(
                f"not all of the processes {', '.join(map(str, sorted(left)))} stopped within {_WAIT_S:g} s; "
                "run `assent stop` again, or kill them",
                code="stop-failed",
            )
        time.sleep(0.05)


def _send(pid: int, signal_number: int) -> bool:
    """Signal a process, and return False if there is none."""
    try:
        os.kill(pid, signal_number)
    except ProcessLookupError:
        return False
    return True


def supervisor_socket(party: DataDir) -> Path:
    """Return the socket by which `assent stop` finds the `assent run` that would restart a party's process."""
    return party.path / "supervisor.sock"


def is_service_running(datadir: DataDir) -> bool | None:
    """Return True if the wallet service of this client or device is running, or None if there is no client."""
    client = datadir if read_config(datadir).is_client_or_viewer else datadir.beside("client")
    return bool(process_at(client.control_socket)) if exists(client.config_file) else None


def parties_of(datadir: DataDir) -> dict[str, DataDir]:
    """Return the data directory of each of the device's processes by role. That of the wallet service is `client`."""
    role = read_role(datadir)
    if role == "person":
        raise ConfigError(
            f"{datadir.path}: this is an approver's data directory, and an approver runs no process",
            code="wrong-role",
        )
    if role != "node":
        coordinator = datadir.beside("coordinator")  # a newcomer that replaced both has one beside its client
        role = "client" if role == "viewer" else role
        return {**({"coordinator": coordinator} if exists(coordinator.config_file) else {}), role: datadir}
    parties = {
        "coordinator": datadir.beside("coordinator"),
        "node": datadir,
        "client": datadir.beside("client"),
    }
    return {role: party for role, party in parties.items() if exists(party.config_file)}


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
    if "client" in roles:
        from assent._device.monitoring.readings import stopped_parts

        for text in stopped_parts(parties_of(datadir)["client"]):
            progress(ServiceIncomplete(text))
    elif logged := errors_in(lines_after(log, offset)):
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
    return file.stat().st_size if exists(file) else 0


# Reads the errors that a device's background processes have logged.


def first_error(log: Path, offset: int) -> str:
    """Return the first error message logged after `offset`, or else the first line."""
    lines = lines_after(log, offset)
    return (errors_in(lines) or lines or ["no output"])[0]


def lines_after(log: Path, offset: int) -> list[str]:
    """Return the lines logged after `offset`, as text."""
    with log.open("rb") as file:
        file.seek(offset)
        return [as_text(line) for line in file.read().decode(errors="replace").splitlines()]


def errors_in(lines: Sequence[str]) -> list[str]:
    """Return the error messages among logged lines."""
    return [line.removeprefix("assent: ") for line in lines if line.startswith("assent: ")]
