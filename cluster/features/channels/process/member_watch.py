"""Connects a node's event loop to the other members and to the channels' thread, if it has a channel wallet."""

from __future__ import annotations

import time
from collections.abc import Iterable
from contextlib import ExitStack
from typing import TYPE_CHECKING

from cluster.errors import StateError
from cluster.features.channels.feature import CHANNELS
from cluster.io.transport import Arrived, Pollable
from cluster.process.driver import Do
from cluster.process.party import Party
from cluster.protocol.machine.parts import RESTART_NEEDED

if TYPE_CHECKING:
    from cluster.features.channels.process.disk_watch import DiskWatch
    from cluster.features.channels.process.fellow_chain import FellowChain
    from cluster.features.channels.process.member_sockets import MemberSockets
    from cluster.features.channels.process.watch import ChannelWatch
    from cluster.features.channels.signer.handler import ChannelHandler
    from cluster.process.chain_watch import ChainWatch
    from cluster.signer.node.node import Node

__all__ = ["MemberWatch"]


class MemberWatch:
    """Starts the thread and opens the sockets once the node has a channel wallet. It is the `Links` to the members."""

    def __init__(
        self,
        party: Party,
        node: Node,
        secret_key: bytes,
        do: Do,
        stack: ExitStack,
        chain: ChainWatch | None = None,
    ) -> None:
        self._party, self._node, self._do, self._stack = party, node, do, stack
        self._secret_key, self._chain = secret_key, chain
        self._channels: ChannelHandler | None = None
        self._watch: ChannelWatch | None = None
        self._disk: DiskWatch | None = None
        self._shared: FellowChain | None = None
        self._sockets: MemberSockets | None = None

    @property
    def trouble(self) -> str:
        """Why the thread cannot see the chain or broadcast, or ""."""
        return "" if self._watch is None else self._watch.trouble

    def pollables(self) -> Iterable[Pollable]:
        """Return the sockets to poll for reading."""
        has_failed = CHANNELS in self._node.parts.failed
        news = () if self._watch is None or has_failed else (self._watch.news.fileno(),)
        return () if self._sockets is None else (*self._sockets.links.pollables(), *news)

    def receive(self) -> list[Arrived]:
        """Return the messages received from other members."""
        return [] if self._sockets is None else self._sockets.links.receive()

    def send(self, addressee: bytes, letter: bytes, signature: bytes) -> bool:
        """Send a message to another member. Return False if the addressee is none."""
        return self._sockets is not None and self._sockets.links.send(addressee, letter, signature)

    def look(self) -> None:
        """Call this between steps, so that nothing is broadcast before it is stored."""
        if self._node.channel_duties is None or CHANNELS in self._node.parts.failed:
            return
        if self._channels is None:
            try:
                with self._node.parts.guard():
                    self._start()
            except StateError as error:
                if error.code != RESTART_NEEDED:
                    raise
                self._node.parts.failed.append(CHANNELS)
                return
        if self._channels is None or self._sockets is None or self._shared is None:
            return
        self._sockets.look()
        if self._disk is not None:
            for member in self._channels.members.values():
                member.membership.disk = self._disk.look(time.monotonic())
        if self._shared.has_answers:
            self._do(self._node.tick)
        members = [(member.membership.wallet, member.claiming) for member in self._channels.members.values()]
        if self._watch is not None and self._watch.exchange(members):
            self._do(self._node.tick)

    def _start(self) -> None:
        from cluster.features.channels.process import disk_watch, fellow_chain, member_sockets, watch
        from cluster.features.channels.signer.part import channels_of

        node, party, stack = self._node, self._party, self._stack
        self._channels = channels_of(node)
        assert self._channels is not None
        self._disk = disk_watch.DiskWatch(party.store, party.config.network)
        self._sockets = member_sockets.MemberSockets(node, party.config, self._secret_key, self._do)
        stack.callback(self._sockets.links.close)
        self._shared = fellow_chain.FellowChain.of(node, self._channels, party.datadir, party.config)
        stack.callback(self._shared.close)
        if self._chain is not None:
            self._watch = watch.ChannelWatch(party.datadir, party.config, self._chain.catch_up)
            stack.callback(self._watch.close)
