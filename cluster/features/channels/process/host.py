"""Gives a coordinator's host its sockets, books and gossip, while a channel wallet names it.

Every coordinator loads this module, so it imports channel code only then.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from cluster.coordinator.coordinator import Coordinator
from cluster.features.channels.coordinator_feature import HOSTING
from cluster.io.transport import Arrived
from cluster.process.driver import Do
from cluster.process.party import Party
from cluster.protocol.keys.seed import Keys
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn

if TYPE_CHECKING:
    from cluster.features.channels.host.ports import PeerEvent, PeerSide
    from cluster.features.channels.process.gossip_work import GossipWork
    from cluster.features.channels.process.peer_links import PeerLinks
    from cluster.features.channels.process.peer_listener import PeerListener
    from lightning.node_key import NodeKey


class ChannelHost:
    """Joins the host to `PeerLinks`. It has the methods of `Links` only so that a peer's bytes wake the event loop."""

    def __init__(
        self,
        coordinator: Coordinator,
        party: Party,
        keys: Keys,
        wake: Callable[[], None],
        on_notice: Callable[[Notice], None],
    ) -> None:
        self._coordinator, self._party, self._keys = coordinator, party, keys
        self._wake, self._on_notice = wake, on_notice
        self._links: PeerLinks | None = None
        self._gossip: GossipWork | None = None
        self._listener: PeerListener | None = None
        self._found: PeerSide | None = None
        self._has_given_key = False
        self._node_id = b""

    def deliver(self, do: Do) -> None:
        """Tell the host what has happened on its connections. Call this at every turn. `do` is `Driver.do`."""
        host = self._host()
        if host is None:
            return
        key = self._key_of(host)
        # The new host has the same node id, and a peer would drop its connection for one to this machine.
        if self._links is not None and (key is None or key.node_id != self._node_id):
            self._detach(host)
        if key is None:
            return
        links, gossip = (
            (self._links, self._gossip) if self._links and self._gossip else self._attach(host, key, do)
        )
        if self._listener is not None:
            self._listener.follow(host)
        partners = host.partners()
        if events := gossip.sift(links.events(), links.favour(partners), partners):
            do(partial(self._coordinator.visited, partial(_tell, host, events)))
        links.want(host.wanted(), host.announced())
        links.carry_out(gossip.work())

    def carry_out(self) -> None:
        """Do what the host has queued. Call this only when the records of all steps so far are committed."""
        host = self._host()
        if host is not None and self._links is not None:
            self._links.carry_out(host.take_actions())
            self._links.want(host.wanted(), host.announced())

    @property
    def is_at_rest(self) -> bool:
        """True if this is a host for which `deliver` can wait some seconds, unless input arrives."""
        host, links, gossip = self._host(), self._links, self._gossip
        return bool(host and host.is_at_rest and links and links.is_at_rest and gossip and gossip.is_at_rest)

    def pollables(self) -> list[int]:
        """Return the descriptors that become readable when a peer sends or calls."""
        return [] if self._links is None else self._links.pollables()

    def receive(self) -> list[Arrived]:
        """Return no messages: no member is connected here."""
        return []

    def send(self, addressee: bytes, letter: bytes, signature: bytes) -> bool:
        """Return False: no member is connected here."""
        return False

    def close(self) -> None:
        """Close all connections to peers, and save the gossip."""
        for part in (self._links, self._gossip):
            if part is not None:
                part.close()

    def _host(self) -> PeerSide | None:
        if self._found is None and HOSTING.name in self._coordinator.parts.loaded:
            from cluster.features.channels.coordinator import host_of

            self._found = host_of(self._coordinator)
        return self._found

    def _key_of(self, host: PeerSide) -> NodeKey | None:
        if not self._has_given_key:
            from lightning.node_key import NodeKey

            host.give_key(NodeKey(self._keys.lightning_key()))
            self._has_given_key = True
        return host.node_key

    def _detach(self, host: PeerSide) -> None:
        self.close()
        self._links = self._gossip = self._listener = None
        host.detach()

    def _attach(self, host: PeerSide, key: NodeKey, do: Do) -> tuple[PeerLinks, GossipWork]:
        from cluster.features.channels.process.book_files import BookFiles
        from cluster.features.channels.process.gossip_work import GossipWork
        from cluster.features.channels.process.peer_links import PeerLinks
        from cluster.features.channels.process.peer_listener import PeerListener

        config, datadir, self._node_id = self._party.config, self._party.datadir, key.node_id
        self._links = links = PeerLinks(config.network, key.secret, config.socks, self._wake)
        self._gossip = gossip = GossipWork(datadir.gossip_file, config.network, key.node_id, self._wake)
        self._listener = PeerListener(links, config.lightning_listen, self._on_notice)
        host.attach(key, config.lightning_listen, BookFiles(datadir.books_dir), gossip.graph)
        do(self._coordinator.tick)
        return links, gossip


def _tell(host: PeerSide, events: Sequence[PeerEvent], turn: Turn) -> None:
    for event in events:
        host.handle(event, turn)
