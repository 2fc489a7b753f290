"""Start and stop the processes of one device: its node and, if it has them, its coordinator and phone service."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

from assent._device.program import started
from cluster.errors import StateError
from cluster.storage.datadir import DataDir

__all__ = ["in_background", "is_ready"]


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
