"""Gives each client a wallet's certified state in a form that it can read."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.protocol.host_requests import HostAnswer, HostAsks
from cluster.features.channels.protocol.orders import Refused
from cluster.features.channels.protocol.pieces import AskPieces, Pieces
from cluster.features.channels.protocol.requests import Request, Status
from cluster.features.channels.protocol.transfer import Source, travels_whole
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.tails import TAIL_REVISION
from lightning.log.state import ISOLATION_RULES, State

CLIENT_TOO_OLD = Refused(
    "channel-client-too-old",
    f"the channels follow version {ISOLATION_RULES} of the rules; upgrade Assent on this device",
)

CarryOut = Callable[[Request, Message], Status | HostAnswer | None]


class ClientStates:
    """Keeps a large state while a client fetches its pieces."""

    def __init__(self) -> None:
        self._source = Source()

    def answer(
        self, wallet: WalletParts, carry_out: CarryOut, request: Request, message: Message
    ) -> Status | HostAnswer | Pieces | None:
        """Return the reply to a client's request, or None if it should ask again."""
        context, client = wallet.context, message.header.sender
        if isinstance(request.asks, AskPieces):
            return self._source.answer(client, request.asks, context.now_ms)
        is_older = 0 < context.versions.revision(client) < TAIL_REVISION
        if (
            is_older
            and wallet.records.state.rules >= ISOLATION_RULES
            and not isinstance(request.asks, HostAsks)
        ):
            return Status(context.node_id, State(), refused=CLIENT_TOO_OLD)
        status = carry_out(request, message)
        if not isinstance(status, Status) or status.certificate is None or travels_whole(status.state):
            return status
        named = self._source.keep(client, status.state, status.certificate, context.now_ms)
        return replace(status, state=named, in_pieces=True)
