"""Opens TCP connections to chain backends, directly or through a SOCKS5 proxy such as Tor."""

from __future__ import annotations

import ipaddress
import socket
from contextlib import suppress
from dataclasses import dataclass

TOR = "127.0.0.1:9050"
"""Tor's default SOCKS5 address, used for `.onion` names when no proxy is configured."""

PROXY_TIMEOUT_FACTOR = 3
"""Timeouts are this many times longer through a proxy: a Tor circuit adds seconds."""

LOCAL_HINT = "; give a machine of your own network by its IP address"

_LOCAL_SUFFIXES = (
    ".localhost",
    ".localdomain",
    ".local",
    ".lan",
    ".home",
    ".home.arpa",
    ".internal",
    ".fritz.box",
    ".ts.net",
)


def is_onion(host: str) -> bool:
    """Return True for the name of a Tor onion service, in any spelling that a resolver would accept."""
    return f".{_canonical(host)}".endswith(".onion")


def _canonical(host: str) -> str:
    with suppress(UnicodeError):
        host = host.encode("idna").decode()
    return host.lower().rstrip(".")


def is_local(host: str) -> bool:
    """Return True for a name or an IP address of this machine or the local network."""
    try:
        return not ipaddress.ip_address(host).is_global
    except ValueError:
        name = _canonical(host)
        return "." not in name or name.endswith(_LOCAL_SUFFIXES)


def is_exposed(host: str) -> bool:
    """Return True if others can listen on the way to a host: it is neither this machine nor an onion service."""
    try:
        return not ipaddress.ip_address(host).is_loopback
    except ValueError:
        return _canonical(host) != "localhost" and not is_onion(host)


def join_address(host: str, port: int) -> str:
    """Return HOST:PORT, with an IPv6 address in brackets."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


@dataclass(frozen=True, slots=True)
class Connector:
    """Opens TCP connections, directly or through a proxy. `socks` is the proxy in config.yaml (HOST:PORT), or empty.

    A `.onion` name always goes through a proxy. If `socks` is set, all other hosts do too, except those on the
    local network, which Tor cannot reach. Proxied names are resolved by the proxy, never by the system
    resolver.
    """

    socks: str = ""

    def proxy_for(self, host: str) -> str:
        """Return the proxy that is used for this host, or "" for a direct connection."""
        if is_onion(host):
            return self.socks or TOR
        return "" if is_local(host) else self.socks

    def timeout_s(self, host: str, direct_s: float) -> float:
        """Return how long to wait for this host, given the timeout of a direct connection."""
        return direct_s * PROXY_TIMEOUT_FACTOR if self.proxy_for(host) else direct_s

    def connect(self, host: str, port: int, timeout_s: float) -> socket.socket:
        """Open a TCP connection, or raise OSError. There is no fallback from the proxy to a direct connection."""
        proxy = self.proxy_for(host)
        try:
            if proxy:
                return _connect_through_proxy(proxy, host, port, timeout_s)
            return socket.create_connection((host, port), timeout_s)
        except UnicodeError:
            raise OSError("invalid host name") from None


DIRECT = Connector()
"""The connector to use when no proxy is configured."""


def _connect_through_proxy(proxy: str, host: str, port: int, timeout_s: float) -> socket.socket:
    from python_socks import ProxyConnectionError, ProxyError, ProxyTimeoutError, ProxyType
    from python_socks.sync import Proxy

    proxy_host, _, proxy_port = proxy.rpartition(":")
    if is_onion(proxy_host):
        raise OSError(
            f"the SOCKS proxy {proxy} is itself an onion service; set `socks` to Tor's local address"
        )
    client = Proxy(ProxyType.SOCKS5, proxy_host.strip("[]"), int(proxy_port), rdns=True)
    try:
        connected: socket.socket = client.connect(host, port, timeout_s)
    except ProxyConnectionError:
        raise OSError(f"no SOCKS proxy at {proxy}; start Tor, or correct `socks` in config.yaml") from None
    except (ProxyError, ProxyTimeoutError, ValueError) as error:
        hint = "" if is_onion(host) else LOCAL_HINT
        raise OSError(f"the SOCKS proxy {proxy} reports: {error}{hint}") from None
    return connected
