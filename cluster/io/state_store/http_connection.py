"""A connection to an untrusted HTTP server, with verified TLS, one deadline per request and bounded replies.

Redirects and proxy environment variables are ignored, so only the server that the owner configured is
contacted.
"""

from __future__ import annotations

import http.client
import io
import socket
import ssl
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from chain.tls import client_context
from cluster.errors import ConfigError
from cluster.io.state_store.config import Address
from cluster.io.state_store.protocol import StoreUnavailable

__all__ = ["HttpConnection"]

HEADER_BYTES = 32 * 1024
"""The bytes allowed for a reply's headers, in addition to its body."""

PIECE_BYTES = 64 * 1024

SLOWEST_BYTES_S = 32 * 1024
"""The slowest rate tolerated. A request's deadline grows with its size, as a home uplink may need minutes."""


class HttpConnection:
    """An HTTP client for one request at a time. After any error it disconnects, and reconnects for the next request."""

    def __init__(
        self,
        address: Address,
        *,
        timeout_s: float,
        ca_file: Path | None = None,
        connect: Callable[[str, int, float], socket.socket] | None = None,
        has_large_replies: bool = False,
    ) -> None:
        """Prepare a connection without connecting. Raise ConfigError if `ca_file` cannot be read.

        `connect` takes host, port and timeout and opens the TCP connection, for example through a SOCKS proxy.
        With `has_large_replies`, the deadline also grows with the bytes that arrive.
        """
        self._connect = connect
        self._reply_byte_s = 1 / SLOWEST_BYTES_S if has_large_replies else 0.0
        self.address = address
        self.has_sent = False
        """Whether the server may have had the last request."""
        self.content_type = self.location = ""
        """The Content-Type and the Location of the last reply."""
        self._timeout_s = timeout_s
        self._connection: http.client.HTTPConnection | None = None
        self._tls: ssl.SSLContext | None = None
        if address.secure:
            try:
                self._tls = client_context(ca_file)
            except (OSError, ssl.SSLError) as error:
                raise ConfigError(
                    f"{ca_file}: cannot read CA certificates from this file ({error})", code="invalid-ca-file"
                ) from None
            self._tls.minimum_version = ssl.TLSVersion.TLSv1_2

    def post(self, path: str, body: bytes, headers: Mapping[str, str], max_reply: int) -> tuple[int, bytes]:
        """Send a POST request and return the status and body.

        Raise StoreUnavailable if the request fails or times out, or the body exceeds `max_reply` bytes.
        """
        return self._request("POST", path, body, headers, max_reply)

    def get(self, path: str, max_reply: int, headers: Mapping[str, str] | None = None) -> tuple[int, bytes]:
        """Send a GET request and return the status and body. Raise StoreUnavailable on any failure."""
        return self._request("GET", path, None, headers or {}, max_reply)

    def _request(
        self, method: str, path: str, body: bytes | None, headers: Mapping[str, str], max_reply: int
    ) -> tuple[int, bytes]:
        is_reused, self.has_sent = self._connection is not None, False
        deadline = time.monotonic() + self._timeout_s + len(body or b"") / SLOWEST_BYTES_S
        try:
            try:
                return self._exchange(method, path, body, headers, max_reply, deadline)
            except (http.client.RemoteDisconnected, BrokenPipeError, ConnectionResetError):
                # Servers close idle connections. A retry is safe because object versions detect a repeated
                # write.
                if not is_reused:
                    raise
                self.close()
                return self._exchange(method, path, body, headers, max_reply, deadline)
        except (OSError, http.client.HTTPException, ValueError) as error:
            self.close()
            raise StoreUnavailable(f"{self.address.url}: {_reason(error)}") from None
        except BaseException:
            self.close()
            raise

    def _exchange(
        self,
        method: str,
        path: str,
        body: bytes | None,
        headers: Mapping[str, str],
        max_reply: int,
        deadline: float,
    ) -> tuple[int, bytes]:
        connection = self._connection if self._connection is not None else self._open(deadline)
        assert connection.sock is not None  # it is connected
        connection.sock.settimeout(max(0.001, deadline - time.monotonic()))
        connection.response_class = _bounded_reply(deadline, max_reply + HEADER_BYTES, self._reply_byte_s)
        self.has_sent = True
        connection.request(method, self.address.path + path, body=body, headers=dict(headers))
        reply = connection.getresponse()
        self.content_type = reply.getheader("Content-Type", "")
        self.location = reply.getheader("Location", "")
        try:
            data = _read_body(reply, max_reply)
        finally:
            reply.close()
        if reply.will_close:
            self.close()
        return reply.status, data

    def _open(self, deadline: float) -> http.client.HTTPConnection:
        timeout = max(0.001, deadline - time.monotonic())
        if self._tls is None:
            connection = http.client.HTTPConnection(self.address.host, self.address.port, timeout=timeout)
        else:
            connection = http.client.HTTPSConnection(
                self.address.host, self.address.port, timeout=timeout, context=self._tls
            )
        self._connection = connection
        if self._connect is None:
            connection.connect()
            return connection
        connection.auto_open = 0  # http.client must never connect by itself: it would resolve the name
        connection.sock = self._connect(self.address.host, self.address.port, timeout)
        connection.sock.settimeout(max(0.001, deadline - time.monotonic()))
        if self._tls is not None:
            connection.sock = self._tls.wrap_socket(connection.sock, server_hostname=self.address.host)
        return connection

    def close(self) -> None:
        """Close the connection, if it is open."""
        connection, self._connection = self._connection, None
        if connection is not None:
            with suppress(OSError):
                connection.close()


