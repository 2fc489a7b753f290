"""Keeps the graph of public channels on disk. It is a cache: if it is lost or damaged, peers are asked again."""

from __future__ import annotations

import sqlite3
from contextlib import suppress
from pathlib import Path

from msgspec import DecodeError
from msgspec.msgpack import Decoder, encode

from lightning.gossip.graph import Edge, Graph, Node
from lightning.values import U16, U32, U63, Bytes33

SAVED_AT_ONCE = 512

_Terms = tuple[bool, U32, U32, U16, U63, U63, U32]
"""Whether the edge starts at the first node, and its fields from `base_msat` on."""

_ROW = Decoder(tuple[Bytes33, Bytes33, U63, tuple[_Terms, ...]])
_NODE = Decoder(Node)
_FAULTS = (sqlite3.Error, OSError, DecodeError, TypeError)


class GossipFile:
    """Loads `graph`, and saves its changes. No failure of the disk stops payments; the graph then lives in memory."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._database: sqlite3.Connection | None = None
        self.graph = Graph()
        try:
            self._database = self._open()
        except _FAULTS:
            self.graph = Graph()
            with suppress(*_FAULTS):
                for suffix in ("", "-wal", "-shm"):
                    path.with_name(path.name + suffix).unlink(missing_ok=True)
                self._database = self._open()

    def save(self, most: int = SAVED_AT_ONCE) -> None:
        """Write up to `most` changed channels and nodes."""
        graph = self.graph
        keys = [graph.changed.pop() for _ in range(min(most, len(graph.changed)))]
        if not keys or self._database is None:
            return
        execute = self._database.execute
        with suppress(sqlite3.Error), self._database:
            for key in keys:
                if isinstance(key, bytes) and key in graph.nodes:
                    execute("INSERT OR REPLACE INTO nodes VALUES (?, ?)", (key, encode(graph.nodes[key])))
                elif isinstance(key, bytes):
                    execute("DELETE FROM nodes WHERE id = ?", (key,))
                elif key in graph.channels:
                    execute(
                        "INSERT OR REPLACE INTO channels VALUES (?, ?)", (key.to_bytes(8), _row(graph, key))
                    )
                else:
                    execute("DELETE FROM channels WHERE scid = ?", (key.to_bytes(8),))

    def close(self) -> None:
        """Write all changes, and close the file. Safe to call twice."""
        self.save(len(self.graph.changed))
        if self._database is not None:
            self._database.close()
        self._database = None

    def _open(self) -> sqlite3.Connection:
        self._path.touch(0o600)
        database = sqlite3.connect(self._path, timeout=0)
        try:
            database.executescript(
                "PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;"
                "CREATE TABLE IF NOT EXISTS nodes (id BLOB PRIMARY KEY, node BLOB) WITHOUT ROWID;"
                "CREATE TABLE IF NOT EXISTS channels (scid BLOB PRIMARY KEY, channel BLOB) WITHOUT ROWID"
            )
            self._load(database)
        except _FAULTS:
            database.close()
            raise
        return database

    def _load(self, database: sqlite3.Connection) -> None:
        nodes: dict[bytes, bytes] = {}  # one object for each node id saves memory, and time in every search
        for key, row in database.execute("SELECT scid, channel FROM channels"):
            first, second, learned_s, edges = _ROW.decode(row)
            scid, first, second = (
                int.from_bytes(key),
                nodes.setdefault(first, first),
                nodes.setdefault(second, second),
            )
            if self.graph.add_channel(scid, first, second, learned_s):
                for terms in edges:
                    source, target = (first, second) if terms[0] else (second, first)
                    self.graph.set_edge(Edge(source, target, scid, *terms[1:]))
        self.graph.changed.clear()
        for node, row in database.execute("SELECT CAST(id AS BLOB), node FROM nodes"):
            if self.graph.has_node(node):
                self.graph.nodes[nodes[node]] = _NODE.decode(row)
            else:
                self.graph.changed.add(node)


def _row(graph: Graph, scid: int) -> bytes:
    ends = graph.channels[scid]
    edges = [
        (
            edge.source == ends.first,
            edge.base_msat,
            edge.ppm,
            edge.delta,
            edge.min_msat,
            edge.max_msat,
            edge.timestamp,
        )
        for edge in graph.edges(scid)
    ]
    return encode((*ends, edges))
