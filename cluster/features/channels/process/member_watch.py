"""Connects a node's event loop to the other members and to the channels' thread, if it has a channel wallet."""

from __future__ import annotations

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
    from cluster.features.channels.process.member_process import MemberProcess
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
        alerts: tuple[int, ...] = (),
    ) -> None:
        """`alerts` are further descriptors that each turn reads, and that must wake a member at rest."""
        self._party, self._node, self._do, self._stack = party, node, do, stack
        self._secret_key, self._chain, self._alerts = secret_key, chain, alerts
        self._process: MemberProcess | None = None

    @property
    def trouble(self) -> str:
        """Why the thread cannot see the chain or broadcast, or ""."""
        return self._process.watch.trouble if self._process and self._process.watch else ""

    def pollables(self) -> Iterable[Pollable]:
        """Return the sockets to poll for reading."""
        return () if self._process is None else (*self._process.pollables(), *self._alerts)

    def receive(self) -> list[Arrived]:
        """Return the messages received from other members."""
        return [] if self._process is None else self._process.links.receive()

    def send(self, addressee: bytes, letter: bytes, signature: bytes) -> bool:
        """Send a message to another member. Return False if the addressee is none."""
        return self._process is not None and self._process.links.send(addressee, letter, signature)

    def is_at_rest(self) -> bool:
        """Return True if this is a member for which `look` can wait for input, or for the node's next timer."""
        return self._process is not None and self._process.is_at_rest()

    def look(self) -> None:
        """Call this between steps, so that nothing is broadcast before it is stored."""
        if self._process is None and self._node.channel_duties and CHANNELS not in self._node.parts.failed:
            self._start(self._party, self._node)
        if self._process is not None:
            self._process.look()

    def _start(self, party: Party, node: Node) -> None:
        try:
            with node.parts.guard():
                from cluster.features.channels.process.member_process import MemberProcess

                self._process = MemberProcess(
                    party, node, self._secret_key, self._do, self._stack, self._chain
                )
        except StateError as error:
            if error.code != RESTART_NEEDED:
                raise
            node.parts.failed.append(CHANNELS)
