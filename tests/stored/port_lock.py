"""A cross-process lock for the fixed ports of stored clusters."""

from __future__ import annotations

import fcntl
import os
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

FREE_S = 30.0
"""How long to wait for another program to release the port."""


@contextmanager
def alone_at(endpoint: str) -> Iterator[None]:
    """Wait for other tests that use this port, and fail if another program keeps it."""
    port = int(endpoint.rpartition(":")[2])
    # Not in TMPDIR: two runs may have different ones.
    with Path(f"/tmp/assent-port-{port}-{os.getuid()}").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        ends = time.monotonic() + FREE_S
        while not is_free(port):
            if time.monotonic() > ends:
                pytest.fail(
                    f"{endpoint} is taken, and this archive's coordinator must listen there", pytrace=False
                )
            time.sleep(0.2)
        yield


def is_free(port: int) -> bool:
    """Return True if this loopback port can be bound."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True
