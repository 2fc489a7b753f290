"""Drives a phone's state machine one event at a time, storing each step's records before sending its messages."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Protocol

from cluster.features.phone.device.device import coordinator_of, other_gateway
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.roster.roster import Roster

__all__ = ["LONGEST_MS", "SIGNATURE_BYTES", "Machine", "Running"]

ENTROPY_BYTES = 32
SIGNATURE_BYTES = 64

LONGEST_MS = 500
"""The longest time between ticks. It is short because the phone may have slept in between."""


class Machine(Protocol):
    """The state machine of a node or an approver."""

    roster: Roster

    @property
    def next_roster(self) -> Roster | None:
        """The roster with which the machine must be rebuilt, or None."""

    def start(self, now: Now, entropy: bytes) -> Step:
        """Start the state machine, and return the records to store and the messages to send."""

    def receive(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        """Process a signed message."""

    def tick(self, now: Now, entropy: bytes) -> Step:
        """Run the timers that are due."""


def _nothing() -> dict[str, bytes]:
    return {}


class Running:
    """Runs a phone's node or approver: it saves each step's records, then sends its messages to the coordinator."""

    def __init__(
        self,
        build: Callable[[Roster, bytes], Machine],
        roster: Roster,
        journal: Journal,
        world: PhoneHost,
        beside: Callable[[], dict[str, bytes]] = _nothing,
    ) -> None:
        """Call `build(roster, rescuer)` for the machine, now and whenever the roster changes.

        The key-value pairs that `beside()` returns are saved along with every batch of records.
        """
        self._build, self._machine = build, build(roster, b"")
        self.rescuer = b""
        """The identity key of the member that stands in for the coordinator in a rescue. It is never stored."""
        self.coordinator = coordinator_of(journal, roster)
        """The identity key of the gateway's coordinator. Once that is removed, this is empty and nothing is sent."""
        self.other = other_gateway(journal, roster)
        """A second gateway, so that one coordinator cannot hide a freeze, or None."""
        self._journal, self._world, self._extra_values = journal, world, beside
        self._lock = asyncio.Lock()
        self._wake_at_ms: int | None = None

    async def do(self, act: Callable[[Now, bytes], Step]) -> Step:
        """Call `act(now, entropy)` to advance the state machine, then store the resulting records and send messages."""

        def step(now: Now, entropy: bytes) -> tuple[Step, Step]:
            result = act(now, entropy)
            return result, result

        return await self.answer(step)

    async def answer[Reply](self, act: Callable[[Now, bytes], tuple[Reply, Step | None]]) -> Reply:
        """Advance the state machine like `do`, for an `act` that returns (reply, step). Return the reply."""
        async with self._lock:
            self._journal.check()
            reply, step = act(self._world.now(), self._world.random(ENTROPY_BYTES))
            if step is not None:
                await self._carry_out(step)
            while (roster := self._machine.next_roster) is not None:
                await self._rebuild(roster)
            return reply

    async def restart(self, rescuer: bytes = b"") -> None:
        """Rebuild the machine from its records, for another coordinator, or for a member that leads a rescue."""
        async with self._lock:
            self._journal.check()
            self.rescuer = rescuer
            await self._rebuild(self._machine.roster)

    async def _rebuild(self, roster: Roster) -> None:
        if not roster.standing(self.rescuer).may_act:
            self.rescuer = b""
        self._machine = self._build(roster, self.rescuer)
        self.coordinator = self.rescuer or coordinator_of(self._journal, roster)
        other = None if self.rescuer else other_gateway(self._journal, roster)
        if other != self.other:
            self.other = other
            self._world.connect_other("" if other is None else other.where)
        await self._carry_out(self._machine.start(self._world.now(), self._world.random(ENTROPY_BYTES)))

    def coordinator_at(self, *, is_other: bool) -> bytes:
        """Return the identity key of the coordinator at one of the two gateways, or b"" if there is none."""
        if not is_other:
            return self.coordinator
        return b"" if self.other is None else self.other.coordinator

    async def receive(self, message: bytes, *, is_other: bool = False) -> None:
        """Pass a message from a coordinator, prefixed with its signature, to the phone's state machine."""
        signature, msg = message[:SIGNATURE_BYTES], message[SIGNATURE_BYTES:]

        def act(now: Now, entropy: bytes) -> tuple[None, Step | None]:
            sender = self.coordinator_at(is_other=is_other)
            return None, self._machine.receive(sender, msg, signature, now, entropy) if sender else None

        await self.answer(act)

    async def tick(self) -> int:
        """Run the machine's timers if they are due. Return the milliseconds until the next call."""
        if self._wake_at_ms is not None and self._world.now().monotonic_ms >= self._wake_at_ms:
            await self.do(self._machine.tick)
        if self._wake_at_ms is None:
            return LONGEST_MS
        return max(1, min(LONGEST_MS, self._wake_at_ms - self._world.now().monotonic_ms))

    async def _carry_out(self, step: Step) -> None:
        if step.store:
            await self._journal.commit(step.store, self._extra_values())
        for outgoing in step.send:
            if outgoing.addressee == self.coordinator:
                self._world.send(outgoing.signature + outgoing.letter)
            elif outgoing.addressee == self.coordinator_at(is_other=True):
                self._world.send_other(outgoing.signature + outgoing.letter)
        self._wake_at_ms = step.wake_at_ms
        if step.store or step.ask or step.notify:
            self._world.tell("step", {})
