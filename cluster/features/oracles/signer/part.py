"""Joins the views of the chain that oracles give to a node's messages, timers and judge."""

from __future__ import annotations

from importlib import import_module

from cluster.features.oracles.signer.handler import OracleHandler
from cluster.protocol.machine.parts import Pace, Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Kind
from cluster.signer.node.node import Node


class OraclePart(Part):
    """Gives a node's judge the facts for wallets whose profile names oracles."""

    kinds = frozenset({Kind.COINS_ANSWER})
    pace = Pace.EARLY

    def __init__(self, node: Node) -> None:
        import_module("policy.judging.uncertain")  # now, while a failure only holds the wallet
        self._verdicts, wallets, tickets = node.signing.verdicts, node.keygen.wallets, node.signing.tickets
        self.handler = OracleHandler(
            node.roster, node.me, node.judge, wallets, tickets, node.beats, node.chain, node.routers
        )
        node.judge.use_oracles(self.handler.facts)

    def receive(self, message: Message, turn: Turn) -> None:
        """Take a coin statement."""
        self.handler.receive(message, turn)

    def tick(self, turn: Turn) -> int:
        """Send the queries that are due, and judge again the requests whose view has changed."""
        if changed := self.handler.tick(turn):
            self._verdicts.judge_all(turn, quietly=True, only=changed)
        return self.handler.due(turn.now)


def oracles_of(node: Node) -> OracleHandler | None:
    """Return a node's handler for oracles, or None if no profile has named any."""
    part = node.parts.find(OraclePart)
    return None if part is None else part.handler
