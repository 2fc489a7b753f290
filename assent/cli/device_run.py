"""`assent run` and `assent stop`: everything of this device, by one command and one passphrase."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress

import click

from assent._device.processes import is_ready
from assent._device.program import started
from assent.cli.call import Call, common, passphrase_options
from cluster.errors import ConfigError, StateError, UsageError, WrongPassphrase
from cluster.process.config import read_config
from cluster.process.control_socket import process_at
from cluster.process.party import unseal_seed
from cluster.storage.datadir import DataDir

__all__ = ["device_run", "stop"]

STOP_S = 20.0
_TOLD = (signal.SIGTERM, signal.SIGINT)


@click.command("run")
@common
@passphrase_options
def device_run(call: Call) -> None:
    """Run this device's node, and the coordinator if it has one, until told to stop (Ctrl-C or SIGTERM).

    Each is a process of its own: the coordinator, which strangers reach, never has the node's share.
    """
    datadir = call.locate()
    parties = _parties(datadir)
    passphrase = _passphrase(call, datadir)
    secrets = [_secret(role, party, passphrase) for role, party in parties]
    running = [
        started(
            [*_command(role, party), "--json", "--network", party.network],
            secret,
            option=option,
        )
        for (role, party), (option, secret) in zip(parties, secrets, strict=True)
    ]
    del passphrase, secrets
    signal.signal(signal.SIGCHLD, lambda number, frame: None)  # one that is ignored would wake nobody
    signal.pthread_sigmask(signal.SIG_BLOCK, (*_TOLD, signal.SIGCHLD))
    try:
        if all(map(is_ready, running)):
            names = [role for role, _ in parties]
            call.output.talk(f"this device runs: {', '.join(names)}")
            call.output.give({"ready": True, "parties": names, "network": datadir.network}, "")
        number = _wait(running)
    finally:
        codes = _end(running)
    if number == signal.SIGINT:
        raise KeyboardInterrupt
    if number == signal.SIGCHLD:
        # Told to stop one by one (`assent stop`), they end with 0.
        raise click.exceptions.Exit(next((code if code > 0 else 1 for code in codes if code), 0))


def _parties(datadir: DataDir) -> list[tuple[str, DataDir]]:
    """What runs for this device, the coordinator first; ConfigError when nothing does."""
    role = read_config(datadir).role
    if role not in {"node", "coordinator"}:
        raise ConfigError(f"{datadir.path}: this is a {role}'s data directory, and no process runs for it")
    below = datadir.beside("coordinator")
    has_both = role == "node" and below.config_file.exists()
    found = [*([("coordinator", below)] if has_both else []), (role, datadir)]
    client = datadir.beside("client")
    if has_both and client.config_file.exists() and read_config(below).door is not None:
        found.append(("client", client))  # it answers phones
    return found


def _command(role: str, party: DataDir) -> list[str]:
    if role == "client":
        return ["serve-phones", "--datadir", str(party.root.parent)]
    return [role, "run", "--datadir", str(party.root)]


def _passphrase(call: Call, datadir: DataDir) -> bytes:
    """The passphrase; a person may correct a wrong one, which each process would only report."""
    if not call.passphrase.asks:
        return call.passphrase.read()
    passphrase, seed = call.open_seed(datadir)
    seed.wipe()
    return passphrase


def _secret(role: str, party: DataDir, passphrase: bytes) -> tuple[str, bytes]:
    """What a process is given, and by which option.

    Strangers reach the coordinator: with the passphrase it could open the node's seed, which lies beside its own.
    """
    if role == "node":
        return "--passphrase-fd", passphrase
    try:
        seed = unseal_seed(party, passphrase)
    except WrongPassphrase as wrong:
        raise WrongPassphrase(
            f"{wrong}; if a change of it was interrupted, `assent passphrase` goes on"
        ) from None
    exposed = seed.expose()
    seed.wipe()
    return "--seed-fd", exposed


def _wait(running: Sequence[subprocess.Popen[bytes]]) -> int:
    """Until we are told to stop, or one of them ends; the number of the signal that said so."""
    while all(process.poll() is None for process in running):
        number = signal.sigwait((*_TOLD, signal.SIGCHLD))
        if number in _TOLD:
            return number
    return signal.SIGCHLD


def _end(running: Sequence[subprocess.Popen[bytes]]) -> list[int]:
    """Their exit codes, once all have ended."""
    for process in running:
        if process.poll() is None:
            process.terminate()
    for process in running:
        try:
            process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            process.kill()
    return [process.wait() for process in running]


@click.command()
@common
def stop(call: Call) -> None:
    """Stop what `assent run` started, in the background or elsewhere."""
    parties = _parties(call.locate())
    found = {role: process_at(party.control_socket) for role, party in parties}
    running = {role: number for role, number in found.items() if number}
    if not running:
        raise UsageError("nothing of this device runs")
    for number in running.values():
        with suppress(ProcessLookupError):  # the end of one ends the others
            os.kill(number, signal.SIGTERM)
    end = time.monotonic() + STOP_S
    while any(process_at(party.control_socket) for _, party in parties):
        if time.monotonic() > end:
            raise StateError(f"still running after {STOP_S:g} s: {', '.join(map(str, running.values()))}")
        time.sleep(0.05)
    call.output.give({"stopped": list(running)}, f"stopped: {', '.join(running)}")
