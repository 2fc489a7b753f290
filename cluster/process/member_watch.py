"""Connects a node's event loop to the thread that watches its channels, if it has a channel wallet."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from typing import TYPE_CHECKING

from cluster.machine.step import Now, Step
from cluster.process.party import Party

if TYPE_CHECKING:
    from cluster.node.node import Node
    from cluster.process.channel_watch import ChannelWatch

__all__ = ["MemberWatch"]


class MemberWatch:
    """Starts the thread that watches channels once the node has a channel wallet, and exchanges news with it."""

    def __init__(
        self, party: Party, node: Node, do: Callable[[Callable[[Now, bytes], Step]], object], stack: ExitStack
    ) -> None:
        self._party, self._node, self._do, self._stack = party, node, do, stack
        self._watch: ChannelWatch | None = None

    @property
    def trouble(self) -> str:
        """Why the thread cannot see the chain or broadcast, or ""."""
        return "" if self._watch is None else self._watch.trouble

    def look(self) -> None:
        """Call this between steps, so that nothing is broadcast before it is stored."""
        if self._node.channels is None or not self._party.config.chain:
            return
        if self._watch is None:
            from cluster.process import channel_watch

            self._watch = channel_watch.ChannelWatch(self._party.datadir, self._party.config)
            self._stack.callback(self._watch.close)
        members = self._node.channels.members.values()
        if self._watch.exchange([(member.membership.wallet, member.claiming) for member in members]):
            self._do(self._node.tick)
