"""The sockets and threads of a node that has a channel wallet. Each thread wakes the event loop when it has news."""

from __future__ import annotations

import socket
import time
from contextlib import ExitStack, closing, suppress
from typing import TYPE_CHECKING

from cluster.features.channels.process.disk_watch import DiskWatch
from cluster.features.channels.process.fellow_chain import FellowChain
from cluster.features.channels.process.member_sockets import MemberSockets
from cluster.features.channels.process.watch import ChannelWatch, Members
from cluster.features.channels.signer.part import channels_of
from cluster.io.transport import Pollable
from cluster.process.driver import Do
from cluster.process.party import Party
from cluster.signer.node.node import Node

if TYPE_CHECKING:
    from cluster.process.chain_watch import ChainWatch


class MemberProcess:
    """Runs until `stack` is closed. `watch` is None without a chain backend."""

    def __init__(
        self, party: Party, node: Node, secret_key: bytes, do: Do, stack: ExitStack, chain: ChainWatch | None
    ) -> None:
        channels, datadir, config = channels_of(node), party.datadir, party.config
        assert channels is not None
        self._node, self._do, self._members = node, do, channels.members
        self._news, self._teller = (stack.enter_context(end) for end in socket.socketpair())
        self._news.setblocking(False)
        self._teller.setblocking(False)
        self._disk = DiskWatch(party.store, config.network)
        self._sockets = MemberSockets(node, config, secret_key, do)
        self.links = stack.enter_context(closing(self._sockets.links))
        self._shared = FellowChain.of(node, channels, datadir, config, self._wake)
        stack.callback(self._shared.close)
        self._chain = chain
        self.watch: ChannelWatch | None = None
        if chain is not None:
            self.watch = ChannelWatch(datadir, config, chain.catch_up, self._wake)
            stack.callback(self.watch.close)
            chain.listeners += self._wake, self.watch.hurry

    def pollables(self) -> tuple[Pollable, ...]:
        """Return the sockets to poll for reading."""
        return (*self.links.pollables(), self._news.fileno())

    def is_at_rest(self) -> bool:
        """Return True if `look` has nothing to do until one of `pollables` is readable, or the node takes a step."""
        return self._sockets.is_at_rest() and (self.watch is None or self.watch.has_work_of(self._claimers()))

    def look(self) -> None:
        """Pass the node's work to the threads, and their results to the node."""
        with suppress(BlockingIOError):
            self._news.recv(64)
        if self._chain is not None and self._chain.has_news:  # it came after this turn had asked for it
            self._wake()
        self._sockets.look()
        for member in self._members.values():
            member.membership.disk = self._disk.look(time.monotonic())
        if self._shared.has_answers:
            self._do(self._node.tick)
        if self.watch is not None and self.watch.exchange(self._claimers()):
            self._do(self._node.tick)

    def _claimers(self) -> Members:
        return [(member.membership.wallet, member.claiming) for member in self._members.values()]

    def _wake(self) -> None:
        with suppress(OSError):  # the node has stopped, or has yet to read earlier news
            self._teller.send(b"\0")
