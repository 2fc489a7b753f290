"""Run a device's node, coordinator, wallet service and notifier as child processes, for `assent run`."""

from __future__ import annotations

import math
import os
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from msgspec import Struct

from assent._client.members.known import node_beside
from assent._device.directory.locating import RETIRED
from assent._device.notifications.deaths import Death, note_deaths
from assent._device.processes.children import (
    STOP_SIGNALS,
    Child,
    NotifierChild,
    PartyChild,
    ServiceChild,
    Spawn,
)
from assent._device.processes.processes import STOP_S, ServiceEnded, parties_of
from assent._device.processes.program import program, started
from assent._device.renewal.retiring import advance, is_client_due, is_renewing, watching
from assent.events import Event, Progress
from cluster.errors import AuthenticationError, ClusterError, StateError, WrongPassphrase
from cluster.io.storage.datadir import DataDir
from cluster.process.hardening import MEMORY_BYTES, lock_memory
from cluster.process.party import unseal_seed
from cluster.process.settings.config import read_role

__all__ = ["DeviceExit", "run_device"]

_WAKE_SIGNALS = (signal.SIGCHLD, signal.SIGALRM)

_START_TRIES = 20
_RETIRED_TRIES = 3
"""Few, because each can wait 5 s for a locked data directory while the stop signals are blocked."""
_RETRY_S = 0.5


class DeviceExit(Struct, frozen=True):
    """Why a device's processes ended. `interrupted` means Ctrl-C, and `exit_code` is 0 unless a process failed."""

    interrupted: bool
    exit_code: int


def run_device(
    progress: Progress,
    datadir: DataDir,
    read_passphrase: Callable[[], bytes],
    on_ready: Callable[[list[str]], None],
) -> DeviceExit:
    """Run this device's node, coordinator and wallet service, as far as it has them, as child processes.

    A child that a signal kills is restarted. All are stopped when SIGTERM or SIGINT arrives, or when a child exits,
    except that the notifier and a wallet service beside a node are restarted then too. `on_ready` is called with the
    roles of the running children once they are ready.

    Call this in the main thread. It leaves SIGTERM, SIGINT, SIGCHLD and SIGALRM blocked.
    """
    if read_role(datadir) == "node":
        lock_memory(MEMORY_BYTES)  # a restart needs the passphrase; the node warns if this is not allowed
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
        signal.pthread_sigmask(signal.SIG_UNBLOCK, (*STOP_SIGNALS, *_WAKE_SIGNALS))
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
    home = node_beside(datadir) or datadir
    report = partial(_report, progress, home)
    client = parties.pop("client", None) if len(parties) > 1 else None
    children, service = _children(report, parties, client, read_passphrase())
    helpers: list[Child] = [*service]
    notifier = (
        []
        if read_role(datadir) == "coordinator"
        else [NotifierChild(report, partial(_notifier, datadir), datadir)]
    )
    note_deaths(home)
    for number in _WAKE_SIGNALS:
        signal.signal(number, lambda number, frame: None)  # an ignored signal would not wake `sigwait`
    signal.pthread_sigmask(signal.SIG_BLOCK, (*STOP_SIGNALS, *_WAKE_SIGNALS))
    try:
        for child in (*children, *helpers, *notifier):
            child.attend()
        if all(child.is_ready() for child in children):
            on_ready([*parties, *(child.role for child in helpers if child.is_ready())])
        helpers += _retired(report, datadir, read_passphrase()) if needs_retired else []
        with watching(progress, datadir) as due:
            signal_number = _wait(children, [*helpers, *notifier], due.is_set)
        _terminate([*children, *helpers])
        ended = _outcome(datadir, signal_number, children)
        for child in children if ended is not None else ():
            child.report_failure()
        return ended
    finally:
        _terminate([*children, *helpers])
        _terminate(notifier)  # last, so that it can tell why the others have stopped


