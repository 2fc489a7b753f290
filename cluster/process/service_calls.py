"""Passes devices' requests from a running coordinator to the wallet service on the same device."""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from queue import SimpleQueue
from threading import Thread

from cluster.coordinator.coordinator import Coordinator
from cluster.errors import AuthenticationError, ClusterError, StateError, Waiting
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import Arrived
from cluster.process.control_socket import control_call
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.wallet_relay import MAX_RELAYED_BYTES, WalletRelay, WalletRelayReply

__all__ = ["ServiceCalls", "call_service"]

ANSWER_S = 50


def call_service(coordinator: DataDir, request: bytes) -> bytes:
    """Send a device's signed request to the wallet service beside this coordinator, and return the signed answer."""
    device = DataDir(coordinator.root.parent, coordinator.network)
    client = device.beside("client")
    if not client.path.exists() and device.beside("coordinator").path == coordinator.path:
        client = device  # a device that replaced a coordinator and a client has no node
    try:
        reply = control_call(client.control_socket, {"errand": request.hex()}, ANSWER_S)
    except StateError:
        raise StateError(
            "the wallet service is not running; run `assent run` on the device that ran `assent start`",
            code="not-running",
        ) from None
    except Waiting:
        raise Waiting("the wallet is still syncing with the chain; try again later", code="syncing") from None
    return bytes.fromhex(str(reply["answer"]))


class ServiceCalls:
    """Calls the wallet service for nodes' owners. Each call has a thread, so the event loop never waits for one.

    It has the methods of `Links` only so that a finished call wakes the event loop.
    """

    def __init__(self, coordinator: Coordinator, call: Callable[[bytes], bytes]) -> None:
        self._coordinator, self._call = coordinator, call
        self._finished = SimpleQueue[tuple[Message, WalletRelayReply]]()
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
            do(partial(self._coordinator.answer_wallet_request, *self._finished.get()))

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
            reply = self._reply_to(message.body.request)
        finally:
            self._finished.put((message, reply))
            self.wake()

    def _reply_to(self, request: bytes) -> WalletRelayReply:
        try:
            answer = self._call(request)
        except Waiting:
            return WalletRelayReply("timeout")
        except AuthenticationError:
            return WalletRelayReply("unreadable")
        except ClusterError:
            return WalletRelayReply("no-service")
        if len(answer) > MAX_RELAYED_BYTES:
            return WalletRelayReply("unreadable")
        return WalletRelayReply("answered", answer)
