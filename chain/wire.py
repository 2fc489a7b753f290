"""A line-based connection to a server over TCP or TLS, with a CA-signed or pinned certificate."""

from __future__ import annotations

import select
import socket
import ssl
import time
from hashlib import sha256

from chain.connection import parsing_reply
from chain.connector import DIRECT, Connector, join_address
from chain.source import ChainFault
from chain.tls import client_context

_MOST_BYTES = 64 * 1024 * 1024
_WAIT_S = 10.0


class TextConnection:
    """A TCP or TLS connection that exchanges newline-terminated messages, as the Electrum protocol does.

    If `pinned` is set, it must be the SHA-256 of the server's TLS certificate. Otherwise a CA must have signed
    the certificate.
    """

    def __init__(
        self, host: str, port: int, *, secure: bool, pinned: bytes = b"", connector: Connector = DIRECT
    ) -> None:
        self.where, self._buffer = join_address(host, port), b""
        self._wait_s = connector.timeout_s(host, _WAIT_S)
        try:
            self._socket = connector.connect(host, port, self._wait_s)
        except OSError as error:
            raise ChainFault(f"no connection to {self.where}: {error.strerror or error}") from None
        with parsing_reply(self.where):
            if secure:
                self._socket = self._start_tls(self._socket, host, pinned)

    def _start_tls(self, plain: socket.socket, host: str, pinned: bytes) -> socket.socket:
        context = client_context()
        if pinned:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        try:
            secured = context.wrap_socket(plain, server_hostname=host)
        except ssl.SSLCertVerificationError as error:
            plain.close()
            raise ChainFault(
                f"{self.where}: the TLS certificate is not signed by a trusted authority ({error.verify_message}); "
                "if it is the right one, give its SHA-256 with `assent chain use URL --certificate HEX`"
            ) from None
        except ssl.SSLError as error:
            plain.close()
            raise ChainFault(
                f"{self.where}: TLS failed ({error.reason}); a server without TLS needs tcp://"
            ) from None
        fingerprint = sha256(secured.getpeercert(binary_form=True) or b"").digest()
        if pinned and fingerprint != pinned:
            secured.close()
            raise ChainFault(
                f"{self.where}: the certificate does not match the pinned one; its SHA-256 is {fingerprint.hex()}"
            )
        return secured

    def send(self, data: bytes) -> None:
        """Send all of `data`."""
        with parsing_reply(self.where):
            self._socket.settimeout(self._wait_s)
            self._socket.sendall(data)

    def is_quiet(self, for_s: float) -> bool:
        """Return True if no data arrives within `for_s` seconds."""
        pending = self._socket.pending() if isinstance(self._socket, ssl.SSLSocket) else 0
        with parsing_reply(self.where):
            poll = select.poll()  # `select` fails once a flood of connections has taken 1,024 descriptors
            poll.register(self._socket, select.POLLIN)
            return not (self._buffer or pending or poll.poll(1000 * max(0.0, for_s)))

    def receive(self, end: float) -> bytes:
        """Return the next line. Raise ChainFault if none arrives before the `time.monotonic()` deadline `end`."""
        parts = [self._buffer]
        size = len(self._buffer)
        while b"\n" not in parts[-1]:
            left_s = end - time.monotonic()
            if left_s <= 0 or size > _MOST_BYTES:
                raise ChainFault(f"{self.where}: no answer in time")
            with parsing_reply(self.where):
                self._socket.settimeout(left_s)
                parts.append(self._socket.recv(1 << 18))
            if not parts[-1]:
                raise ChainFault(f"{self.where}: it closed the connection")
            size += len(parts[-1])
        line, _, self._buffer = b"".join(parts).partition(b"\n")
        return line

    def close(self) -> None:
        """Close the connection. Safe to call repeatedly."""
        self._socket.close()
