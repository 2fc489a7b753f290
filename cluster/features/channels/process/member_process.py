"""The sockets and threads of a node that has a channel wallet. Each thread wakes the event loop when it has news."""

from __future__ import annotations

import os
import shutil
import socket
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from functools import partial
from typing import TYPE_CHECKING

from cluster.errors import ConfigError
from cluster.features.channels.process.fellow_chain import FellowChain
from cluster.features.channels.process.watch import ChannelWatch, Members
from cluster.features.channels.signer.addresses import AddressHandler, LinkState, Listening
from cluster.features.channels.signer.part import channels_of
from cluster.features.channels.signer.storing.disk import RESERVE_MIB, Disk
from cluster.io.storage.store import Store
from cluster.io.transport import Pollable, listening_at
from cluster.io.transport.members import Fellow, MemberLinks
from cluster.process.driver import Do
from cluster.process.party import Party
from cluster.process.settings.config import Config
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.roster.roster import Reachable
from cluster.signer.node.node import Node

if TYPE_CHECKING:
    from cluster.process.chain_watch import ChainWatch

RESERVE_VARIABLE = "ASSENT_DISK_RESERVE_MIB"

MEASURE_EVERY_S = 1.0

LOOK_EVERY_S = 0.2

RETRY_S = 30.0
"""The pause before a port that could not be opened is tried again."""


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


# Measures the free space beneath a member's records.


class DiskWatch:
    """It has no timer, and measures only when the node's loop runs anyway."""

    def __init__(self, store: Store, network: str) -> None:
        self._store, self._reserve_mib = store, _reserve_mib(network)
        self._disk, self._due_s = Disk(), 0.0

    def look(self, now_s: float) -> Disk:
        """Return the latest measurement. A file system that states no size counts as having space."""
        if now_s >= self._due_s:
            self._due_s = now_s + MEASURE_EVERY_S
            with suppress(OSError):
                if (usage := shutil.disk_usage(self._store.path)).total:
                    self._disk = Disk(self._usable_mib(usage.free >> 20), self._reserve_mib)
        return self._disk

    def _usable_mib(self, free_mib: int) -> int:
        # The index, the write-ahead log and the anchor cannot use the space inside the database.
        others_have_room = 2 * free_mib >= self._reserve_mib
        return free_mib + (self._store.reusable_bytes() >> 20 if others_have_room else 0)


def _reserve_mib(network: str) -> int:
    """Return the owner's figure, or else the default. A typing error must not stop a member that guards channels."""
    text = os.environ.get(RESERVE_VARIABLE, "")
    if text.isdecimal() and len(text) < 13:
        return int(text)
    return 0 if network == "regtest" else RESERVE_MIB  # the demo may run in a small temporary directory


# Keeps the sockets of a channel wallet's member in step with what it knows of the other members.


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
