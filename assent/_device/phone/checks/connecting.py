"""Connects to the gateway as a phone does, and explains each way in which that can fail."""

from __future__ import annotations

import logging
import socket
import ssl
import time
from abc import ABC, abstractmethod
from contextlib import closing

from websockets.client import ClientProtocol
from websockets.exceptions import InvalidStatus, WebSocketException
from websockets.frames import Frame
from websockets.typing import Origin
from websockets.uri import parse_uri

from chain.connector import Connector
from chain.tls import client_context
from cluster.errors import one_line
from cluster.features.phone.gateway.probe import PROBE_BYTES, PROBE_PATH
from cluster.io.state_store.config import is_loopback
from cluster.process.settings.gateway_config import GatewayConfig, host_of, listening, loopback_address

__all__ = [
    "RESTART",
    "TIMEOUT_S",
    "Problem",
    "PublicAddress",
    "PublicGateway",
    "dial",
    "dial_own",
    "not_ours",
    "own_mark",
    "read_mark",
]

TIMEOUT_S = 8.0
RESTART = "restart with `assent stop` and `assent run --background`"

_NOT_YET_VALID, _EXPIRED, _WRONG_NAME, _WRONG_ADDRESS = 9, 10, 62, 64
"""OpenSSL's verification results."""


class Problem(Exception):
    """A failed test. Its text is one line that says what is wrong and what to do."""


def dial(connector: Connector, host: str, port: int, timeout_s: float) -> socket.socket:
    """Open a TCP connection. Like a browser, take every name under `.localhost` for this machine."""
    return connector.connect(loopback_address(host).strip("[]") or host, port, timeout_s)


def dial_own(listen: str) -> socket.socket:
    """Open a TCP connection to a listening address of this machine."""
    host, port = listening(listen)
    host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(host, host)  # noqa: S104 -- it is not bound here
    return socket.create_connection((host, port), TIMEOUT_S)


def not_ours(listen: str) -> Problem:
    """Return the problem that something other than this gateway has its port."""
    return Problem(
        f"what runs at {listen} is an older gateway, has older settings, or is another program; {RESTART}"
    )


def own_mark(gateway: GatewayConfig) -> bytes:
    """Return the bytes that identify the gateway, asked at its own listening address. Raise Problem."""
    port = listening(gateway.listen)[1]
    tls = None
    if gateway.certificate is not None:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE  # the public address is verified instead
    try:
        with dial_own(gateway.listen) as connection:
            return read_mark(connection, f"localhost:{port}", tls, _origin(gateway), TIMEOUT_S)
    except (OSError, ValueError, WebSocketException):
        raise not_ours(gateway.listen) from None


class PublicAddress(ABC):
    """An address that phones are given. Each test returns what it found, or raises Problem."""

    def __init__(self, where: str, connector: Connector) -> None:
        self._connector, self._where = connector, where
        self._host, self._port = host_of(where), int(where.rpartition(":")[2])
        self._timeout_s = connector.timeout_s(self._host, TIMEOUT_S)

    def test_address(self) -> str:
        """Test that the name resolves and that the port accepts a connection."""
        with closing(self._connect()) as connection:
            if self._connector.proxy_for(self._host):
                return f"{self._where} answers through the SOCKS proxy"
            address = connection.getpeername()[0]
        note = ", which only this machine can reach" if is_loopback(address) else ""
        return f"{self._where} answers at {address}{note}"

    def _connect(self) -> socket.socket:
        try:
            return dial(self._connector, self._host, self._port, self._timeout_s)
        except socket.gaierror:
            is_tailscale = self._host.endswith(".ts.net")
            advice = "start Tailscale with MagicDNS" if is_tailscale else "add a DNS record for it"
            raise Problem(
                f"the name {self._host} does not resolve; check its spelling, or {advice}"
            ) from None
        except ConnectionRefusedError:
            raise Problem(f"nothing accepts connections at {self._where}; {self._forward()}") from None
        except TimeoutError:
            raise Problem(
                f"{self._where} does not answer; check the firewall and the router's port forwarding "
                "(some routers let only outside devices use it)"
            ) from None
        except OSError as error:
            reason = one_line(error.strerror or str(error))
            raise Problem(f"cannot connect to {self._where} ({reason}); check the network") from None

    @abstractmethod
    def _forward(self) -> str:
        """Return the advice for a connection that does not arrive."""


