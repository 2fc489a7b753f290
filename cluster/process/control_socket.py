"""The control socket of a running process: one line of JSON in and one line out, over a Unix socket.

Only the process's own user is served: the socket has mode 0600 in a directory with mode 0700, and the peer's
user id is checked. The server never blocks, because the event loop polls it. A handler may return a `Deferred`
and reply later, so that a command can wait for a result without polling.

Both ends must run one release. A request travels inside an envelope that states the caller's, so no process of
another release can act on it, and each reply states that of the process.
"""

from __future__ import annotations

import json
import os
import select
import socket
import struct
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from msgspec import Struct, to_builtins

from cluster.errors import ClusterError, PeerError, StateError, StorageFault, Waiting, error_of
from cluster.process.unix_sockets import LOCAL_PEERPID, at_path, check_peer_known, clear_stale, listen, uid_of
from cluster.protocol.messages.release import RELEASE, UNNUMBERED, release_name

__all__ = [
    "MAX_REPLY_BYTES",
    "MAX_REQUEST_BYTES",
    "ControlServer",
    "Deferred",
    "Handler",
    "Reply",
    "Request",
    "check_release",
    "control_call",
    "process_at",
]

MAX_REQUEST_BYTES = 8 * 1024 * 1024
"""The size limit of a request, which is enough for a policy with 100,000 payees."""

MAX_REPLY_BYTES = 8 * 1024 * 1024
"""The size limit of a reply."""

MAX_CLIENTS = 32
"""The maximum number of open connections. Further ones wait in the listen backlog."""

REQUEST_S = 10.0
"""Seconds that a client may take to send its request, and again to read the reply."""

DEFERRED_S = 3600.0
"""Seconds for which a reply may be deferred."""

_ANY_RELEASE = ("wallets", "freeze")
"""The verbs of `assent freeze`, which must work before a restart too. They have no envelope, and keep their fields."""

_CHECK_S = 1.0
"""How long `check_release` waits for a busy process."""

Request = Mapping[str, object]
Reply = Mapping[str, object] | Struct


class Deferred:
    """A reply that is not ready yet. A handler returns this object, and later calls its `answer` or `fail` once."""

    __slots__ = ("_outcome", "abandoned")

    def __init__(self) -> None:
        self._outcome: Reply | ClusterError | None = None
        self.abandoned = False
        """True once the client has disconnected or timed out, so that the reply is no longer needed."""

    def answer(self, reply: Reply) -> None:
        """Set the reply, which the next call of `ControlServer.service` sends."""
        self._settle(reply)

    def fail(self, error: ClusterError) -> None:
        """Set an error as the reply."""
        self._settle(error)

    @property
    def outcome(self) -> Reply | ClusterError | None:
        """The reply or error, or None if neither has been set."""
        return self._outcome

    def _settle(self, outcome: Reply | ClusterError) -> None:
        if self._outcome is not None:
            raise ValueError("this deferred reply already has a result or an error")
        self._outcome = outcome


Handler = Callable[[Request], Reply | Deferred]
"""Returns the reply to a request, or a `Deferred`. A ClusterError that it raises is raised again in the client."""


class _Client:
    """The buffers and deadline of one connection to the control socket, which carries one request and one reply."""

    __slots__ = ("deadline", "deferred", "incoming", "outgoing", "socket")

    def __init__(self, connection: socket.socket, deadline: float) -> None:
        self.socket = connection
        self.deadline = deadline
        self.incoming = bytearray()
        self.deferred: Deferred | None = None
        self.outgoing: memoryview | None = None


