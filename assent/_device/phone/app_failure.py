"""Asks a running coordinator whether it has had to go on without its listener for the Android app."""

from __future__ import annotations

from contextlib import suppress

from assent.node import Coordinator
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at

__all__ = ["OPEN_THE_PORT", "app_failure"]

OPEN_THE_PORT = (
    "stop what uses that port, or allow it in the system service (`assent pages run-a-node`), or choose another "
    "with `assent phone setup`; the coordinator keeps trying"
)


def app_failure(coordinator: DataDir) -> str:
    """Return why the running coordinator cannot listen for the app, or ""."""
    if process_at(coordinator.control_socket):
        with suppress(ClusterError):
            gateway = Coordinator(coordinator).status().door
            return "" if gateway is None else gateway.app_failure
    return ""
