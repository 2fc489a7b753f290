"""A client's stops on its own tags: the revocation of a token, and the withdrawal of a payment."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from msgspec import Struct

from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import Kept
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import NoBody, StatementKind
from cluster.protocol.messages.changes.tags import WithdrawnPayment, subject_of


@dataclass(frozen=True, slots=True)
class TagStop:
    """A stop on a token's id or, if `payment` is set, on the tag of the payment with that id."""

    tag: bytes
    payment: bytes = b""

    @property
    def kind(self) -> StatementKind:
        """The kind of its statement."""
        return StatementKind.TAG_WITHDRAWAL if self.payment else StatementKind.REVOCATION

    @property
    def body(self) -> Struct:
        """The body of its statement."""
        return WithdrawnPayment(self.payment) if self.payment else NoBody()

    def signed(self, board: Board) -> list[Kept]:
        """Return the statements of this stop by the board's own key. Two processes may each have signed one."""
        return [kept for kept in board.on(self.kind, subject_of(self.tag)) if kept.author == board.me]

    def confirming_nodes(self, board: Board) -> set[bytes]:
        """Return the nodes whose receipts for this stop are on the board."""
        return {node for kept in self.signed(board) for node in board.receipts(kept.id)}


def sign_stops(board: Board, stops: Iterable[TagStop], turn: Turn) -> str:
    """Sign the stops that are not signed yet. Return why some could not be, or ""."""
    troubles: dict[StatementKind, str] = {}
    for stop in stops:
        if stop.kind not in troubles and not stop.signed(board):
            try:
                board.sign(turn, stop.kind, subject_of(stop.tag), stop.body)
            except ValueError as error:
                troubles[stop.kind] = str(error)
    return "; ".join(troubles.values())
