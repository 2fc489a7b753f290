"""Runs a coordinator's calls to wallet services in threads, and brings their outcomes back to its event loop."""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from queue import SimpleQueue
from threading import Thread

from cluster.coordinator.coordinator import Coordinator
from cluster.io.transport import Arrived
from cluster.process.service_replies import reply_of
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.wallet_relay import WalletRelay, WalletRelayReply

__all__ = ["ServiceCalls"]


class ServiceCalls:
    """Calls the wallet service for nodes' owners. Each call has a thread, so the event loop never waits for one.

    It has the methods of `Links` only so that a finished call wakes the event loop.
    """

    def __init__(self, coordinator: Coordinator, call: Callable[[bytes], bytes]) -> None:
        self._coordinator, self._call = coordinator, call
        self._finished = SimpleQueue[Callable[[Now, bytes], Step]]()
        self._reader, self._writer = socket.socketpair()
        self._reader.setblocking(False)

    def start_new(self) -> None:
        """Start a call for each request that the coordinator has queued."""
        for message in self._coordinator.wallet_requests.take_new():
            Thread(target=self._work, args=(message,), daemon=True).start()

    def deliver(self, do: Callable[[Callable[[Now, bytes], Step]], object]) -> None:
        """Have the coordinator send the outcome of each finished call. `do` is `Driver.do`."""
        with suppress(BlockingIOError):
            self._reader.recv(4096)
        while not self._finished.empty():
            do(self._finished.get())

    def in_loop(self, act: Callable[[Turn], None]) -> None:
        """Have the next `deliver` run `act` at the coordinator. Any thread may call this."""
        self._finished.put(partial(self._coordinator.visited, act))
        self.wake()

    def wake(self) -> None:
        """Wake the event loop. Any thread may call this."""
        with suppress(OSError):  # the coordinator has stopped
            self._writer.send(b"\0")

    def pollables(self) -> tuple[int, ...]:
        """Return the file descriptor that becomes readable when a call finishes."""
        return (self._reader.fileno(),)

    def receive(self) -> list[Arrived]:
        """Return no messages: no peer is connected here."""
        return []

    def send(self, addressee: bytes, letter: bytes, signature: bytes) -> bool:
        """Return False: no peer is connected here."""
        return False

    def close(self) -> None:
        """Stop reporting finished calls."""
        self._reader.close()
        self._writer.close()

    def _work(self, message: Message) -> None:
        assert isinstance(message.body, WalletRelay)
        reply = WalletRelayReply("no-service")
        try:
            reply = reply_of(partial(self._call, message.body.request))
        finally:
            self._finished.put(partial(self._coordinator.answer_wallet_request, message, reply))
            self.wake()
