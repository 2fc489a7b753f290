"""The `/table` endpoint: a phone pairs with the other devices while `assent start` waits for them.

The phone is not in a roster yet, so its connection stays under the limits for unauthenticated callers. Messages
are encrypted and authenticated with the invitation's secret.
"""

from __future__ import annotations

import os
from collections.abc import Callable

from cluster.gateway.server import Connection
from cluster.joining.gateway import NOT_KNOWN, PairingSeal
from cluster.keys.sealed import NONCE_BYTES

__all__ = ["PairingEndpoint"]

IDLE_S = 60.0
"""Seconds of silence after which a connection is closed. A pairing phone polls constantly, and reconnects."""

SEND_S = 30.0


class PairingEndpoint:
    """A WebSocket handler that decrypts phones' pairing messages, passes them on and encrypts the replies."""

    def __init__(self, secret: bytes, receive: Callable[[bytes], bytes]) -> None:
        """Encrypt with `secret` from the pairing invitation. The gateway's thread calls `receive` for each reply."""
        self._seal, self._receive = PairingSeal(secret), receive

    async def __call__(self, connection: Connection) -> None:
        """Answer one phone's messages, one at a time, until its connection closes."""
        while True:
            sealed = await connection.receive(IDLE_S)
            message = self._seal.read_question(sealed) if isinstance(sealed, bytes) else None
            if message is None:
                await connection.end(NOT_KNOWN, "this invitation is not valid here")
                return
            await connection.send(self._seal.answer(self._receive(message), os.urandom(NONCE_BYTES)), SEND_S)
