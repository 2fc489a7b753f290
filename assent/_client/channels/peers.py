"""Parses the address of a Lightning node."""

from __future__ import annotations

import ipaddress
import re
from typing import NamedTuple

from cluster.errors import UsageError, one_line
from curve import Point

__all__ = ["LIGHTNING_PORT", "Peer", "parse_address", "parse_peer"]

LIGHTNING_PORT = 9735
_ADDRESS = re.compile(r"(?P<host>\[[0-9a-f:.]{2,45}\]|[a-z0-9][a-z0-9._-]{0,252})(:(?P<port>[0-9]{1,5}))?")
_NODE_ID = re.compile(r"0[23][0-9a-f]{64}")


class Peer(NamedTuple):
    """A Lightning node's id, and the `HOST:PORT` at which it listens."""

    node_id: bytes
    address: str


def parse_peer(text: str) -> Peer:
    """Parse `NODE@HOST:PORT`, where the port may be left out. Raise UsageError if it is malformed."""
    node_id, _, address = text.strip().lower().partition("@")
    if not _is_node_id(node_id):
        raise _invalid(text, "NODE must be the peer's public key, 66 hex digits")
    try:
        return Peer(bytes.fromhex(node_id), _address(address))
    except ValueError as problem:
        raise _invalid(text, str(problem)) from None


def parse_address(text: str) -> str:
    """Parse `HOST:PORT`, where the port may be left out. Raise UsageError if it is malformed."""
    try:
        return _address(text.strip().lower())
    except ValueError as problem:
        raise UsageError(
            f"`{one_line(text[:100])}` is not HOST:PORT: {problem}", code="invalid-peer"
        ) from None


def _address(address: str) -> str:
    match = _ADDRESS.fullmatch(address)
    if match is None or not _is_host(match["host"]):
        raise ValueError("HOST must be a name, an IPv4 address, or an IPv6 address in brackets")
    port = int(match["port"] or LIGHTNING_PORT)
    if not 0 < port < 1 << 16:
        raise ValueError("PORT must be 1 to 65535")
    return f"{match['host']}:{port}"


def _is_node_id(text: str) -> bool:
    try:
        Point.from_bytes(bytes.fromhex(text))
    except ValueError:
        return False
    return _NODE_ID.fullmatch(text) is not None


def _is_host(host: str) -> bool:
    try:
        if host.startswith("["):
            ipaddress.IPv6Address(host[1:-1])
        elif host.replace(".", "").isdecimal():
            ipaddress.IPv4Address(host)
    except ValueError:
        return False
    return ".." not in host


def _invalid(text: str, problem: str) -> UsageError:
    return UsageError(
        f"`{one_line(text[:100])}` is not NODE@HOST:PORT: {problem}; the peer's `lncli getinfo` shows it under uris",
        code="invalid-peer",
    )
