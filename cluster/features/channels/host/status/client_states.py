"""Gives each client a wallet's certified state whole, or in pieces if it is large."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.protocol.clients.host_requests import HostAnswer
from cluster.features.channels.protocol.clients.requests import Request, Status
from cluster.features.channels.protocol.members.pieces import AskPieces
from cluster.features.channels.protocol.members.transfer import Source, travels_whole
from cluster.protocol.messages.codec import Message
from lightning.values import Value

CarryOut = Callable[[Request, Message], Status | HostAnswer | None]


class ClientStates:
    """Keeps a large state while a client fetches its pieces."""

    def __init__(self) -> None:
        self._source = Source()

    def answer(
        self, wallet: WalletParts, carry_out: CarryOut, request: Request, message: Message
    ) -> Value | None:
        """Return the reply to a client's request, or None if it should ask again."""
        context, client = wallet.context, message.header.sender
        if isinstance(request.asks, AskPieces):
            return self._source.answer(client, request.asks, context.now_ms)
        status = carry_out(request, message)
        if not isinstance(status, Status) or status.certificate is None or travels_whole(status.state):
            return status
        named = self._source.keep(client, status.state, status.certificate, context.now_ms)
        return replace(status, state=named, in_pieces=True)