def _read_body(reply: http.client.HTTPResponse, max_bytes: int) -> bytes:
    if reply.length is not None and reply.length > max_bytes:
        raise OSError(f"the reply is larger than {max_bytes} bytes")
    data = bytearray()
    while chunk := reply.read(PIECE_BYTES):
        data += chunk
        if len(data) > max_bytes:
            raise OSError(f"the reply is larger than {max_bytes} bytes")
    if reply.length:
        raise OSError("the reply was cut off")
    return bytes(data)


def _bounded_reply(deadline: float, max_bytes: int, byte_s: float) -> type[http.client.HTTPResponse]:
    """Return a response class that enforces the deadline and size limit, whatever lengths the server declares."""

    class Reply(http.client.HTTPResponse):
        def __init__(self, sock: socket.socket, method: str | None = None) -> None:
            super().__init__(sock, method=method)
            self.fp.close()
            self.fp = io.BufferedReader(_Bounded(sock, deadline, max_bytes, byte_s), PIECE_BYTES)

    return Reply


class _Bounded(io.RawIOBase):
    """A socket reader with a deadline and a byte limit. Each byte moves the deadline by `byte_s`."""

    def __init__(self, sock: socket.socket, deadline: float, most: int, byte_s: float) -> None:
        self._sock = sock
        self._raw = sock.makefile("rb", buffering=0)
        self._deadline = deadline
        self._left = most
        self._byte_s = byte_s

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: memoryview) -> int | None:  # type: ignore[override]
        remaining = self._deadline - time.monotonic()
        if remaining <= 0:
            raise TimeoutError("timed out")
        if self._left <= 0:
            raise OSError("the reply is too large")
        self._sock.settimeout(remaining)
        count = self._raw.readinto(buffer[: min(len(buffer), self._left)])
        self._left -= count or 0
        self._deadline += (count or 0) * self._byte_s
        return count

    def close(self) -> None:
        if not self.closed:
            self._raw.close()
        super().close()


def _reason(error: Exception) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"the server's certificate is not trusted ({error.verify_message})"
    if isinstance(error, TimeoutError):
        return "the server did not answer in time"
    if isinstance(error, http.client.HTTPException):
        return "the server's reply is not valid HTTP"
    if isinstance(error, ConnectionRefusedError):
        return "connection refused; is the server running?"
    return (getattr(error, "strerror", "") or str(error) or type(error).__name__).lower()
