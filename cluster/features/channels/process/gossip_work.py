"""Takes gossip out of the peers' events, and works on it between the coordinator's turns, a little at a time."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable
from pathlib import Path

from cluster.features.channels.host.ports import Connected, PeerAction, PeerEvent, Received, Send
from cluster.features.channels.process.gossip_file import SAVED_AT_ONCE, GossipFile
from cluster.io.transport import Bucket
from lightning.gossip.intake import Intake
from lightning.wire.gossip import Gossip, NodeAnnouncement

PER_SECOND, PER_TURN = 500, 12
"""The most messages that are verified. One takes up to 0.3 ms."""

SAVE_EVERY_S = 5.0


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
