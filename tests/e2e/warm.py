"""Warm processes, which start with the program's modules preloaded. Imports dominate the time of a short command."""

from __future__ import annotations

import gc
import multiprocessing
import os
import pickle
import runpy
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache, partial
from multiprocessing import forkserver
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess
from multiprocessing.util import get_temp_dir
from pathlib import Path
from threading import Lock, Timer
from typing import IO
from unittest.mock import patch

from e2e import stretched

from assent.cli.command_table import COMMANDS
from assent.demo.local_cluster import LocalCluster
from cluster.process import ownership
from cluster.protocol.roster import roster
from taproot import WalletPath, descriptors
from taproot.search import Search
from taproot.wallet import _Derived

FORKS = multiprocessing.get_context("forkserver")
_LATE = (
    "btclib_wallet.psbt",
    "cluster.main.serving_node",
    "cluster.admin.coordinator_handler",
    "cluster.signer.node.node",
    "cluster.main.serving_coordinator",
    "cluster.process.ownership",
    "cluster.admin.node_handler",
    "btclib_wallet.descriptors",
    "cluster.process.device_snapshots",
    "assent.__main__",
    "assent.cli.commands",
    "encodings.idna",
    "pkgutil",
)
PRELOADED = (*(f"assent.cli.{entry.target.partition(':')[0]}" for entry in COMMANDS.values()), *_LATE)
FORKS.set_forkserver_preload(["e2e.warm_server"])
_STARTING = Lock()
_ADDRESSES = 25


class Warm:
    """A warm process, with the part of the `subprocess.Popen` interface that a local cluster uses."""

    def __init__(
        self,
        typed: Sequence[str],
        *,
        stdin: int,
        stdout: int,
        stderr: IO[bytes] | int = subprocess.PIPE,
        env: Mapping[str, str] | None = None,
    ) -> None:
        """Start the Python program with this command line and an empty stdin."""
        assert (stdin, stdout) == (subprocess.DEVNULL, subprocess.PIPE)
        if isinstance(stderr, int):
            descriptor, name = tempfile.mkstemp()
            os.close(descriptor)
        self._errors = Path(name if isinstance(stderr, int) else stderr.name)
        said, out = FORKS.Pipe(duplex=False)
        with said, out:
            self._process = _forked(_piped, typed, env or os.environ, out, self._errors)
            self.pid = self._process.pid
            self.stdout = os.fdopen(os.dup(said.fileno()), "rb")

    @property
    def returncode(self) -> int | None:
        """The exit code, or None while the process runs."""
        return self._process.exitcode

    def poll(self) -> int | None:
        """Return the exit code, or None while the process runs."""
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        """Wait for the process to exit."""
        self._process.join(timeout)
        if self.returncode is None:
            raise subprocess.TimeoutExpired("assent", timeout or 0)
        return self.returncode

    def communicate(self, timeout: float = 120) -> tuple[bytes, bytes]:
        """Collect the output until the process exits, killing it after the timeout."""
        timer = Timer(timeout, self.kill)
        timer.start()
        with self.stdout:
            out = self.stdout.read()
        self.wait()
        timer.cancel()
        errors = self._errors.read_bytes()
        self._errors.unlink()
        return out, errors

    def send_signal(self, number: int) -> None:
        """Send a signal to the process."""
        if self.returncode is None:
            with suppress(ProcessLookupError):  # it has just ended
                os.kill(self._process.pid, number)

    def kill(self) -> None:
        """Kill the process."""
        self._process.kill()


@dataclass
class WarmCluster(LocalCluster):
    """A local cluster of warm processes. The demo and tutorial tests start theirs normally."""

    popen: Callable[..., Warm] = Warm


def at_terminal(typed: Sequence[str], env: Mapping[str, str], terminal: int) -> BaseProcess:
    """Start a program in a new session on this end of a pseudo terminal, and close that end here."""
    with Connection(terminal) as end:
        return _forked(_seated, typed, env, end)


def run(typed: Sequence[str], env: Mapping[str, str] | None = None) -> subprocess.CompletedProcess[str]:
    """Run a command to completion."""
    process = Warm(typed, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, env=env)
    out, errors = process.communicate(300)
    return subprocess.CompletedProcess(typed, process.returncode, out.decode(), errors.decode())


def _forked(
    connect: Callable[..., None], typed: Sequence[str], env: Mapping[str, str], *ends: object
) -> BaseProcess:
    with _STARTING:
        _start_server()
        process = FORKS.Process(
            target=_become,
            args=(partial(connect, *ends), typed, dict(env), Path(get_temp_dir()), roster.WORDS_MEMORY_BYTES),
        )
        process.start()
        # Otherwise each start polls the other children, and steals an exit status from a thread that waits for
        # it.
        multiprocessing.process._children.discard(process)
    return process


@cache
def _start_server() -> None:
    """Start the fork server with tests/ on its path, which it does not inherit."""
    with patch.dict(os.environ, PYTHONPATH=str(Path(__file__).parents[1])):
        forkserver.ensure_running()


def _piped(out: Connection, errors: Path) -> None:
    with out, open(os.devnull, "rb") as nothing, errors.open("ab") as said:
        for place, file in enumerate((nothing, out, said)):
            os.dup2(file.fileno(), place)


def _seated(terminal: Connection) -> None:
    with terminal:
        os.login_tty(os.dup(terminal.fileno()))
    sys.stdin = os.fdopen(0, closefd=False)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGHUP, signal.SIG_DFL)  # ignored under nohup


def _share(folder: Path) -> None:
    """Cache work that every party repeats: key derivation, 2,000 addresses and the scans of installed packages.

    Addresses are derived on demand; only normally started processes derive them in advance.
    """
    script_at = _Derived._script_at

    def deriving_many(derived: _Derived, path: WalletPath) -> bytes:
        branch, first = path.branch, path.index
        if first and first % _ADDRESSES == 0:
            paths = [WalletPath(branch, index) for index in range(first, min(first + _ADDRESSES, 2**31))]
            children = _once(folder, derived.child(paths[0]).script, lambda: list(map(derived.child, paths)))
            derived._children.update(zip(paths, children, strict=True))
        return script_at(derived, path)

    stretched.share(folder)
    _Derived._script_at = deriving_many
    Search.look_ahead = lambda *_: False
    descriptors.branch_scripts = _shared(folder, descriptors.branch_scripts)
    ownership._claimed_by_another = _shared(folder, ownership._claimed_by_another, sys.path)
    ownership._not_installed_here = _shared(folder, ownership._not_installed_here, sys.path)


def _shared(folder: Path, function: Callable[..., object], *context: object) -> Callable[..., object]:
    return lambda *given: _once(folder, (function.__name__, given, context), lambda: function(*given))


def _once(folder: Path, key: object, compute: Callable[[], object]):
    try:
        return pickle.loads(stretched.once(folder, key, lambda: pickle.dumps(compute())))
    except OSError:  # a test has filled the disk
        return compute()


def _become(
    connect: Callable[[], None], typed: Sequence[str], env: dict[str, str], shared: Path, words_bytes: int
) -> None:
    """Run the program in this process."""
    gc.freeze()
    os.environ.clear()
    os.environ.update(env)
    _share(shared)
    roster.WORDS_MEMORY_BYTES = words_bytes
    connect()
    sys.stdout, sys.stderr = os.fdopen(1, "w"), os.fdopen(2, "w", buffering=1)
    sys.argv = [word for word in typed if word != sys.executable]
    if sys.argv[0] == "-c":
        exec(sys.argv.pop(1), {"__name__": "__main__"})
    else:
        runpy.run_path(sys.argv[0], run_name="__main__")
