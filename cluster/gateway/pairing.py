"""`/table`: a phone meets the other devices there, while `assent start` waits for them.

It is not known yet, so nobody here ever counts as known: who has the invitation may speak, sealed under its secret.
"""

from __future__ import annotations

import os
from collections.abc import Callable

from cluster.gateway.server import Connection
from cluster.joining.gateway import NOT_KNOWN, PairingSeal
from cluster.keys.sealed import NONCE_BYTES

__all__ = ["PairingEndpoint"]

IDLE_S = 60.0
"""A phone at the table asks every moment; one that is silent for so long dials again."""

SEND_S = 30.0


class PairingEndpoint:
    """Answers the phones of one invitation."""

    def __init__(self, secret: bytes, receive: Callable[[bytes], bytes]) -> None:
        """`hear` takes one message and gives the answer; it is called in the door's thread."""
        self._seal, self._receive = PairingSeal(secret), receive

    async def __call__(self, connection: Connection) -> None:
        """One phone: one question, one answer, until it hangs up."""
        while True:
            sealed = await connection.receive(IDLE_S)
            message = self._seal.read_question(sealed) if isinstance(sealed, bytes) else None
            if message is None:
                await connection.end(NOT_KNOWN, "this invitation is not good here")
                return
            await connection.send(self._seal.answer(self._receive(message), os.urandom(NONCE_BYTES)), SEND_S)
