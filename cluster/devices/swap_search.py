"""A client collects the terms of a wallet's swaps from every node. None of them is believed here."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, open_inner
from cluster.messages.kinds import Kind
from cluster.messages.swaps import PAGE, SwapsAsk, SwapsRelay, SwapsSaid
from cluster.wallets.wallet import Wallet

MOST_SWAPS = 200 * PAGE
"""The newest so many of each node: an evil one could go on for ever."""


class SwapSearch:
    """`waiting` has the nodes that have not told all, with how many they have told."""

    def __init__(self, wallet: Wallet, question: bytes) -> None:
        self._wallet_id, self.question = wallet.wallet_id, question
        self.waiting = {member.identity: 0 for member in wallet.charter.members}
        self.told: dict[bytes, list[bytes]] = {node: [] for node in self.waiting}

    def ask(self, coordinators: Iterable[bytes], turn: Turn) -> None:
        """Ask for what is missing."""
        for coordinator in coordinators:
            for node in self.waiting:
                self._ask(node, coordinator, turn)

    def receive(self, message: Message, turn: Turn) -> None:
        """A node's answer, which a coordinator passed on; BadMessage for anything else."""
        assert isinstance(message.body, SwapsRelay)
        inner = open_inner(message.body.letter, Kind.SWAPS_SAID)
        header, node, said = inner.header, inner.header.sender, inner.body
        assert isinstance(said, SwapsSaid)
        if node not in self.told or (header.wallet_id, header.request_id) != (self._wallet_id, self.question):
            raise BadMessage("swaps-stranger", "an answer to another question, or of nobody who was asked")
        if self.waiting.get(node) != said.skip:
            return
        self.told[node] += said.terms
        self.waiting[node] += PAGE
        if len(said.terms) < PAGE or self.waiting[node] >= MOST_SWAPS:
            del self.waiting[node]
        else:
            self._ask(node, message.header.sender, turn)

    def _ask(self, node: bytes, coordinator: bytes, turn: Turn) -> None:
        asked = SwapsAsk(node, self.waiting[node])
        turn.send(Kind.SWAPS_ASK, coordinator, asked, wallet_id=self._wallet_id, request_id=self.question)