class PublicGateway(PublicAddress):
    """The page's listener at its public address."""

    def __init__(self, gateway: GatewayConfig, connector: Connector) -> None:
        super().__init__(gateway.where, connector)
        self._gateway = gateway
        self.uses_tls = not is_loopback(self._host)
        """The app uses wss:// for everything but this machine."""

    def test_certificate(self) -> str:
        """Test that the certificate is trusted, is for this name, and has not expired."""
        try:
            with client_context().wrap_socket(self._connect(), server_hostname=self._host) as tls:
                ends_s = ssl.cert_time_to_seconds(str((tls.getpeercert() or {})["notAfter"]))
        except ssl.SSLCertVerificationError as error:
            raise Problem(self._distrust(error)) from None
        except OSError:
            raise Problem(
                f"{self._where} does not speak HTTPS, or has no certificate for this name yet; check the port, "
                "and that your proxy serves this name"
            ) from None
        return f"valid for {self._host} until {time.strftime('%Y-%m-%d', time.gmtime(ends_s))}"

    def test_websocket(self, mark: bytes) -> str:
        """Test that a WebSocket from the app's origin arrives at the gateway that sends `mark`."""
        origin = _origin(self._gateway)
        tls = client_context() if self.uses_tls else None
        try:
            with closing(self._connect()) as connection:
                is_ours = read_mark(connection, self._where, tls, origin, self._timeout_s) == mark
        except InvalidStatus as error:
            raise Problem(self._refusal(error.response.status_code)) from None
        except (OSError, ValueError, WebSocketException):
            raise Problem(f"{self._where} drops the WebSocket; {self._forward()}") from None
        if not is_ours:
            raise Problem(f"{self._where} leads to another gateway or program; {self._forward()}")
        return "arrives at this gateway"

    def _forward(self) -> str:
        port = listening(self._gateway.listen)[1]
        if self._gateway.certificate is not None:
            return f"point the name at this machine, and let port {port} through"
        if self._host.endswith(".ts.net"):
            return f"run `tailscale serve --bg {port}`"
        return f"have your proxy forward every path, with WebSocket upgrades, to {self._gateway.listen}"

    def _refusal(self, status: int) -> str:
        if status in (401, 403, 407):
            return (
                f"{self._where} refuses the WebSocket ({status}); turn off any login in front of the gateway"
            )
        if 300 <= status < 400:
            return (
                f"{self._where} redirects the WebSocket ({status}); give the final address, without a login"
            )
        if status >= 500:
            return f"the proxy at {self._where} cannot reach the gateway ({status}); {self._forward()}"
        return f"{self._where} answers with a web page ({status}), not a WebSocket; {self._forward()}"

    def _distrust(self, error: ssl.SSLCertVerificationError) -> str:
        if error.verify_code == _EXPIRED:
            return f"the certificate of {self._host} has expired; renew it"
        if error.verify_code == _NOT_YET_VALID:
            return f"the certificate of {self._host} is not valid yet; check this machine's clock"
        if error.verify_code in (_WRONG_NAME, _WRONG_ADDRESS):
            return f"the certificate is for another name than {self._host}; use that name, or get one for this name"
        return (
            f"the certificate of {self._host} is not trusted ({error.verify_message}); use one from a public "
            "authority, with its full chain"
        )


def _origin(gateway: GatewayConfig) -> Origin | None:
    return next(map(Origin, gateway.allowed), None)


def read_mark(
    connection: socket.socket, where: str, tls: ssl.SSLContext | None, origin: Origin | None, timeout_s: float
) -> bytes:
    """Open the probe's WebSocket, and return its first message.

    The library's threaded client is not used, because it can hang for ever when its threads share a TLS socket.
    """
    quiet = logging.getLogger(__name__)
    quiet.disabled = True  # its messages can contain untrusted input
    uri = parse_uri(f"{'ws' if tls is None else 'wss'}://{where}{PROBE_PATH}")
    protocol = ClientProtocol(uri, origin=origin, max_size=PROBE_BYTES, logger=quiet)
    protocol.send_request(protocol.connect())
    deadline = time.monotonic() + timeout_s
    with connection if tls is None else tls.wrap_socket(connection, server_hostname=uri.host) as stream:
        stream.sendall(b"".join(protocol.data_to_send()))
        while (left_s := deadline - time.monotonic()) > 0:
            stream.settimeout(left_s)
            if data := stream.recv(4096):
                protocol.receive_data(data)
            else:
                protocol.receive_eof()
            if protocol.handshake_exc is not None:
                raise protocol.handshake_exc
            for event in protocol.events_received():
                if isinstance(event, Frame):
                    return bytes(event.data)
            if not data or protocol.parser_exc is not None:
                raise ConnectionError
    raise TimeoutError
