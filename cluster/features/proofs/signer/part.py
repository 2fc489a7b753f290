"""Lets a node judge proofs, and ends those that it has signed but that were never completed."""

from __future__ import annotations

from importlib import import_module

from cluster.protocol.machine.parts import Pace, Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.requests.proof_requests import carries_proof
from cluster.signer.node.node import Node
from cluster.signer.node.requests.ticket import State
from policy.judging.judge import judge

_CODE = ("taproot.messages.message_text", "taproot.messages.message_proofs", "policy.judging.proofs")


class ProofPart(Part):
    """Gives a node's judge the rules for proofs, without which it refuses them all."""

    pace = Pace.DUE

    def __init__(self, node: Node) -> None:
        for module in _CODE:
            import_module(module)  # now, while a failure only refuses the proof
        self._tickets, self._verdicts = node.signing.tickets, node.signing.verdicts
        node.judge.use_proofs(judge)

    def tick(self, turn: Turn) -> int | None:
        """Close the partly signed proofs that have expired, and return when the next proof does.

        A partly signed payment stays open because its coins are committed. A proof commits nothing.
        """
        left_ms = []
        for ticket in self._tickets.live():
            if not carries_proof(ticket.letter):
                continue
            if ticket.expires_at_ms >= turn.now.wall_ms:
                left_ms.append(ticket.expires_at_ms + 1 - turn.now.wall_ms)
            elif ticket.state is State.MAY_BE_SIGNED:
                self._verdicts.close(ticket, "request-expired", turn)
        return turn.now.monotonic_ms + min(left_ms) if left_ms else None
