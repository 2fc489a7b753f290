"""The `/table` endpoint: a phone pairs with the other devices while `assent start` or `member add` waits.

The phone is not in a roster yet, so its connection stays under the limits for unauthenticated callers. Messages
are encrypted and authenticated with the invitation's secret.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable

from cluster.features.pairing.protocol.gateway import NOT_KNOWN, PairingSeal
from cluster.features.phone.gateway.server import Connection
from cluster.protocol.keys.sealed import NONCE_BYTES

__all__ = ["PairingEndpoint"]

IDLE_S = 60.0
"""Seconds of silence after which a connection is closed. A pairing phone polls constantly, and reconnects."""

SEND_S = 30.0

PAUSE_S = 0.05
"""Seconds between two replies on one connection, since a small message can have a large reply."""


class PairingEndpoint:
    """A WebSocket handler that answers phones' encrypted pairing messages."""

    def __init__(self, answer: Callable[[bytes], bytes | None]) -> None:
        """The gateway's thread calls `answer` for each encrypted reply, which is None for an unknown invitation."""
        self._answer = answer

    @classmethod
    def of_invitation(cls, secret: bytes, receive: Callable[[bytes], bytes]) -> PairingEndpoint:
        """Return the handler for one invitation's `secret`, which calls `receive` with each decrypted message."""
        seal = PairingSeal(secret)

        def answer(sealed: bytes) -> bytes | None:
            message = seal.read_question(sealed)
            return None if message is None else seal.answer(receive(message), os.urandom(NONCE_BYTES))

        return cls(answer)

    async def __call__(self, connection: Connection) -> None:
        """Answer one phone's messages, one at a time, until its connection closes."""
        while True:
            sealed = await connection.receive(IDLE_S)
            reply = self._answer(sealed) if isinstance(sealed, bytes) else None
            if reply is None:
                await connection.end(NOT_KNOWN, "this invitation is not valid here")
                return
            await connection.send(reply, SEND_S)
            await asyncio.sleep(PAUSE_S)
