"""Fetches the terms of a wallet's Lightning swaps from every node. The caller must verify the terms."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.spending.swaps import PAGE, SwapsAsk, SwapsRelay, SwapsReply
from cluster.protocol.wallets.wallet import Wallet

MAX_SWAPS = 200 * PAGE
"""The most swaps to fetch from each node, newest first. A malicious node could otherwise send them endlessly."""


class SwapSearch:
    """A download of a wallet's Lightning swaps from each node, page by page. `waiting` tracks each node's offset."""

    def __init__(self, wallet: Wallet, question: bytes) -> None:
        self._wallet_id, self.question = wallet.wallet_id, question
        self.waiting = {member.identity: 0 for member in wallet.charter.members}
        self.told: dict[bytes, list[bytes]] = {node: [] for node in self.waiting}

    def ask(self, coordinators: Iterable[bytes], turn: Turn) -> None:
        """Request the next page from each unfinished node, through each coordinator."""
        for coordinator in coordinators:
            for node in self.waiting:
                self._ask(node, coordinator, turn)

    def receive(self, message: Message, turn: Turn) -> None:
        """Store a node's relayed page of swaps and request the next. Raise BadMessage if it was not asked for."""
        assert isinstance(message.body, SwapsRelay)
        inner = open_inner(message.body.letter, Kind.SWAPS_SAID)
        header, node, page = inner.header, inner.header.sender, inner.body
        assert isinstance(page, SwapsReply)
        if node not in self.told or (header.wallet_id, header.request_id) != (self._wallet_id, self.question):
            raise BadMessage(
                "swaps-stranger", "the reply is for another query, or from a node that was not asked"
            )
        if self.waiting.get(node) != page.skip:
            return
        self.told[node] += page.terms
        self.waiting[node] += PAGE
        if len(page.terms) < PAGE or self.waiting[node] >= MAX_SWAPS:
            del self.waiting[node]
        else:
            self._ask(node, message.header.sender, turn)

    def _ask(self, node: bytes, coordinator: bytes, turn: Turn) -> None:
        asked = SwapsAsk(node, self.waiting[node])
        turn.send(Kind.SWAPS_ASK, coordinator, asked, wallet_id=self._wallet_id, request_id=self.question)
