"""Loads the code for proposals to all nodes when a node first has one. Most nodes never do."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from cluster.errors import StateError
from cluster.protocol.board.board import Board
from cluster.protocol.machine.parts import RESTART_NEEDED, Part
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.payees import PayeeStatement, PayeeTimed, ProposalEnded, StopsLifted
from cluster.signer.node.policies.payees.policy_past import PolicyPast

if TYPE_CHECKING:
    from cluster.signer.node.policies.payees.payees import PayeeHandler

_KINDS = (
    StatementKind.PAYEE_PROPOSAL,
    StatementKind.AMOUNTS_PROPOSAL,
    StatementKind.REMOVAL,
    StatementKind.LOWERING,
    StatementKind.PAYEE_NAME,
)


class PayeeGate(Part):
    """Passes everything on to `handler`, once that is needed.

    All its code loads at once and before anything is decided, so a failed import never interrupts a proposal.
    """

    def __init__(self, board: Board, load: Callable[[PolicyPast], PayeeHandler]) -> None:
        self._board = board
        self._load = load
        self.past = PolicyPast(board)
        self.handler: PayeeHandler | None = None
        self.has_failed = False

    def opened(self) -> PayeeHandler:
        """Return the handler. Raise StateError if its code does not load."""
        if self.handler is None:
            self.handler = self._load(self.past)
        return self.handler

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        self.past.apply(entry, wallet_id)
        if self.handler or isinstance(entry, PayeeStatement | PayeeTimed | ProposalEnded | StopsLifted):
            self.opened().apply(entry, wallet_id)

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a record of a proposal that has been forgotten."""
        return self.handler is None or self.handler.needs(entry, wallet_id)

    def tick(self, turn: Turn) -> int | None:
        """Advance the proposals, and return the next deadline. If the code does not load, the node signs on."""
        if self.handler is None and (self.has_failed or not any(map(self._board.of_kind, _KINDS))):
            return None
        try:
            handler = self.opened()
        except StateError as error:
            if error.code != RESTART_NEEDED:
                raise
            text = "the code for proposed payees did not load, as after an upgrade; restart this node"
            turn.notify(Notice(NO_ID, "", text, RESTART_NEEDED))
            self.has_failed = True
            return None
        return handler.tick(turn)