def _outcome(datadir: DataDir, signal_number: int, children: Sequence[Child]) -> DeviceExit | None:
    if signal_number == signal.SIGALRM:
        return None
    if signal_number != signal.SIGCHLD:
        return DeviceExit(interrupted=signal_number == signal.SIGINT, exit_code=0)
    # A child that was sent SIGTERM has exited with 0.
    failure = next((max(child.exit_code, 1) for child in children if child.exit_code), 0)
    if failure == AuthenticationError.exit_code and is_client_due(datadir):
        return None  # a wallet service exits when it learns of its key's removal
    return DeviceExit(interrupted=False, exit_code=failure)


def _report(progress: Progress, home: DataDir, event: Event) -> None:
    if isinstance(event, Death):
        note_deaths(home, event)
    progress(event)


def _children(
    progress: Progress, parties: Mapping[str, DataDir], client: DataDir | None, passphrase: bytes
) -> tuple[list[PartyChild], list[ServiceChild]]:
    """Return the children, not yet started. All secrets are decrypted first, so a wrong passphrase starts nothing."""
    # A service that outlived a killed `assent service run` would keep its ports, and prevent the next start.
    more = ["--parent", str(os.getpid())] if "client" in parties else []
    children = [
        PartyChild(progress, role, _spawner(role, party, passphrase, *more), party)
        for role, party in parties.items()
    ]
    if client is None:
        return children, []
    try:
        return children, [ServiceChild(progress, _spawner("client", client, passphrase), client)]
    except ClusterError as error:
        progress(ServiceEnded(str(error)))
        return children, []


def _retired(progress: Progress, datadir: DataDir, passphrase: bytes) -> list[PartyChild]:
    """Start the node of the old seed phrase and wait for it, since `watching` could take the lock that it needs."""
    party = datadir.beside(RETIRED)
    for _ in range(_RETIRED_TRIES):
        child = PartyChild(progress, "old node", _spawner("node", party, passphrase), party)
        child.attend()
        if child.is_ready():
            return [child]
        if child.process is None or child.process.wait() != StateError.exit_code:
            break
    return []


def _spawner(role: str, party: DataDir, passphrase: bytes, *more: str) -> Spawn:
    option, secret = _secret(role, party, passphrase)
    command = ["serve-wallets"] if role == "client" else [role, "run"]
    return partial(started, [*command, *_where(party), *more, "--json"], secret, option=option)


def _notifier(datadir: DataDir) -> subprocess.Popen[bytes]:
    command = [*program(), "notify", "run", *_where(datadir), "--parent", str(os.getpid())]
    return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)


def _where(party: DataDir) -> list[str]:
    return ["--datadir", str(party.root), "--network", party.network]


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


def _wait(children: Sequence[Child], helpers: Sequence[Child], is_due: Callable[[], bool]) -> int:
    """Keep all running. Return a stop signal, SIGCHLD if one of `children` has ended, or SIGALRM if `is_due()`."""
    while True:
        for child in children:
            child.attend()
        if any(child.exit_code is not None for child in children):
            return signal.SIGCHLD
        for helper in helpers:
            helper.attend()
        left_s = min(child.due_at_s for child in (*children, *helpers)) - time.monotonic()
        signal.setitimer(signal.ITIMER_REAL, max(left_s, 0.01) if math.isfinite(left_s) else 0)
        signal_number = signal.sigwait((*STOP_SIGNALS, *_WAKE_SIGNALS))
        if signal_number in STOP_SIGNALS or (signal_number == signal.SIGALRM and is_due()):
            return signal_number


def _terminate(children: Sequence[Child]) -> None:
    """Stop the children, killing those that outlast `STOP_S`, and note their exit codes."""
    running = [(child, child.process) for child in children if child.process is not None]
    for _, process in running:
        process.terminate()
    deadline = time.monotonic() + STOP_S
    for child, process in running:
        try:
            process.wait(deadline - time.monotonic())
        except subprocess.TimeoutExpired:
            process.kill()
        child.exit_code = process.wait()
    for child in children:
        child.close()
