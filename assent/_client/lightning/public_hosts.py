"""Connects to a host that a stranger has named, but never to this machine or its network."""

from __future__ import annotations

import re
import socket
import time
from contextlib import suppress
from ipaddress import IPv4Address, ip_address, ip_network
from threading import Thread

from chain.connector import DIRECT, Connector, is_local
from cluster.errors import PeerError
from cluster.io.state_store.config import is_loopback
from lightning.peer_addresses import is_public

__all__ = ["connect_public"]

_NAT64 = ip_network("64:ff9b::/96")
_RESERVED = ip_network("192.0.0.0/24")
"""Python calls two anycast addresses of this range global, which a router of the local network may answer."""


def connect_public(
    connector: Connector, host: str, port: int, timeout_s: float, *, allows_loopback: bool
) -> socket.socket:
    """Open a TCP connection, or raise OSError. Raise PeerError if any address of the host is not public."""
    end_s = time.monotonic() + timeout_s
    _check(host, host, allows_loopback)
    if connector.proxy_for(host):  # only the proxy may resolve the name
        return connector.connect(host, port, timeout_s)
    addresses = _resolve(host, timeout_s)
    for address in addresses:
        _check(host, address, allows_loopback)
    # Connect by address, since a second look-up could give another. Each try leaves time for the next.
    for address in addresses[:-1][:3]:
        with suppress(OSError):
            return DIRECT.connect(address, port, max(0.001, end_s - time.monotonic()) / 6)
    return DIRECT.connect(addresses[-1], port, max(0.001, end_s - time.monotonic()))


def _check(host: str, address: str, allows_loopback: bool) -> None:
    if not (_is_public(address) or (allows_loopback and is_loopback(address))):
        raise PeerError(
            f"the payee leads to {host}, which is not on the public internet; ask the payee for an invoice",
            code="private-address",
        )


def _is_public(host: str) -> bool:
    try:
        address = ip_address(host)
    except ValueError:  # a proxy would read a name like 0x7f.1 as an address
        return not is_local(host) and re.fullmatch(r"[\w.-]+\.[a-z][\w-]*\.?", host) is not None
    if address in _NAT64:
        address = IPv4Address(address.packed[-4:])
    return is_public(str(address), "mainnet") and address not in _RESERVED


def _resolve(host: str, timeout_s: float) -> list[str]:
    """Look up a name in a thread, since the system's resolver takes no timeout."""
    addresses: list[str] = []

    def look_up() -> None:
        with suppress(OSError):
            addresses.extend(
                [str(row[4][0]) for row in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)]
            )

    thread = Thread(target=look_up, daemon=True)
    thread.start()
    thread.join(timeout_s)
    if not addresses:
        raise OSError(f"the name {host} was not found; check its spelling and your connection")
    return addresses
