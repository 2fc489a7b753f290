"""Exchanges freezes with the machines that this coordinator refuses for their release, and nothing else."""

from __future__ import annotations

from cluster.coordinator.relays import FreezeForwarder
from cluster.coordinator.running_freezes import FreezeKeeper
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind

REMIND_MS = 10_000
"""The least time between two deliveries to a refused node, however often it greets."""


class FreezeBridge:
    """Keeps no presence of such a machine, so it still counts as switched off."""

    def __init__(self, forwarder: FreezeForwarder, keeper: FreezeKeeper) -> None:
        self._forwarder = forwarder
        self._keeper = keeper
        self._reminded_ms: dict[bytes, int] = {}

    def carry(self, message: Message, turn: Turn) -> None:
        """Handle a verified freeze, receipt or list of running freezes."""
        if message.header.kind is Kind.RUNNING_FREEZES:
            self._keeper.receive(message, turn)
        else:
            self._forwarder.carry(message, turn)

    def greeted(self, node: bytes, turn: Turn) -> None:
        """Send a refused node the freezes that it may lack, since it may have restarted or been restored."""
        now_ms = turn.now.monotonic_ms
        if now_ms - self._reminded_ms.get(node, now_ms - REMIND_MS) < REMIND_MS:
            return
        self._reminded_ms[node] = now_ms
        self._forwarder.greeted(node, turn, only_unconfirmed=True)
        self._keeper.send_list(node, turn)
