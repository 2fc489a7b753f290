"""The `/probe` endpoint, with which the owner tests that a public address leads to this very gateway."""

from __future__ import annotations

import os

from cluster.features.phone.gateway.server import Connection

__all__ = ["PROBE_BYTES", "PROBE_PATH", "ProbeEndpoint"]

PROBE_PATH = "/probe"
PROBE_BYTES = 16

_SEND_S = 5.0


class ProbeEndpoint:
    """A WebSocket handler that sends the same random bytes to every caller. They are no secret and grant nothing."""

    def __init__(self) -> None:
        self._mark = os.urandom(PROBE_BYTES)

    async def __call__(self, connection: Connection) -> None:
        """Send the bytes, without reading anything."""
        await connection.send(self._mark, _SEND_S)
