"""Queues the requests that nodes' owners send to the wallet service. Nothing is stored, and nothing is parsed."""

from __future__ import annotations

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.wallet_relay import WalletRelayReply

MAX_OPEN = 8
"""The most requests of one node that may wait for the wallet service."""


class WalletForwarder:
    """Holds nodes' requests for the wallet service until the coordinator's process reports an answer."""

    def __init__(self) -> None:
        self._open: list[Message] = []
        self._new: list[Message] = []

    def carry(self, message: Message, turn: Turn) -> None:
        """Queue a request and acknowledge it, or reply `busy` if its sender has too many open."""
        if sum(other.header.sender == message.header.sender for other in self._open) >= MAX_OPEN:
            turn.reply(message, Kind.WALLET_RELAY_REPLY, WalletRelayReply("busy"))
            return
        self._open.append(message)
        self._new.append(message)
        turn.reply(message, Kind.WALLET_RELAY_REPLY, WalletRelayReply("forwarded"))

    def take_new(self) -> list[Message]:
        """Return the requests that arrived since the last call. Pass each to `finish` exactly once."""
        new, self._new = self._new, []
        return new

    def finish(self, message: Message, reply: WalletRelayReply, turn: Turn) -> None:
        """Send the outcome of a request to the node that made it."""
        self._open.remove(message)
        turn.reply(message, Kind.WALLET_RELAY_REPLY, reply)