class ControlServer:
    """The server side of the control socket. It handles one request for each connection."""

    def __init__(
        self,
        path: Path,
        handler: Handler,
        *,
        clock: Callable[[], float] = time.monotonic,
        inherited: int | None = None,
    ) -> None:
        """Listen at `path`, replacing a stale socket file that a killed process left, or go on with `inherited`.

        Raises StateError if a live process listens there or the socket cannot be created, and ConfigError if
        this system cannot report a peer's user id.
        """
        self._path = path
        self._handler = handler
        self._clock = clock
        self._clients: list[_Client] = []
        check_peer_known()
        if inherited is None:
            clear_stale(path)
            self._listener = listen(path, MAX_CLIENTS)
        else:
            self._listener = socket.socket(fileno=inherited)
            self._listener.setblocking(False)
            self._listener.set_inheritable(False)
            os.utime(path)  # others read the time of the start from it

    def pollables(self) -> tuple[tuple[int, int], ...]:
        """Return the file descriptors to poll, with their flags. They change, so call this before each poll."""
        descriptors = [(self._listener.fileno(), select.POLLIN)] if len(self._clients) < MAX_CLIENTS else []
        descriptors += [
            (client.socket.fileno(), select.POLLIN if client.outgoing is None else select.POLLOUT)
            for client in self._clients
        ]
        return tuple(descriptors)

    def service(self) -> None:
        """Serve pending connections without blocking. An I/O error closes only the connection that had it.

        A StorageFault from the handler propagates, and the process must then exit.
        """
        self._accept()
        for client in tuple(self._clients):
            line = self._safely(client, self._read_request)
            if line is not None:
                self._handle(client, line)
            self._send_deferred(client)
            self._safely(client, self._write)

    def detach(self) -> int:
        """Return the listening socket's descriptor for another server to inherit. `close` then leaves it open."""
        return self._listener.detach()

    def close(self) -> None:
        """Close all connections and remove the socket file. Calling it again does nothing."""
        for client in tuple(self._clients):
            self._drop(client)
        if self._listener.fileno() >= 0:
            self._listener.close()
            self._path.unlink(missing_ok=True)

    def _accept(self) -> None:
        while len(self._clients) < MAX_CLIENTS:
            try:
                connection, _ = self._listener.accept()
            except OSError:
                return
            connection.setblocking(False)
            if uid_of(connection) == os.geteuid():
                self._clients.append(_Client(connection, self._clock() + REQUEST_S))
            else:
                connection.close()

    def _safely(self, client: _Client, operation: Callable[[_Client], bytes | None]) -> bytes | None:
        """Run an I/O operation on one connection, and close only that connection if it fails."""
        try:
            return operation(client)
        except BlockingIOError:
            return None
        except OSError:
            self._drop(client)
            return None

    def _read_request(self, client: _Client) -> bytes | None:
        """Return a client's request, or None while it is incomplete. Disconnect if a second request follows."""
        if client.outgoing is not None:
            return None
        if self._clock() > client.deadline:
            if client.deferred is None:
                self._drop(client)
            else:
                self._send(
                    client,
                    Waiting(
                        "timed out waiting for a result from the running process; run the command again",
                        code="control-timeout",
                    ),
                )
            return None
        while not client.incoming.endswith(b"\n"):
            piece = client.socket.recv(65_536)
            if not piece or client.deferred is not None:
                self._drop(client)
                return None
            client.incoming += piece
            if len(client.incoming) > MAX_REQUEST_BYTES:
                self._send(client, _too_long("request", MAX_REQUEST_BYTES))
                return None
        line = bytes(client.incoming)
        client.incoming.clear()
        return line

    def _handle(self, client: _Client, line: bytes) -> None:
        try:
            request = _request_in(line)
            reply = {} if request is None else self._handler(request)
        except StorageFault:
            raise
        except ClusterError as error:
            self._send(client, error)
            return
        if isinstance(reply, Deferred):
            client.deferred = reply
            client.deadline = self._clock() + DEFERRED_S
        else:
            self._send(client, reply)

    def _send_deferred(self, client: _Client) -> None:
        if client.deferred is not None and client.outgoing is None and client.deferred.outcome is not None:
            self._send(client, client.deferred.outcome)

    def _send(self, client: _Client, outcome: Reply | ClusterError) -> None:
        line = _encoded(outcome)
        client.outgoing = memoryview(line)
        client.deadline = self._clock() + REQUEST_S

    def _write(self, client: _Client) -> None:
        if client.outgoing is None:
            return
        if self._clock() > client.deadline:
            self._drop(client)
            return
        while client.outgoing:
            client.outgoing = client.outgoing[client.socket.send(client.outgoing) :]
        self._drop(client)

    def _drop(self, client: _Client) -> None:
        if client in self._clients:
            self._clients.remove(client)
            client.socket.close()
            if client.deferred is not None:
                client.deferred.abandoned = True


def control_call(path: Path, request: Request | None, timeout_s: float = 30.0) -> dict[str, object]:
    """Send a request to the running process and return its reply. None only compares the releases.

    Raises:
        StateError: no process listens at `path` (code `not-running`), or one of another release (`restart-needed`).
        Waiting: no reply arrived within `timeout_s`.
        PeerError: the socket belongs to another user, the connection broke, or the reply is malformed.
        ClusterError: the error that the process replied with, as its own class.
    """
    is_checked = request is None or request.get("do") not in _ANY_RELEASE
    line = json.dumps({"release": RELEASE, "request": request} if is_checked else request).encode() + b"\n"
    if len(line) > MAX_REQUEST_BYTES:
        raise _too_long("request", MAX_REQUEST_BYTES)
    end = time.monotonic() + timeout_s
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(timeout_s)
        try:
            at_path(path, connection.connect)
            if uid_of(connection) != os.geteuid():
                raise PeerError(
                    f"{path}: this socket belongs to another user's process; run the command as that user",
                    code="foreign-socket",
                )
            connection.sendall(line)
            return _decoded(_read_line(connection, end), is_checked=is_checked)
        except TimeoutError:
            raise Waiting(
                f"the running process did not reply within {timeout_s:g} seconds; try again",
                code="control-timeout",
            ) from None
        except (FileNotFoundError, ConnectionRefusedError):
            raise StateError(
                f"{path.parent}: no Assent process runs here; start it with `assent run`", code="not-running"
            ) from None
        except OSError as error:
            raise PeerError(
                f"cannot talk to the process at {path}: {(error.strerror or 'the connection broke').lower()}",
                code="control-connection-lost",
            ) from None


