"""Request/response endpoints of the gateway. Each call uses its own WebSocket connection."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from threading import Thread

from cluster.errors import ClusterError
from cluster.features.pairing.protocol.gateway import DONE, FLOODED, NOT_DONE, failure_reply
from cluster.features.phone.gateway.messages import ANSWER_S, SEND_S, Members
from cluster.features.phone.gateway.server import Connection

__all__ = ["CallEndpoint"]

AT_ONCE = 3
"""Maximum concurrent calls on one path, for each roster member and for all unauthenticated callers together."""

PAUSE_S = 0.1
"""Seconds for which a finished call still counts against `AT_ONCE`, to limit how often callers cause disk writes."""


class CallEndpoint:
    """A WebSocket handler that answers one request in a separate thread, because the disk or the wallet may be slow."""

    def __init__(self, members: Members | None, answer: Callable[[bytes, bytes], bytes]) -> None:
        """Create the endpoint.

        `answer` takes the caller's identity key and the request, and may raise ClusterError. If `members` is
        None, callers are not authenticated.
        """
        self._members, self._answer = members, answer
        self._open = Counter[bytes]()

    async def __call__(self, connection: Connection) -> None:
        """Read one request and send its reply. Turn away a caller that already has `AT_ONCE` calls in progress."""
        caller, request = b"", None
        if self._members is None:
            request = await connection.receive(ANSWER_S)
        elif not (caller := await self._members.admit(connection)):
            return
        if self._open[caller] >= AT_ONCE:
            await connection.end(FLOODED, "later")
            return
        self._open[caller] += 1
        try:
            request = await connection.receive(ANSWER_S) if request is None else request
            payload = request.encode() if isinstance(request, str) else request
            await connection.send(await self._reply_in_thread(caller, payload), SEND_S)
            await asyncio.sleep(PAUSE_S)
        finally:
            self._open[caller] -= 1

    def _reply_in_thread(self, caller: bytes, request: bytes) -> asyncio.Future[bytes]:
        """Compute the reply in a daemon thread, which, unlike asyncio's executor, does not delay process exit."""
        loop = asyncio.get_running_loop()
        future: asyncio.Future[bytes] = loop.create_future()

        def work() -> None:
            reply = NOT_DONE + b"internal error in the gateway"
            try:
                reply = DONE + self._answer(caller, request)
            except ClusterError as error:
                reply = failure_reply(error)
            finally:
                with suppress(RuntimeError):  # the gateway has closed
                    loop.call_soon_threadsafe(future.set_result, reply)

        Thread(target=work, daemon=True).start()
        return future
