"""Run `assent` so that it pairs and connects only through the phones' gateway.

python gateway_launcher.py ws://HOST:PORT ARGUMENTS...
"""

from __future__ import annotations

import os
import socket
import sys
import threading
import time
from collections import deque
from contextlib import suppress

from websockets.exceptions import WebSocketException
from websockets.sync.client import ClientConnection, connect

from assent._device.joining import driver, join
from assent._device.processes import program
from cluster.errors import PeerError
from cluster.features.pairing.protocol.gateway import PairingSeal, answer_to
from cluster.io.transport import SIGNATURE_BYTES, Frame, check_size
from cluster.io.transport.connector import LinkState
from cluster.main import serving_node


class GatewayEndpoint:
    """A WebSocket replacement for `cluster.io.transport.NodeEndpoint` that reconnects when the connection drops."""

    def __init__(self, url, coordinator, identity) -> None:
        self._url, self._coordinator, self._identity = url, coordinator, identity
        self._line: ClientConnection | None = None
        self._arrived: deque[bytes] = deque()
        self._reader, self._writer = socket.socketpair()
        self._closed = False
        threading.Thread(target=self._run, daemon=True).start()

    @property
    def state(self) -> LinkState:
        return LinkState.CONNECTING if self._line is None else LinkState.CONNECTED

    def connected(self) -> bool:
        return self._line is not None

    def pollables(self) -> tuple[int, ...]:
        return (self._reader.fileno(),)

    def receive(self) -> list[Frame]:
        self._reader.setblocking(False)
        with suppress(BlockingIOError):
            self._reader.recv(4096)
        taken = [self._arrived.popleft() for _ in range(len(self._arrived))]
        return [Frame(b"", data[SIGNATURE_BYTES:], data[:SIGNATURE_BYTES]) for data in taken]

    def send(self, message: bytes, signature: bytes) -> bool:
        check_size(message, signature)
        line = self._line
        if line is None:
            return False
        try:
            line.send(signature + message)
        except WebSocketException:
            return False
        return True

    def close(self) -> None:
        self._closed = True

    def _run(self) -> None:
        while not self._closed:
            with (
                suppress(OSError, WebSocketException),
                connect(f"{self._url}/letters", max_size=None, compression=None) as line,
            ):
                line.send(answer_to(line.recv(), self._coordinator, self._identity))
                self._line = line
                for data in line:
                    self._arrived.append(data)
                    self._writer.send(b"!")
            self._line = None
            time.sleep(0.2)


class GatewayPairingConnection:
    """A WebSocket replacement for `cluster.io.transport.pairing.PairingConnection`."""

    def __init__(self, url, secret) -> None:
        self._url, self._seal = f"{url}/table", PairingSeal(secret)

    def ask(self, message: bytes, patience_s: float) -> bytes:
        try:
            with connect(self._url, compression=None) as line:
                line.send(self._seal.question(message, os.urandom(24)))
                answer = self._seal.read_answer(line.recv(timeout=patience_s))
        except (OSError, WebSocketException):
            answer = None
        if answer is None:
            time.sleep(0.1)
            raise PeerError("nobody answers")
        return answer

    def __enter__(self):
        return self

    def __exit__(self, *error: object) -> None:
        """Do nothing: each request uses its own connection."""


def main() -> None:
    url, *arguments = sys.argv[1:]
    for module in (join, driver):
        module.connect = lambda invitation, endpoint="", socks="": GatewayPairingConnection(
            url, invitation.secret
        )
    program.program = lambda: [sys.executable, __file__, url]

    def connected(party, rescuers, keys, stack):
        [coordinator] = [entry.identity for entry in party.coordinators]
        endpoint = GatewayEndpoint(url, coordinator, keys.identity())
        stack.callback(endpoint.close)
        return {coordinator: endpoint}

    serving_node._connected = connected
    from assent.cli.commands import run

    sys.exit(run(arguments))


if __name__ == "__main__":
    main()
