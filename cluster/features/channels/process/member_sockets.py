"""Keeps the sockets of a channel wallet's member in step with what it knows of the other members."""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial

from cluster.errors import ConfigError
from cluster.features.channels.signer.addresses import AddressHandler, LinkState, Listening
from cluster.features.channels.signer.part import channels_of
from cluster.io.transport import listening_at
from cluster.io.transport.members import Fellow, MemberLinks
from cluster.process.config import Config
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.roster.roster import Reachable
from cluster.signer.node.node import Node

__all__ = ["MemberSockets"]

LOOK_EVERY_S = 0.2

RETRY_S = 30.0
"""The pause before a port that could not be opened is tried again."""


class MemberSockets:
    """Opens the node's port, connects to every listener, and tells the node which links are up."""

    def __init__(
        self,
        node: Node,
        config: Config,
        secret_key: bytes,
        do: Callable[[Callable[[Now, bytes], Step]], object],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        channels = channels_of(node)
        assert channels is not None
        self.links = MemberLinks(secret_key, config.socks, clock)
        self._node, self._config, self._do, self._clock = node, config, do, clock
        self._addresses: AddressHandler = channels.addresses
        entries = (*node.roster.former, *node.roster.reachable)
        self._entries = {entry.identity: entry for entry in entries if isinstance(entry, Reachable)}
        self._endpoints: dict[bytes, str] = {}
        self._seen: object = None
        self._look_at_s = 0.0
        self._listen_at_s: float | None = 0.0

    def look(self) -> None:
        """Call this at every turn of the event loop."""
        now_s = self._clock()
        if now_s < self._look_at_s:
            return
        self._look_at_s = now_s + LOOK_EVERY_S
        self._follow_fellows()
        if self._listen_at_s is not None and now_s >= self._listen_at_s:
            own = Listening(self._config.member_listen, bool(self._config.chain), self._listen())
            self._listen_at_s = now_s + RETRY_S if own.trouble else None
            self._visit(partial(self._addresses.listen, own))
        self._report_links()

    def is_at_rest(self) -> bool:
        """Return True if no port or connection must be tried again, and `look` has missed no change."""
        if self._listen_at_s is not None or self._addresses.endpoints() != self._endpoints:
            return False
        return (self._states(), self.links.reached()) == self._seen and self.links.is_at_rest()

    def _states(self) -> dict[bytes, LinkState]:
        return {key: LinkState(state.value) for key, state in self.links.states().items()}

    def _follow_fellows(self) -> None:
        if (endpoints := self._addresses.endpoints()) != self._endpoints:
            self._endpoints = endpoints
            entries = (self._entries[key] for key in endpoints if key in self._entries)
            self.links.keep({e.identity: Fellow(e.name, e.transport, endpoints[e.identity]) for e in entries})

    def _listen(self) -> str:
        """Open the port, if there is one. Return why that failed, or "". The node's other work must go on."""
        endpoint = self._config.member_listen
        try:
            if endpoint:
                self.links.listen(self._config.bind or listening_at(endpoint), endpoint)
        except ConfigError as error:
            reason = str(error) if error.code == "cannot-listen" else "its port failed the self-check"
            return (
                f"the other members cannot connect to this node ({reason}); free the port, or correct the address "
                "with `assent channel listen`"
            )
        return ""

    def _report_links(self) -> None:
        states, reached, new = self._states(), self.links.reached(), self.links.take_new()

        def report(turn: Turn) -> None:
            self._addresses.see_links(states, reached, new)

        if new or (states, reached) != self._seen:
            self._seen = states, reached
            self._visit(report)

    def _visit(self, act: Callable[[Turn], None]) -> None:
        self._do(partial(self._node.visited, act))
