"""The gateway's WebSocket endpoint (URL path `/letters`) that relays signed messages to and from phones."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from cluster.features.pairing.protocol.gateway import (
    CHALLENGE_BYTES,
    FLOODED,
    NOT_KNOWN,
    REPLACED,
    who_answered,
)
from cluster.features.phone.gateway.connections import PhoneConnection, PhoneConnections
from cluster.features.phone.gateway.server import Connection
from cluster.io.transport import SIGNATURE_BYTES, Allowance, AllowSet
from cluster.io.transport.bucket import DEFAULT_ALLOWANCE, PeerBuckets
from cluster.io.transport.listener import FLOODER_WAITS_S

__all__ = ["Counters", "MessageEndpoint", "Members"]

ANSWER_S = 15.0
"""Seconds that a phone has to answer the authentication challenge."""

SEND_S = 30.0
"""Seconds that sending one message may take before the connection counts as stalled."""

TEXT = 1003
"""The WebSocket close code for an unsupported data type."""


@dataclass(slots=True)
class Counters:
    """The gateway's counters: messages accepted, and messages or callers rejected, by reason."""

    received: int = 0
    malformed: int = 0
    strangers: int = 0
    flooded: int = 0


class Members:
    """Authenticates callers by their roster identity keys, and temporarily locks out those that flood the gateway."""

    def __init__(self, coordinator: bytes, names: Mapping[bytes, str]) -> None:
        """Admit the identity keys in `names`. `coordinator` is the identity key of this gateway's coordinator."""
        self.counters = Counters()
        self.allowed = AllowSet(names)
        self._coordinator = coordinator

    async def admit(self, connection: Connection) -> bytes:
        """Have the caller sign a challenge, and return its identity key. If rejected, disconnect and return b""."""
        challenge = os.urandom(CHALLENGE_BYTES)
        await connection.send(challenge, ANSWER_S)
        answer = await connection.receive(ANSWER_S)
        identity = who_answered(answer, challenge, self._coordinator) if isinstance(answer, bytes) else b""
        if identity not in self.allowed:
            self.counters.strangers += 1
            await connection.end(NOT_KNOWN, "this cluster does not know this device")
            return b""
        if self.allowed.is_put_off(identity):
            await connection.end(FLOODED, "later")
            return b""
        connection.mark_authenticated()
        return identity


class MessageEndpoint:
    """A WebSocket handler that relays phones' messages, within each phone's rate limit."""

    def __init__(
        self,
        members: Members,
        connections: PhoneConnections,
        *,
        allowance: Allowance = DEFAULT_ALLOWANCE,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._members, self._connections = members, connections
        self._allowance, self._clock = allowance, clock
        self._buckets: dict[bytes, PeerBuckets] = {}

    async def __call__(self, connection: Connection) -> None:
        """Serve one phone until its connection closes."""
        identity = await self._members.admit(connection)
        if not identity:
            return
        replaced = asyncio.Event()
        queues = PhoneConnection(identity, replaced.set)
        self._connections.begin(queues)
        tasks = [
            asyncio.create_task(task)
            for task in (
                self._receive_loop(connection, queues),
                self._send_loop(connection, queues),
                replaced.wait(),
            )
        ]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            self._connections.end(queues)
            for task in tasks:
                task.cancel()
        if replaced.is_set():
            await connection.end(REPLACED, "this device has opened a newer connection")
        for result in await asyncio.gather(*tasks, return_exceptions=True):
            # usually a closed connection; a cancelled task is not an Exception
            if isinstance(result, Exception):
                raise result

    async def _send_loop(self, connection: Connection, queues: PhoneConnection) -> None:
        while True:
            await connection.send(await self._connections.next_outbound(queues), SEND_S)

    async def _receive_loop(self, connection: Connection, queues: PhoneConnection) -> None:
        counters = self._members.counters
        buckets = self._buckets.setdefault(queues.identity, PeerBuckets(self._allowance, self._clock()))
        while True:
            data = await connection.receive(None)
            if not buckets.admit(len(data), self._clock()):
                counters.flooded += 1
                if buckets.floods:
                    self._members.allowed.put_off(queues.identity, FLOODER_WAITS_S)
                    await connection.end(FLOODED, "rate limit exceeded")
                    return
            elif isinstance(data, str):
                counters.malformed += 1
                await connection.end(TEXT, "messages must be binary")
                return
            elif len(data) <= SIGNATURE_BYTES:
                counters.malformed += 1
            else:
                counters.received += 1
                await self._connections.enqueue(queues, data)
