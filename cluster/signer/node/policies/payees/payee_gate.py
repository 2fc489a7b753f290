"""Loads the code for proposals to all nodes when a node first has one. Most nodes never do."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from cluster.errors import StateError
from cluster.protocol.board.board import Board
from cluster.protocol.machine.parts import RESTART_NEEDED, Part
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.members import NodeJoined
from cluster.protocol.records.signer.clocks import BootRecord, RecoveredRecord
from cluster.protocol.records.signer.payees import PayeeStatement, PayeeTimed, ProposalEnded, StopsLifted
from cluster.signer.node.policies.own_changes import is_set_at_once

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
        self._has_warned = False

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
        if self.handler is None and (self._has_warned or not any(map(self._board.of_kind, _KINDS))):
            return None
        try:
            handler = self.opened()
        except StateError as error:
            if error.code != RESTART_NEEDED:
                raise
            text = "the code for proposed payees did not load, as after an upgrade; restart this node"
            turn.notify(Notice(NO_ID, "", text, RESTART_NEEDED))
            self._has_warned = True
            return None
        return handler.tick(turn)


# Follows the restores and tightenings in a node's log, which decide what older proposals may still do.


@dataclass(frozen=True, slots=True)
class Tightening:
    """A policy that an owner set at once, the one before it, and the number of the node's last statement then."""

    old: PolicyRecord | None
    new: PolicyRecord
    number: int


class PolicyPast:
    """When a node was last restored, and how its owner has tightened the policy of each wallet id."""

    def __init__(self, board: Board) -> None:
        self._board = board
        self.restored_ms = 0
        self.tightenings: dict[bytes, list[Tightening]] = {}
        self._policies: dict[bytes, PolicyRecord] = {}
        self._is_newly_restored = False
        """True from a recovery with an unconfirmed date until the next start."""
        self._previous: Body | None = None

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        match entry:
            case RecoveredRecord():
                self._is_newly_restored = not entry.confirmed
                self.restored_ms = entry.at_ms if entry.confirmed else max(self.restored_ms, entry.at_ms)
            case NodeJoined():
                self.restored_ms = max(self.restored_ms, entry.at_ms)
            case BootRecord() if self._is_newly_restored:
                # The clock may have been slow at the recovery, and proposals can arrive before peers confirm it.
                self._is_newly_restored = False
                self.restored_ms = max(self.restored_ms, entry.at_ms)
            case PolicyRecord():
                if is_set_at_once(entry, self._previous) and not self._was_proposed(entry):
                    old = self._policies.get(wallet_id) or self._policies.get(NO_WALLET)
                    self.tightenings.setdefault(wallet_id, []).append(
                        Tightening(old, entry, self._board.count)
                    )
                self._policies[wallet_id] = entry
        self._previous = entry

    def _was_proposed(self, policy: PolicyRecord) -> bool:
        """The records must tell, because an owner can also tighten a policy while the node is stopped."""
        return isinstance(self._previous, ProposalEnded | PayeeTimed) and self._previous.at_ms == policy.at_ms
