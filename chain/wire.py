"""Lines of text to and from a server, over TCP or TLS; its certificate is vouched for, or is the one that was named."""

from __future__ import annotations

import select
import socket
import ssl
import time
from hashlib import sha256

from chain.connection import believed
from chain.connector import DIRECT, Connector, join_address
from chain.source import ChainFault

_MOST_BYTES = 64 * 1024 * 1024
_WAIT_S = 10.0


class TextConnection:
    """One connection. `pinned` is the SHA-256 of its certificate; without one an authority must vouch for it."""

    def __init__(
        self, host: str, port: int, *, secure: bool, pinned: bytes = b"", connector: Connector = DIRECT
    ) -> None:
        self.where, self._heard = join_address(host, port), b""
        self._wait_s = connector.timeout_s(host, _WAIT_S)
        try:
            self._socket = connector.connect(host, port, self._wait_s)
        except OSError as error:
            raise ChainFault(f"no connection to {self.where}: {error.strerror or error}") from None
        with believed(self.where):
            if secure:
                self._socket = self._secured(self._socket, host, pinned)

    def _secured(self, plain: socket.socket, host: str, pinned: bytes) -> socket.socket:
        context = ssl.create_default_context()
        if pinned:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        try:
            made = context.wrap_socket(plain, server_hostname=host)
        except ssl.SSLCertVerificationError as error:
            plain.close()
            raise ChainFault(
                f"{self.where}: nobody vouches for its certificate ({error.verify_message}); "
                "if it is the right one, give its SHA-256 with `assent chain use URL --certificate HEX`"
            ) from None
        except ssl.SSLError as error:
            plain.close()
            raise ChainFault(
                f"{self.where}: TLS failed ({error.reason}); a server without TLS needs tcp://"
            ) from None
        shown = sha256(made.getpeercert(binary_form=True) or b"").digest()
        if pinned and shown != pinned:
            made.close()
            raise ChainFault(f"{self.where}: it has another certificate than the one named: {shown.hex()}")
        return made

    def send(self, data: bytes) -> None:
        """Send it all."""
        with believed(self.where):
            self._socket.settimeout(self._wait_s)
            self._socket.sendall(data)

    def is_quiet(self, for_s: float) -> bool:
        """Whether nothing comes so long."""
        held = self._socket.pending() if isinstance(self._socket, ssl.SSLSocket) else 0
        with believed(self.where):
            return not (self._heard or held or select.select([self._socket], [], [], for_s)[0])

    def receive(self, end: float) -> bytes:
        """The next line; ChainFault when there is none by this time (monotonic)."""
        parts = [self._heard]
        size = len(self._heard)
        while b"\n" not in parts[-1]:
            left_s = end - time.monotonic()
            if left_s <= 0 or size > _MOST_BYTES:
                raise ChainFault(f"{self.where}: no answer in time")
            with believed(self.where):
                self._socket.settimeout(left_s)
                parts.append(self._socket.recv(1 << 18))
            if not parts[-1]:
                raise ChainFault(f"{self.where}: it hung up")
            size += len(parts[-1])
        line, _, self._heard = b"".join(parts).partition(b"\n")
        return line

    def close(self) -> None:
        """Hang up; harmless twice."""
        self._socket.close()
