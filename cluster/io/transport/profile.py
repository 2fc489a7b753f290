"""All ZeroMQ socket options, which are set before use and then read back, and the syntax of endpoints.

ZAP_DOMAIN and ZAP_ENFORCE_DOMAIN are both required: without them a CURVE server admits every key.
ROUTER_HANDOVER must stay off, or a peer could take over another peer's connection by claiming its routing id.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping

import zmq

from cluster.errors import ConfigError

__all__ = [
    "ANY_PORT",
    "COMMON_OPTIONS",
    "DEALER_OPTIONS",
    "DIAL_S",
    "KEEPALIVE_OPTIONS",
    "LARGEST_MESSAGE_S",
    "MAX_FRAME_BYTES",
    "NOT_READABLE",
    "ROUTER_OPTIONS",
    "ZAP_DOMAIN",
    "check_endpoint",
    "check_libzmq",
    "is_onion",
    "listening_at",
    "loopback_of",
    "with_onion_timeout",
    "prepare",
    "prepare_connecting",
]

MIN_LIBZMQ_VERSION = (4, 3, 5)
"""The minimum libzmq version. Older versions have known bugs in CURVE and ZAP."""

MAX_FRAME_BYTES = 1024 * 1024
"""The maximum size of a frame on the wire."""

LARGEST_MESSAGE_S = 25.0
"""The time for the largest frame and its reply on the slowest supported link: 50 kB/s, with a round trip of 2 s."""

DIAL_S = 15.0
"""The time allowed for making a connection, which takes about five round trips."""

ZAP_DOMAIN = b"assent"
"""The ZAP domain. An empty domain would disable authentication."""

Options = Mapping[zmq.SocketOption, int | bytes]

KEEPALIVE_OPTIONS: Options = {
    zmq.SocketOption.TCP_KEEPALIVE: 1,
    zmq.SocketOption.TCP_KEEPALIVE_IDLE: 10,
    zmq.SocketOption.TCP_KEEPALIVE_INTVL: 5,
    zmq.SocketOption.TCP_KEEPALIVE_CNT: 4,
    zmq.SocketOption.TCP_MAXRT: 30_000,
}
"""TCP's own detection of a dead peer. libzmq accepts these options everywhere, and skips those that a system lacks."""

COMMON_OPTIONS: Options = {
    zmq.SocketOption.MAXMSGSIZE: MAX_FRAME_BYTES,
    zmq.SocketOption.SNDHWM: 64,
    zmq.SocketOption.RCVHWM: 64,
    zmq.SocketOption.LINGER: 0,
    zmq.SocketOption.HANDSHAKE_IVL: int(1000 * DIAL_S),
    **KEEPALIVE_OPTIONS,
}
"""Options for both sides: bounded frames and queues, and no lingering.

ZeroMQ's heartbeats must stay off. They cut off a message that takes long to arrive, and abort the process if a
connection breaks while its receive queue is full (libzmq issue 4364).
"""

ROUTER_OPTIONS: Options = {
    **COMMON_OPTIONS,
    zmq.SocketOption.CURVE_SERVER: 1,
    zmq.SocketOption.ZAP_DOMAIN: ZAP_DOMAIN,
    zmq.SocketOption.ZAP_ENFORCE_DOMAIN: 1,
    zmq.SocketOption.ROUTER_MANDATORY: 1,
    zmq.SocketOption.ROUTER_HANDOVER: 0,
    zmq.SocketOption.BACKLOG: 128,
}
"""The coordinator's options: admit only known keys, and report an unroutable message instead of dropping it."""

DEALER_OPTIONS: Options = {
    **COMMON_OPTIONS,
    zmq.SocketOption.IMMEDIATE: 1,
    zmq.SocketOption.RECONNECT_IVL: 200,
    zmq.SocketOption.RECONNECT_IVL_MAX: 1_000,  # no sale is made until members are back at a restarted host
    zmq.SocketOption.CONNECT_TIMEOUT: 5_000,
}
"""Options for nodes and clients: queue messages only while connected, and reconnect with backoff and jitter."""

TOR = "127.0.0.1:9050"
"""The default address of Tor's SOCKS5 proxy."""

ONION_HANDSHAKE_MS = 20_000
"""The handshake timeout for an onion service, where each of three round trips crosses six relays."""

ONION_REDIAL_MS = 5_000
"""The longest pause between calls to an onion service, each of which can make Tor build circuits and log a line."""

NOT_READABLE = frozenset({zmq.SocketOption.ROUTER_MANDATORY, zmq.SocketOption.ROUTER_HANDOVER})
"""Options that libzmq cannot read back. Tests check their effect instead."""

ANY_PORT = "*"
"""The port value that lets the system choose a port. It is valid only for listening."""


def check_libzmq(version: tuple[int, ...] | None = None) -> None:
    """Raise ConfigError unless libzmq is recent enough and supports CURVE."""
    actual = zmq.zmq_version_info() if version is None else version
    if tuple(actual) < MIN_LIBZMQ_VERSION:
        shown = ".".join(map(str, actual))
        raise ConfigError(
            f"libzmq {shown} is too old; 4.3.5 or newer is needed (install a newer pyzmq)",
            code="libzmq-unsupported",
        )
    if not zmq.has("curve"):
        raise ConfigError(
            "this libzmq was built without CURVE; install another pyzmq", code="libzmq-unsupported"
        )


