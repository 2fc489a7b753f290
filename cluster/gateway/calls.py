"""Calls at the door: one question and one answer, on a connection of their own."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from threading import Thread

from cluster.errors import ClusterError
from cluster.gateway.messages import ANSWER_S, SEND_S, Members
from cluster.gateway.server import Connection
from cluster.joining.gateway import DONE, FLOODED, NOT_DONE

__all__ = ["CallEndpoint"]

AT_ONCE = 3
"""So many calls of one member, or of all strangers together, are worked on at one path."""

PAUSE_S = 0.1
"""So long an answered call keeps its place: it may have cost a write to the disk."""


class CallEndpoint:
    """Answers each call in a thread, as a disk or the wallet may be slow."""

    def __init__(self, members: Members | None, answer: Callable[[bytes, bytes], bytes]) -> None:
        """`answer` gets who calls and the question, and may raise a ClusterError; no `members`: anybody may call."""
        self._members, self._answer = members, answer
        self._open = Counter[bytes]()

    async def __call__(self, connection: Connection) -> None:
        """One call. The porch bounds strangers who have not asked yet; members have left it, and are bounded here."""
        who, question = b"", None
        if self._members is None:
            question = await connection.receive(ANSWER_S)
        elif not (who := await self._members.admit(connection)):
            return
        if self._open[who] >= AT_ONCE:
            await connection.end(FLOODED, "later")
            return
        self._open[who] += 1
        try:
            question = await connection.receive(ANSWER_S) if question is None else question
            asked = question.encode() if isinstance(question, str) else question
            await connection.send(await self._answered(who, asked), SEND_S)
            await asyncio.sleep(PAUSE_S)
        finally:
            self._open[who] -= 1

    def _answered(self, who: bytes, question: bytes) -> asyncio.Future[bytes]:
        """Not in the loop's own pool: a process that is told to stop would wait for that."""
        loop = asyncio.get_running_loop()
        found: asyncio.Future[bytes] = loop.create_future()

        def work() -> None:
            said = NOT_DONE + b"this went wrong at the door"
            try:
                said = DONE + self._answer(who, question)
            except ClusterError as error:
                said = NOT_DONE + str(error).encode()
            finally:
                with suppress(RuntimeError):  # the door has closed
                    loop.call_soon_threadsafe(found.set_result, said)

        Thread(target=work, daemon=True).start()
        return found
