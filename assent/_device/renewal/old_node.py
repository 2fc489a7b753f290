"""Stops the node that still runs with a device's old seed phrase."""

from __future__ import annotations

import os
import signal
from contextlib import suppress

from assent._device.directory.locating import RETIRED
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at

__all__ = ["stop_retired", "STOP_S"]


STOP_S = 20.0


def stop_retired(datadir: DataDir) -> bool:
    """Stop the node of a device's old seed phrase, and return True if it was running."""
    retired = datadir.beside(RETIRED)
    if not (pid := process_at(retired.control_socket)):
        return False
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGTERM)
    if retired.is_readable():
        retired.lock(STOP_S).release()
    return True
