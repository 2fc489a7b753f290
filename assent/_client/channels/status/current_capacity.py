"""Tells what a channel wallet can send and receive. This needs no keys."""

from __future__ import annotations

from contextlib import suppress

from assent._client.channels.stored_capacity import Capacity, read_capacity
from assent._client.payment_state.ledger import Ledger
from cluster.errors import ClusterError
from cluster.process.control_socket import process_at

__all__ = ["current_capacity"]

_SERVICE_S = 6.0
"""How long the wallet service may take before the stored figures are used."""


def current_capacity(ledger: Ledger, name: str) -> Capacity | None:
    """Return the figures that the running wallet service gets from the host, or else the stored ones, if any."""
    if ledger.party is not None and process_at(ledger.party.datadir.control_socket):
        from assent._client.channels.status.showing import list_through_service

        with suppress(ClusterError):  # the stored figures show their age
            if (listed := list_through_service(ledger.party.datadir, name, _SERVICE_S)) is not None:
                return Capacity(
                    name, listed.sendable_msat, listed.receivable_msat, ledger.now_ms(), listed.warnings
                )
    return read_capacity(ledger, name)
