"""Restarts a device's processes in the middle of a command that goes on to ask its node about the others."""

from __future__ import annotations

import time

from assent._device.processes.processes import in_background, stop_device
from assent.events import Progress
from assent.node import Node
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.settings.config import read_config

__all__ = ["restart_device"]

_RECONNECT_S = 30.0
_POLL_S = 0.25

_RECENT_S = 15
"""A node that runs sends a heartbeat every five seconds."""


def restart_device(progress: Progress, datadir: DataDir, passphrase: bytes) -> None:
    """Run the device anew in the background, and wait some seconds for the nodes that it had heard from.

    Until they are back, its node would take them to be switched off, and would not know their policies.
    """
    heard = _heard_nodes(datadir)
    stop_device(datadir)
    in_background(progress, datadir, passphrase)
    deadline = time.monotonic() + _RECONNECT_S
    while heard - _heard_nodes(datadir) and time.monotonic() < deadline:
        time.sleep(_POLL_S)


def _heard_nodes(datadir: DataDir) -> set[str]:
    if read_config(datadir).role != "node" or not process_at(datadir.control_socket):
        return set()
    peers = Node(datadir).status().heads.peers
    return {peer.name for peer in peers if peer.heard_s is not None and peer.heard_s < _RECENT_S}
