"""Drives a phone's machine: one event at a time, whose records are on the disk before any of its letters leaves."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Protocol, TypeVar

from cluster.machine.step import Now, Step
from cluster.phone.world import Journal, World

__all__ = ["LONGEST_MS", "SIGNATURE_BYTES", "Machine", "Running"]

ENTROPY_BYTES = 32
SIGNATURE_BYTES = 64

LONGEST_MS = 500
"""A phone looks at its clock at least this often: it may have slept."""

Said = TypeVar("Said")


class Machine(Protocol):
    """A node or a person's device."""

    def start(self, now: Now, entropy: bytes) -> Step:
        """The first step after a start."""

    def receive(self, sender: bytes, message: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        """A letter arrived."""

    def tick(self, now: Now, entropy: bytes) -> Step:
        """Time has passed."""


def _nothing() -> dict[str, bytes]:
    return {}


class Running:
    """One machine over the phone's journal, on the line of one coordinator."""

    def __init__(
        self,
        machine: Machine,
        coordinator: bytes,
        journal: Journal,
        world: World,
        beside: Callable[[], dict[str, bytes]] = _nothing,
    ) -> None:
        """`beside` gives the things that are committed together with each step's records."""
        self._machine, self._coordinator = machine, coordinator
        self._journal, self._world, self._beside = journal, world, beside
        self._turn = asyncio.Lock()
        self._wake_at_ms: int | None = None

    async def do(self, act: Callable[[Now, bytes], Step]) -> Step:
        """Let the machine take one step, and carry it out."""

        def step(now: Now, entropy: bytes) -> tuple[Step, Step]:
            made = act(now, entropy)
            return made, made

        return await self.answer(step)

    async def answer(self, act: Callable[[Now, bytes], tuple[Said, Step | None]]) -> Said:
        """As `do`, for an act that also says something to the owner."""
        async with self._turn:
            self._journal.check()
            said, step = act(self._world.now(), self._world.random(ENTROPY_BYTES))
            if step is not None:
                await self._carry_out(step)
            return said

    async def letter(self, message: bytes) -> None:
        """The line brought a signature and a letter."""
        signature, msg = message[:SIGNATURE_BYTES], message[SIGNATURE_BYTES:]
        await self.do(
            lambda now, entropy: self._machine.receive(self._coordinator, msg, signature, now, entropy)
        )

    async def tick(self) -> int:
        """Time has passed; in how many milliseconds to come again."""
        if self._wake_at_ms is not None and self._world.now().monotonic_ms >= self._wake_at_ms:
            await self.do(self._machine.tick)
        if self._wake_at_ms is None:
            return LONGEST_MS
        return max(1, min(LONGEST_MS, self._wake_at_ms - self._world.now().monotonic_ms))

    async def _carry_out(self, step: Step) -> None:
        if step.store:
            await self._journal.commit(step.store, self._beside())
        for outgoing in step.send:
            if outgoing.addressee == self._coordinator:
                self._world.send(outgoing.signature + outgoing.letter)
        self._wake_at_ms = step.wake_at_ms
        if step.store or step.ask or step.notify:
            self._world.tell("step", {})
