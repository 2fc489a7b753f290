"""One non-blocking connection to a Lightning peer, with bounds on its memory and on the work that it causes."""

from __future__ import annotations

import socket
from contextlib import suppress

from cluster.io.transport import Bucket
from lightning.wire.codec import WireError
from lightning.wire.messages import Message
from lightning.wire.session import Session

LINGER_S = 5.0
"""How long a connection that we ended stays, so that the peer gets our last messages."""

_READ_BYTES, _PARTNER_READ_BYTES = 4096, 64 * 1024
"""The most that is read in one turn of the event loop."""

_PER_SECOND, _AT_ONCE, _MESSAGE_COST = 64 * 1024, 512 * 1024, 256
"""A peer's allowance, in bytes that it sends or makes us send. A peer that has used it up is not read for a while."""

_PARTNER_DISCOUNT = 16
"""A peer with a channel may send this many times as much: about 500 payments a second."""


def reason_of(error: OSError) -> str:
    """Return the reason for a failed system call, as part of a line."""
    return error.strerror.lower() if error.strerror else str(error)


class PeerSocket:
    """A socket and its session. `dialled` is the node id that we called, or None if the peer called from `source`."""

    def __init__(
        self,
        connection: socket.socket,
        session: Session,
        now_s: float,
        dialled: bytes | None,
        source: str = "",
    ) -> None:
        connection.setblocking(False)
        with suppress(OSError):  # some systems refuse it if the peer has already hung up
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket, self.session, self.dialled, self.source = connection, session, dialled, source
        self.started_s = now_s
        self.announced: bytes | None = None
        """The peer's node id, once the host has been told of this connection."""
        self.is_partner = self.is_direct = False
        self._allowance = Bucket(_PER_SECOND, _AT_ONCE, now_s)

    def may_read(self, now_s: float) -> bool:
        """Return True unless the peer has used up its allowance."""
        return self._allowance.refill(now_s) > 0

    def only_waits(self, now_s: float) -> bool:
        """Return True if the handshake is done, all is sent, and the peer may send more."""
        return self.announced is not None and not self.session.outgoing and self.may_read(now_s)

    def read(self, now_s: float) -> list[Message]:
        """Return the messages that have arrived. Raise WireError if the connection must end."""
        session, messages = self.session, []
        if data := self._take(now_s):
            count, unsent = session.message_count, len(session.outgoing)
            messages = session.receive(data, now_s)
            replied = len(session.outgoing) - unsent
            self._spend(replied + _MESSAGE_COST * (session.message_count - count))
        session.tick(now_s)
        self.flush()
        return messages

    def flush(self) -> None:
        """Send as much as the socket takes."""
        unsent = self.session.outgoing
        try:
            if unsent:
                del unsent[: self.socket.send(unsent)]
        except BlockingIOError:
            pass
        except OSError:
            unsent.clear()  # `read` reports the end, after the peer's last messages
            with suppress(OSError):
                self.socket.shutdown(socket.SHUT_RDWR)

    def drain(self, now_s: float) -> bool:
        """Send what is left, and discard input. Return True once the peer has hung up.

        Closing a socket that has unread input resets the connection, and the peer could lose our last message.
        """
        self.flush()
        if not self.session.outgoing:
            with suppress(OSError):
                self.socket.shutdown(socket.SHUT_WR)
        try:
            self._take(now_s)
        except WireError:
            return True
        return False

    def _take(self, now_s: float) -> bytes:
        if not self.may_read(now_s):
            return b""
        try:
            data = self.socket.recv(_PARTNER_READ_BYTES if self.is_partner else _READ_BYTES)
        except BlockingIOError:
            return b""
        except ConnectionResetError:
            data = b""
        except OSError as error:
            raise WireError(f"the connection was lost ({reason_of(error)})") from None
        if not data:
            is_early = self.session.peer is None
            raise WireError(
                "the peer hung up" + (" in the handshake; is its node id right?" if is_early else "")
            )
        self._spend(len(data))
        return data

    def _spend(self, cost: int) -> None:
        self._allowance.spend(cost / _PARTNER_DISCOUNT if self.is_partner else cost)
