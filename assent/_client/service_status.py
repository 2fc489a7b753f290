"""Tells whether a client's wallet service is running."""

from __future__ import annotations

from cluster.process.control_socket import process_at
from cluster.storage.datadir import DataDir

__all__ = ["runs_service"]


def runs_service(client: DataDir) -> bool:
    """Return True if the wallet service is running for the client in this data directory."""
    # A process of release 3 may still listen on the socket. It makes no lock file, and finishes no new payment.
    return client.service_lock_file.exists() and bool(process_at(client.control_socket))