def check_release(path: Path) -> None:
    """Raise StateError if a process of another release listens at `path`, before a command changes what it reads."""
    with suppress(Waiting, PeerError):
        try:
            control_call(path, None, _CHECK_S)
        except StateError as error:
            if error.code != "not-running":
                raise


def process_at(path: Path) -> int:
    """Return the id of the process that listens at `path`, or 0 if there is none or it belongs to another user."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(REQUEST_S)
        try:
            at_path(path, connection.connect)
            if uid_of(connection) != os.geteuid():
                return 0
            if sys.platform == "linux":
                return int(
                    struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]
                )
            return int(struct.unpack("i", connection.getsockopt(0, LOCAL_PEERPID, 4))[0])
        except OSError:
            return 0


def _read_line(connection: socket.socket, deadline: float) -> bytes:
    received = bytearray()
    while not received.endswith(b"\n"):
        left = deadline - time.monotonic()
        if left <= 0:
            raise TimeoutError
        connection.settimeout(left)
        piece = connection.recv(65_536)
        if not piece:
            raise PeerError(
                "the process closed the connection without replying; check that it is still running",
                code="control-connection-lost",
            )
        received += piece
        if len(received) > MAX_REPLY_BYTES:
            raise _too_long("reply", MAX_REPLY_BYTES)
    return bytes(received)


def _request_in(line: bytes) -> Request | None:
    """Return the request in a line, or None if its envelope is empty."""
    try:
        sent = json.loads(line)
    except (ValueError, RecursionError):
        sent = None
    if not isinstance(sent, dict) or line.count(b"\n") != 1:
        raise _malformed_request()
    if sent.get("do") in _ANY_RELEASE:
        return sent
    if (release := _release_in(sent)) != RELEASE:
        raise _other_release(process=RELEASE, caller=release)
    request = sent.get("request")
    if request is not None and not isinstance(request, dict):
        raise _malformed_request()
    return request


def _release_in(message: Mapping[str, object]) -> int:
    release = message.get("release")
    return release if isinstance(release, int) else UNNUMBERED


def _other_release(*, process: int, caller: int) -> StateError:
    return StateError(
        f"a running process has Assent {release_name(process)}, and its caller has {release_name(caller)}; "
        "restart this device with `assent stop` and `assent run`",
        code="restart-needed",
    )


def _malformed_request() -> PeerError:
    return PeerError("the request must be one JSON object on one line", code="malformed-request")


def _encoded(outcome: Reply | ClusterError) -> bytes:
    if isinstance(outcome, ClusterError):
        kind = type(outcome).__name__
        body: dict[str, object] = {"ok": False, "kind": kind, "code": outcome.code, "error": str(outcome)}
    else:
        body = {"ok": True, "result": outcome}
    line = json.dumps(body | {"release": RELEASE}, default=to_builtins).encode() + b"\n"
    if len(line) > MAX_REPLY_BYTES:
        return _encoded(_too_long("reply", MAX_REPLY_BYTES))
    return line


def _decoded(line: bytes, *, is_checked: bool) -> dict[str, object]:
    try:
        body = json.loads(line)
        is_ok = body["ok"] is True and isinstance(body["result"], dict)
        if not is_ok and body["ok"] is not False:
            raise ValueError
        error = None if is_ok else error_of(str(body["kind"]), str(body["error"]), str(body.get("code", "")))
    except (ValueError, RecursionError, KeyError, TypeError):
        raise PeerError("the running process sent a malformed reply", code="malformed-reply") from None
    if is_checked and (release := _release_in(body)) != RELEASE:
        raise _other_release(process=release, caller=RELEASE)
    if error is not None:
        raise error
    return dict(body["result"])


def _too_long(what: str, limit: int) -> PeerError:
    return PeerError(
        f"the {what} exceeds the control socket's limit of {limit} bytes", code="control-too-long"
    )
