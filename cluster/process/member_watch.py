"""Connects a node's event loop to the other members and to the channels' thread, if it has a channel wallet."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import ExitStack
from typing import TYPE_CHECKING

from cluster.machine.step import Now, Step
from cluster.process.party import Party
from cluster.transport import Arrived, Pollable

if TYPE_CHECKING:
    from cluster.node.node import Node
    from cluster.process.channel_watch import ChannelWatch
    from cluster.process.fellow_chain import FellowChain
    from cluster.process.member_sockets import MemberSockets

__all__ = ["MemberWatch"]


class MemberWatch:
    """Starts the thread and opens the sockets once the node has a channel wallet. It is the `Links` to the members."""

    def __init__(
        self,
        party: Party,
        node: Node,
        secret_key: bytes,
        do: Callable[[Callable[[Now, bytes], Step]], object],
        stack: ExitStack,
    ) -> None:
        self._party, self._node, self._do, self._stack = party, node, do, stack
        self._secret_key = secret_key
        self._watch: ChannelWatch | None = None
        self._shared: FellowChain | None = None
        self._sockets: MemberSockets | None = None

    @property
    def trouble(self) -> str:
        """Why the thread cannot see the chain or broadcast, or ""."""
        return "" if self._watch is None else self._watch.trouble

    def pollables(self) -> Iterable[Pollable]:
        """Return the sockets to poll for reading."""
        return () if self._sockets is None else self._sockets.links.pollables()

    def receive(self) -> list[Arrived]:
        """Return the messages received from other members."""
        return [] if self._sockets is None else self._sockets.links.receive()

    def send(self, addressee: bytes, letter: bytes, signature: bytes) -> bool:
        """Send a message to another member. Return False if the addressee is none."""
        return self._sockets is not None and self._sockets.links.send(addressee, letter, signature)

    def look(self) -> None:
        """Call this between steps, so that nothing is broadcast before it is stored."""
        if self._node.channels is None:
            return
        if self._sockets is None:
            from cluster.process import member_sockets

            self._sockets = member_sockets.MemberSockets(
                self._node, self._party.config, self._secret_key, self._do
            )
            self._stack.callback(self._sockets.links.close)
        self._sockets.look()
        if self._shared is None:
            from cluster.process import fellow_chain

            party = self._party
            self._shared = fellow_chain.FellowChain.of(
                self._node, self._node.channels, party.datadir, party.config
            )
            self._stack.callback(self._shared.close)
        if self._shared.has_answers:
            self._do(self._node.tick)
        self._watch_chain()

    def _watch_chain(self) -> None:
        if self._node.channels is None or not self._party.config.chain:
            return
        if self._watch is None:
            from cluster.process import channel_watch

            self._watch = channel_watch.ChannelWatch(self._party.datadir, self._party.config)
            self._stack.callback(self._watch.close)
        members = self._node.channels.members.values()
        if self._watch.exchange([(member.membership.wallet, member.claiming) for member in members]):
            self._do(self._node.tick)