def prepare(socket: zmq.Socket[bytes], options: Options, endpoint: str) -> None:
    """Set the socket options and read them back. Raise ConfigError if libzmq did not apply one.

    IPv6 is enabled only if the endpoint is an IPv6 address. libzmq tries just one of a host name's addresses,
    and the IPv4 address is the most likely to work.
    """
    options = {**options, zmq.SocketOption.IPV6: int("[" in endpoint)}
    for option, value in options.items():
        socket.setsockopt(option, value)
    for option, value in options.items():
        if option not in NOT_READABLE and _without_nul(socket.getsockopt(option)) != value:
            raise ConfigError(
                f"libzmq did not accept {option.name}; refusing to start without it",
                code="libzmq-unsupported",
            )


def prepare_connecting(socket: zmq.Socket[bytes], endpoint: str, socks: str = "") -> None:
    """Set the options of an outbound socket. Onion services go through the SOCKS5 proxy, which resolves their names."""
    if not is_onion(endpoint):
        prepare(socket, DEALER_OPTIONS, endpoint)
        return
    proxy = socks or TOR
    through_tor: Options = {
        zmq.SocketOption.SOCKS_PROXY: proxy.encode(),
        zmq.SocketOption.RECONNECT_IVL_MAX: ONION_REDIAL_MS,
    }
    prepare(socket, {**with_onion_timeout(DEALER_OPTIONS, endpoint), **through_tor}, proxy)


def with_onion_timeout(options: Options, endpoint: str) -> Options:
    """Return `options`, with a longer handshake timeout if `endpoint` is an onion service."""
    return {**options, zmq.SocketOption.HANDSHAKE_IVL: ONION_HANDSHAKE_MS} if is_onion(endpoint) else options


def is_onion(endpoint: str) -> bool:
    """Return True if the endpoint is an onion service, whose name must never be sent to DNS."""
    match = _ENDPOINT.fullmatch(endpoint)
    return match is not None and (match["host"] or "").lower().rstrip(".").endswith(".onion")


def _without_nul(value: int | bytes) -> int | bytes:
    return value.rstrip(b"\0") if isinstance(value, bytes) else value


_ENDPOINT = re.compile(
    r"tcp://(?:\[(?P<six>[0-9A-Fa-f:.]+)\]|(?P<host>[0-9A-Za-z.-]+)):(?P<port>[0-9]{1,5}|\*)"
)
_NAME = re.compile(r"(?!-)[0-9A-Za-z-]{1,63}(?<!-)(\.(?!-)[0-9A-Za-z-]{1,63}(?<!-))*\.?")


def check_endpoint(text: str, *, listen: bool = False) -> str:
    """Validate and return a `tcp://host:port` endpoint. The host is a name, IPv4 address or bracketed IPv6 address.

    Args:
        text: the endpoint, from a user or a roster.
        listen: validate a bind address, whose host must be numeric and whose port may be `*`.

    Raises:
        ConfigError: the endpoint is invalid.
    """
    match = _ENDPOINT.fullmatch(text) if len(text) <= 300 else None
    syntax = "tcp://ADDRESS:PORT" if listen else "tcp://HOST:PORT"
    fault = ConfigError(
        f"'{text[:80]}' is not an endpoint; write {syntax}, with an IPv6 address in brackets",
        code="invalid-endpoint",
    )
    if match is None:
        raise fault
    if match["port"] == ANY_PORT:
        if not listen:
            raise fault
    elif not 0 < int(match["port"]) <= 65_535:
        raise fault
    if not _is_valid_host(match["six"], match["host"], listen):
        raise fault
    return text


def _is_valid_host(ipv6: str | None, host: str | None, listen: bool) -> bool:
    try:
        if ipv6 is not None:
            ipaddress.IPv6Address(ipv6)
            return True
        assert host is not None
        if host.replace(".", "").isdigit():
            ipaddress.IPv4Address(host)
            return True
    except ValueError:
        return False
    return not listen and _NAME.fullmatch(host) is not None


def listening_at(endpoint: str) -> str:
    """Return the local address to bind so that peers can reach this machine at `endpoint`.

    An IP address is used as it is. `localhost` and onion services get loopback, and other names get all
    interfaces.
    """
    match = _ENDPOINT.fullmatch(endpoint)
    if match is None or _is_valid_host(match["six"], match["host"], listen=True):
        return endpoint
    is_local = match["host"] == "localhost" or is_onion(endpoint)
    address = "127.0.0.1" if is_local else "0.0.0.0"  # noqa: S104 -- only known keys are let in
    return f"tcp://{address}:{match['port']}"


def loopback_of(address: str) -> str:
    """Return `address` with a wildcard host (0.0.0.0 or ::) replaced by loopback, so that it can be connected to."""
    return address.replace("tcp://0.0.0.0:", "tcp://127.0.0.1:").replace("tcp://[::]:", "tcp://[::1]:")
