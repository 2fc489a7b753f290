"""The connection between an inviter and a newcomer, kept alive by a thread while the user is at a prompt."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager

from cluster.errors import PeerError
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.io.transport import NodeEndpoint
from cluster.io.transport.connector import LinkState
from cluster.io.transport.pairing import PairingConnection, PairingListener
from cluster.io.transport.polling import Polling
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.unsigned import UNSIGNED, Relayed, read_unsigned

__all__ = ["Line", "calling", "listening", "relayed"]

POLL_S = 0.2
REPLY_S = 2.0
LAST_MESSAGE_S = 8.0

Exchange = Callable[[bytes], bytes | None]
"""Sends this side's message, and returns the other side's, or None if no reply came."""


class Line:
    """Repeats `outgoing` to the other side, and keeps its newest message in `incoming`."""

    def __init__(self, exchange: Exchange, outgoing: bytes = b"") -> None:
        self.outgoing, self.incoming = outgoing, b""
        self.has_connected = False
        self.is_refused: Callable[[], bool] = lambda: False
        self.may_connect: Callable[[], bool] = lambda: False
        """Returns False once an attempt to connect has found nothing at the address."""
        self._exchange, self._delivered = exchange, b""
        self._heard_at_s = time.monotonic()
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    @property
    def silent_s(self) -> float:
        """The seconds since the last reply."""
        return time.monotonic() - self._heard_at_s

    def ask(self, message: bytes) -> bytes:
        """Make `message` the one to repeat, pause briefly, and return the other side's newest."""
        self.outgoing = message
        time.sleep(POLL_S / 2)
        return self.incoming

    def deliver(self, message: bytes) -> None:
        """Send a last message, and wait a few seconds at most for that to succeed."""
        deadline = time.monotonic() + LAST_MESSAGE_S
        while self._delivered != message and self.has_connected and time.monotonic() < deadline:
            self.ask(message)

    def close(self) -> None:
        """Stop the thread."""
        self._stop.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._stop.is_set():
            message = self.outgoing
            if (reply := self._exchange(message)) is not None:
                self.incoming, self._delivered, self._heard_at_s = reply, message, time.monotonic()
                self.has_connected = True
            self._stop.wait(POLL_S)


@contextmanager
def relayed(
    endpoint: str, server_key: bytes, secret_key: bytes, socks: str, outgoing: bytes = b""
) -> Iterator[Line]:
    """Yield a line through the coordinator at `endpoint`, which knows an invitation with the key `secret_key`."""
    state = LinkState.CONNECTING
    is_dialling = True
    polling = Polling()
    sent = outgoing

    def exchange(message: bytes) -> bytes | None:
        nonlocal state, is_dialling, sent
        is_dialling = connection.is_dialling()
        state, deadline = connection.state, time.monotonic() + REPLY_S
        while state is LinkState.CONNECTED and time.monotonic() < deadline:
            # A changed message goes at once, because the line takes the next reply as its receipt.
            if polling.take_turn(connection.handshakes, time.monotonic()) or message != sent:
                connection.send(encode(Relayed(message)), UNSIGNED)
                sent = message
            for frame in reversed(connection.receive()):
                if isinstance(reply := read_unsigned(frame.letter, frame.signature), Relayed):
                    polling.note_reply()
                    return reply.message
            time.sleep(0.02)
        return None

    with (
        closing(NodeEndpoint(endpoint, server_key, secret_key, socks=socks)) as connection,
        closing(Line(exchange, outgoing)) as line,
    ):
        line.is_refused = lambda: state is LinkState.REFUSED
        line.may_connect = lambda: is_dialling or state is not LinkState.CONNECTING
        yield line


@contextmanager
def calling(invitation: Invitation, socks: str, outgoing: bytes) -> Iterator[Line]:
    """Yield the inviter's line to a new coordinator, which will listen at the invitation's address."""

    def exchange(message: bytes) -> bytes | None:
        try:
            return connection.ask(message, REPLY_S)
        except PeerError:
            return None

    with (
        PairingConnection(
            invitation.endpoint, invitation.line_key.public, os.urandom(32), socks
        ) as connection,
        closing(Line(exchange, outgoing)) as line,
    ):
        yield line


@contextmanager
def listening(invitation: Invitation, bind: str) -> Iterator[Line]:
    """Yield a new coordinator's line to its inviter. Raise ConfigError if it cannot listen at `bind`."""

    def exchange(message: bytes) -> bytes | None:
        heard: list[bytes] = []

        def reply(request: bytes) -> bytes:
            heard.append(request)
            return message

        listener.answer(reply, int(POLL_S * 1000))
        return heard[0] if heard else None

    with (
        PairingListener(bind, invitation.line_key.secret, invitation.endpoint) as listener,
        closing(Line(exchange)) as line,
    ):
        yield line
