"""Processes that begin with the program's modules loaded: to load them is most of the work of a short command."""

from __future__ import annotations

import multiprocessing
import os
import runpy
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from hashlib import sha256
from multiprocessing.connection import Connection
from multiprocessing.util import get_temp_dir
from pathlib import Path
from threading import Lock, Timer
from types import SimpleNamespace
from typing import IO

from nacl.pwhash import argon2id

from cluster.cli.commands import _COMMANDS
from cluster.demo.local_cluster import LocalCluster

FORKS = multiprocessing.get_context("forkserver")
_LATE = (
    "btclib_wallet.psbt",
    "cluster.process.serving_node",
    "cluster.owner.coordinator_desk",
    "cluster.node.node",
    "cluster.process.serving_coordinator",
)
FORKS.set_forkserver_preload(
    [*(f"cluster.cli.{place.partition(':')[0]}" for place, _ in _COMMANDS.values()), *_LATE]
)
_STARTING = Lock()


class Warm:
    """One such process, with what a local cluster uses of a `subprocess.Popen`."""

    def __init__(
        self, typed: Sequence[str], *, stdin: int, stdout: int, stderr: IO[bytes] | int = subprocess.PIPE
    ) -> None:
        """Begin the Python program that these words start; it has nothing to read."""
        assert (stdin, stdout) == (subprocess.DEVNULL, subprocess.PIPE)
        if isinstance(stderr, int):
            descriptor, name = tempfile.mkstemp()
            os.close(descriptor)
        self._errors = Path(name if isinstance(stderr, int) else stderr.name)
        said, out = FORKS.Pipe(duplex=False)
        with said, out, _STARTING:
            given = (typed, out, self._errors, dict(os.environ), Path(get_temp_dir()))
            self._process = FORKS.Process(target=_become, args=given)
            self._process.start()
            # Else each start asks how the others ended, and takes the answer from a thread that waits for it.
            multiprocessing.process._children.discard(self._process)
            self.pid = self._process.pid
            self.stdout = os.fdopen(os.dup(said.fileno()), "rb")

    @property
    def returncode(self) -> int | None:
        """How it ended, if it has."""
        return self._process.exitcode

    def poll(self) -> int | None:
        """The same."""
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        """Wait for its end."""
        self._process.join(timeout)
        if self.returncode is None:
            raise subprocess.TimeoutExpired("assent", timeout or 0)
        return self.returncode

    def communicate(self, timeout: float = 120) -> tuple[bytes, bytes]:
        """All that it says until its end, which comes by force when the time is over."""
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
        """As the system sends one."""
        if self.returncode is None:
            os.kill(self._process.pid, number)

    def kill(self) -> None:
        """End it by force."""
        self._process.kill()


@dataclass
class WarmCluster(LocalCluster):
    """A local cluster of such processes. The demo, the tutorial and joining start theirs as people do."""

    popen: Callable[..., Warm] = Warm


def _once(folder: Path, *given: object, **cost: int) -> bytes:
    """The twelve words of a roster or a wallet take a second, and every party computes the same."""
    file = folder / sha256(repr((given, cost)).encode()).hexdigest()
    if not file.exists():
        own = file.with_suffix(f".{os.getpid()}")
        own.write_bytes(argon2id.kdf(*given, **cost))
        own.replace(file)
    return file.read_bytes()


def _become(
    typed: Sequence[str], out: Connection, errors: Path, environment: dict[str, str], shared: Path
) -> None:
    """This process is the program from here on."""
    os.environ.clear()
    os.environ.update(environment)
    sys.modules["cluster.roster.roster"].argon2id = SimpleNamespace(kdf=partial(_once, shared))
    with out, open(os.devnull, "rb") as nothing, errors.open("ab") as said:
        for place, file in enumerate((nothing, out, said)):
            os.dup2(file.fileno(), place)
    sys.stdout, sys.stderr = os.fdopen(1, "w"), os.fdopen(2, "w", buffering=1)
    sys.argv = [word for word in typed if word != sys.executable]
    runpy.run_path(sys.argv[0], run_name="__main__")
