"""Port reservations that hold while a test's server is not yet started or is restarting."""

from __future__ import annotations

import fcntl
import os
import socket
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from threading import Lock

PORTS = range(20_000, 27_000)
"""Below the ephemeral range (from 32,768) and below the port of the stored clusters."""

_TAKING = Lock()


def free_port() -> int:
    """Return a loopback TCP port that is reserved for the lifetime of this process."""
    with _TAKING:
        return next(_reserved())


@cache
def _reserved() -> Iterator[int]:
    """Yield free ports, reserving each by locking the byte at that offset in a shared file."""
    locks = os.open(lock_file("ports"), os.O_WRONLY | os.O_CREAT, 0o600)
    first = os.getpid() * 101 % len(PORTS)  # leftovers of an interrupted run may still use its ports
    for port in (*PORTS[first:], *PORTS[:first]):
        try:
            fcntl.lockf(locks, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            continue
        yield port


def lock_file(name: str) -> Path:
    """Return the path of a lock file that all test runs of this user share, whatever their TMPDIR."""
    return Path("/tmp") / f"assent-{name}-{os.getuid()}"
