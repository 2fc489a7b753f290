"""Takes gossip out of the peers' events, and works on it between the coordinator's turns, a little at a time."""

from __future__ import annotations

import sqlite3
import time
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from pathlib import Path

from msgspec import DecodeError
from msgspec.msgpack import Decoder, encode

from cluster.features.channels.host.ports import Connected, PeerAction, PeerEvent, Received, Send
from cluster.io.transport import Bucket
from lightning.gossip.graph import Edge, Graph, Node
from lightning.gossip.intake import Intake
from lightning.values import U16, U32, U63, Bytes33
from lightning.wire.gossip import Gossip, NodeAnnouncement

PER_SECOND, PER_TURN = 500, 12
"""The most messages that are verified. One takes up to 0.3 ms."""

SAVE_EVERY_S = 5.0

SAVED_AT_ONCE = 512

_Terms = tuple[bool, U32, U32, U16, U63, U63, U32]
"""Whether the edge starts at the first node, and its fields from `base_msat` on."""

_ROW = Decoder(tuple[Bytes33, Bytes33, U63, tuple[_Terms, ...]])
_NODE = Decoder(Node)
_FAULTS = (sqlite3.Error, OSError, DecodeError, TypeError)


class GossipWork:
    """Keeps `graph` current and on disk. `wake` must cause another turn of the event loop."""

    def __init__(
        self,
        path: Path,
        network: str,
        node_id: bytes,
        wake: Callable[[], None],
        clock: Callable[[], float] = time.monotonic,
        wall_clock: Callable[[], float] = time.time,
    ) -> None:
        self._file, self._wake, self._clock, self._wall_clock = GossipFile(path), wake, clock, wall_clock
        self.graph = self._file.graph
        self._intake = Intake(self.graph, network, node_id)
        self._allowance = Bucket(PER_SECOND, PER_SECOND, clock())
        self._saved_s = clock()
        self._partners: list[Connected] = []

    @property
    def is_at_rest(self) -> bool:
        """True if `work` has nothing to verify, fetch, prune or save."""
        return self._intake.is_at_rest and not self.graph.changed

    def sift(
        self, events: Iterable[PeerEvent], partners: Collection[Connected], peers: Collection[bytes] = ()
    ) -> list[PeerEvent]:
        """Return the events that are for the host. `partners` are the open connections whose gossip we want.

        The host gets from them the announcements of `peers`, the nodes with which it has channels.
        """
        if list(partners) != self._partners:
            self._partners = list(partners)
            self._intake.set_sources({known.connection: (known.peer, known.features) for known in partners})
        self._intake.peers = peers
        others, now_s = list[PeerEvent](), int(self._wall_clock())
        for event in events:
            if isinstance(event, Received) and isinstance(event.message, Gossip):
                self._intake.take(event.connection, event.message, now_s)
            elif isinstance(event, Received) and isinstance(event.message, NodeAnnouncement):
                self._intake.take(event.connection, event.message, now_s)
                if event.message.node in peers and any(it.connection == event.connection for it in partners):
                    others.append(event)
            else:
                others.append(event)
        others += (Received(number, update) for number, update in self._intake.private)
        self._intake.private.clear()
        return others

    def work(self) -> list[PeerAction]:
        """Do a few milliseconds of work at most, and return the messages to send."""
        intake, now_s, wall_s = self._intake, self._clock(), int(self._wall_clock())
        if self._allowance.refill(now_s) >= PER_TURN:
            self._allowance.spend(intake.verify(PER_TURN, wall_s))
        intake.tick(wall_s)
        if len(self.graph.changed) >= SAVED_AT_ONCE or now_s - self._saved_s >= SAVE_EVERY_S:
            self._file.save()
            self._saved_s = now_s
        if intake.private or (intake.has_queued and self._allowance.refill(now_s) >= PER_TURN):
            self._wake()
        actions: list[PeerAction] = [Send(number, message) for number, message in intake.outgoing]
        intake.outgoing.clear()
        return actions

    def close(self) -> None:
        """Save the graph."""
        self._file.close()


# Keeps the graph of public channels on disk. It is a cache: if it is lost or damaged, peers are asked again.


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
