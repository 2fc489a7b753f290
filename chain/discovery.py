"""Chooses public P2P peers if no chain backend is configured: peers that worked before, and new ones from DNS seeds."""

from __future__ import annotations

import ipaddress
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

from chain.connection import Address
from chain.connector import Connector
from chain.seeds import seed_addresses
from taproot import Network

_TABLE = "CREATE TABLE IF NOT EXISTS peer (host TEXT, port INTEGER, UNIQUE (host, port)) STRICT"
_MAX_STORED = 16


class PublicPeers:
    """An iterable of public peer addresses, cached in `file`. If the file is unusable, only DNS seeds are used."""

    def __init__(self, file: Path, network: Network, connector: Connector) -> None:
        self._file, self._network, self._connector = file, network, connector

    def __iter__(self) -> Iterator[Address]:
        """Yield peer addresses, alternating between stored peers and new ones from the DNS seeds.

        Using only stored peers would let two colluding peers remain our only sources for ever.
        """
        new = seed_addresses(self._network, self._connector)
        for host, port in self._run("SELECT host, port FROM peer ORDER BY rowid DESC"):
            yield host, port
            if (address := next(new, None)) is not None:
                yield address
        yield from new

    def store(self, address: Address) -> None:
        """Store a peer's address for later runs. Call this once another peer has confirmed its chain data."""
        if not is_seed_name(address[0]):
            self._run("REPLACE INTO peer VALUES (?, ?)", *address)
            newest = "SELECT rowid FROM peer ORDER BY rowid DESC LIMIT ?"
            self._run(f"DELETE FROM peer WHERE rowid NOT IN ({newest})", _MAX_STORED)  # noqa: S608

    def forget(self, address: Address) -> None:
        """Remove the address of a peer that lagged, sent invalid data or disagreed with another."""
        self._run("DELETE FROM peer WHERE host = ? AND port = ?", *address)

    def _run(self, query: str, *values: object) -> list[Any]:
        try:
            with closing(sqlite3.connect(self._file, isolation_level=None)) as db:
                db.execute(_TABLE)
                return db.execute(query, values).fetchall()
        except sqlite3.Error:
            return []


def is_seed_name(host: str) -> bool:
    """Return True if `host` is a DNS seed's host name rather than an IP address.

    With a proxy we connect to the seed's name itself, and reach a different Bitcoin node each time.
    """
    return _ip(host) is None


def same_netgroup(host: str, other: str) -> bool:
    """Return True if two public addresses share a /16 (IPv6: /32), and so may well have one operator."""
    first, second = _ip(host), _ip(other)
    if first is None or second is None or not first.is_global or first.version != second.version:
        return False
    size = 2 if first.version == 4 else 4
    return first.packed[:size] == second.packed[:size]


def _ip(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(host)
    except ValueError:
        return None
