"""Start and stop the processes of one device: its node and, if it has them, its coordinator and phone service."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec import Struct

from assent._device.program import started
from cluster.errors import ConfigError, StateError, UsageError, WrongPassphrase
from cluster.process.config import read_config
from cluster.process.control_socket import process_at
from cluster.process.party import unseal_seed
from cluster.storage.datadir import DataDir

__all__ = ["DeviceExit", "in_background", "is_ready", "run_device", "stop_device"]

STOP_S = 20.0
"""Seconds that a process has to exit after SIGTERM."""

_STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)


class DeviceExit(Struct, frozen=True):
    """Why a device's processes ended. `interrupted` means Ctrl-C, and `exit_code` is 0 unless a process failed."""

    interrupted: bool
    exit_code: int


def run_device(
    datadir: DataDir, read_passphrase: Callable[[], bytes], on_ready: Callable[[list[str]], None]
) -> DeviceExit:
    """Run this device's node, and its coordinator and phone service if it has them, as child processes.

    All are stopped when SIGTERM or SIGINT arrives, or when any child exits. `on_ready` is called with the
    children's roles once all are ready.

    Call this in the main thread. It leaves SIGTERM, SIGINT and SIGCHLD blocked.
    """
    parties = _parties(datadir)
    children = _start(parties, read_passphrase())
    signal.signal(signal.SIGCHLD, lambda number, frame: None)  # an ignored signal would not wake `sigwait`
    signal.pthread_sigmask(signal.SIG_BLOCK, (*_STOP_SIGNALS, signal.SIGCHLD))
    try:
        if all(map(is_ready, children)):
            on_ready(list(parties))
        signal_number = _wait(children)
    finally:
        exit_codes = _terminate(children)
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
    parties = _parties(datadir)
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
    return list(pids)


def _parties(datadir: DataDir) -> dict[str, DataDir]:
    """Return the data directory of each of the device's processes by role, the coordinator's first."""
    role = read_config(datadir).role
    if role not in {"node", "coordinator"}:
        raise ConfigError(
            f"{datadir.path}: this is a {role}'s data directory, and only nodes and coordinators run as processes",
            code="wrong-role",
        )
    coordinator, client = datadir.beside("coordinator"), datadir.beside("client")
    if role != "node" or not coordinator.config_file.exists():
        return {role: datadir}
    parties = {"coordinator": coordinator, "node": datadir}
    if client.config_file.exists() and read_config(coordinator).door is not None:
        parties["client"] = client  # the wallet service for phones
    return parties


def _start(parties: Mapping[str, DataDir], passphrase: bytes) -> list[subprocess.Popen[bytes]]:
    """Start one process for each party. All secrets are decrypted first, so a wrong passphrase starts nothing."""
    secrets = [_secret(role, party, passphrase) for role, party in parties.items()]
    return [
        started([*_command(role, party), "--json", "--network", party.network], secret, option=option)
        for (role, party), (option, secret) in zip(parties.items(), secrets, strict=True)
    ]


def _command(role: str, party: DataDir) -> list[str]:
    if role == "client":
        return ["serve-phones", "--datadir", str(party.root.parent)]
    return [role, "run", "--datadir", str(party.root)]


def _secret(role: str, party: DataDir, passphrase: bytes) -> tuple[str, bytes]:
    """Return the command-line option and the secret with which to start the process for `role`.

    Only the node gets the passphrase. The coordinator and the phone service get just their own seeds, because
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


def _wait(children: Sequence[subprocess.Popen[bytes]]) -> int:
    """Wait for a stop signal and return its number, or return SIGCHLD when a child has exited."""
    while all(child.poll() is None for child in children):
        signal_number = signal.sigwait((*_STOP_SIGNALS, signal.SIGCHLD))
        if signal_number in _STOP_SIGNALS:
            return signal_number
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
    return process.stdout is not None and b'"ready": true' in process.stdout.readline()


def in_background(datadir: DataDir, passphrase: bytes) -> None:
    """Start `assent run` detached from this terminal, logging to `run.log`, and wait until it is ready.

    Raises:
        StateError: it exited before it was ready.
    """
    log = datadir.root / "run.log"
    offset = log.stat().st_size if log.exists() else 0
    descriptor = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    with os.fdopen(descriptor, "ab") as errors:
        arguments = ["run", "--json", "--datadir", str(datadir.root), "--network", datadir.network]
        process = started(arguments, passphrase, errors, stays=True)
    if not is_ready(process):
        process.wait()
        raise StateError(
            f"this device's processes did not start: {_first_error(log, offset)} (full log: {log})",
            code="start-failed",
        )


def _first_error(log: Path, offset: int) -> str:
    """Return the first error message logged after `offset`, or else the first line."""
    lines = log.read_bytes()[offset:].decode(errors="replace").splitlines()
    errors = [line.removeprefix("assent: ") for line in lines if line.startswith("assent: ")]
    return (errors or lines or ["no output"])[0]
