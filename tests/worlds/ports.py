"""Ports that stay free for a test, also while its server has not started yet or is being started again."""

from __future__ import annotations

import fcntl
import os
import socket
import tempfile
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from threading import Lock

PORTS = range(20_000, 27_000)
"""Below those that the system hands out (from 32,768), and below that of the stored clusters."""

_TAKING = Lock()


def free_port() -> int:
    """A TCP port of the loopback address that no other test gets as long as this process lives."""
    with _TAKING:
        return next(_reserved())


@cache
def _reserved() -> Iterator[int]:
    """A process reserves a port by a lock on that byte of a file."""
    locks = os.open(lock_file("ports"), os.O_WRONLY | os.O_CREAT, 0o600)
    first = os.getpid() * 101 % len(PORTS)  # what an interrupted run left behind may still dial its ports
    for port in (*PORTS[first:], *PORTS[:first]):
        try:
            fcntl.lockf(locks, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            continue
        yield port


def lock_file(name: str) -> Path:
    """A file that all runs of this user share."""
    return Path(tempfile.gettempdir()) / f"assent-{name}-{os.getuid()}"
