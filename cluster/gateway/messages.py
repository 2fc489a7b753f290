"""`/letters`: a phone shows who it is, and speaks the same signed letters as every other device."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from cluster.gateway.connections import PhoneConnection, PhoneConnections
from cluster.gateway.server import Connection
from cluster.joining.gateway import (
    CHALLENGE_BYTES,
    FLOODED,
    NOT_KNOWN,
    REPLACED,
    who_answered,
)
from cluster.transport import SIGNATURE_BYTES, Allowance, AllowSet
from cluster.transport.bucket import DEFAULT_ALLOWANCE, PeerBuckets
from cluster.transport.listener import FLOODER_WAITS_S

__all__ = ["Counted", "MessageEndpoint", "Members"]

ANSWER_S = 15.0
"""So long a phone has to show who it is."""

SEND_S = 30.0
"""So long one letter may take to leave; then nobody reads there."""

TEXT = 1003
"""WebSocket's own code for a message of the wrong sort."""


@dataclass(slots=True)
class Counted:
    """What came to the door, and why some of it was turned away."""

    received: int = 0
    malformed: int = 0
    strangers: int = 0
    flooded: int = 0


class Members:
    """Who may come in: the identity keys of a roster, each for as long as it does not flood."""

    def __init__(self, coordinator: bytes, names: Mapping[bytes, str]) -> None:
        """`coordinator` is the identity key whose door this is; `names` has everybody who may come in."""
        self.counted = Counted()
        self.allowed = AllowSet(names)
        self._coordinator = coordinator

    async def admit(self, connection: Connection) -> bytes:
        """Challenge the caller; their identity key, or b"" after hanging up."""
        challenge = os.urandom(CHALLENGE_BYTES)
        await connection.send(challenge, ANSWER_S)
        answer = await connection.receive(ANSWER_S)
        identity = who_answered(answer, challenge, self._coordinator) if isinstance(answer, bytes) else b""
        if identity not in self.allowed:
            self.counted.strangers += 1
            await connection.end(NOT_KNOWN, "this cluster does not know this device")
            return b""
        if self.allowed.is_put_off(identity):
            await connection.end(FLOODED, "later")
            return b""
        connection.know()
        return identity


class MessageEndpoint:
    """Carries the letters of phones, within what each may send."""

    def __init__(
        self,
        members: Members,
        lines: PhoneConnections,
        *,
        allowance: Allowance = DEFAULT_ALLOWANCE,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._members, self._lines = members, lines
        self._allowance, self._clock = allowance, clock
        self._buckets: dict[bytes, PeerBuckets] = {}

    async def __call__(self, connection: Connection) -> None:
        """One phone, until it hangs up."""
        identity = await self._members.admit(connection)
        if not identity:
            return
        replaced = asyncio.Event()
        line = PhoneConnection(identity, replaced.set)
        self._lines.begin(line)
        acts = [
            asyncio.create_task(act)
            for act in (self._inwards(connection, line), self._outwards(connection, line), replaced.wait())
        ]
        try:
            await asyncio.wait(acts, return_when=asyncio.FIRST_COMPLETED)
        finally:
            self._lines.end(line)
            for act in acts:
                act.cancel()
        if replaced.is_set():
            await connection.end(REPLACED, "this device is on another line now")
        for result in await asyncio.gather(*acts, return_exceptions=True):
            if isinstance(result, Exception):  # a line that ended, most often; and no cancelled act
                raise result

    async def _outwards(self, connection: Connection, line: PhoneConnection) -> None:
        while True:
            await connection.send(await self._lines.next_of(line), SEND_S)

    async def _inwards(self, connection: Connection, line: PhoneConnection) -> None:
        counted = self._members.counted
        buckets = self._buckets.setdefault(line.identity, PeerBuckets(self._allowance, self._clock()))
        while True:
            data = await connection.receive(None)
            if not buckets.admit(len(data), self._clock()):
                counted.flooded += 1
                if buckets.floods:
                    self._members.allowed.put_off(line.identity, FLOODER_WAITS_S)
                    await connection.end(FLOODED, "too much")
                    return
            elif isinstance(data, str):
                counted.malformed += 1
                await connection.end(TEXT, "letters are binary")
                return
            elif len(data) <= SIGNATURE_BYTES:
                counted.malformed += 1
            else:
                counted.received += 1
                await self._lines.bring(line, data)
