"""Reads a node's looser policy from the board: its proposal, the replies to it, and its end.

All four kinds of statement have the change's id as their subject, and expire together.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from cluster.protocol.board.board import Board
from cluster.protocol.board.statements import Kept
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.policies import OUTLASTS_MS, PolicyChange, PolicyEnded
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.consenters import may_send
from cluster.protocol.requests.changes.policy_changes import Terms
from policy.profile.change_rule import ChangeRule


@dataclass(slots=True, eq=False)
class Announced:
    """A change whose statements expire at `until_ms`. The views follow the board."""

    board: Board
    terms: Terms
    change: PolicyChange
    until_ms: int

    @property
    def waits_until_ms(self) -> int:
        """The date from which the change can no longer take effect."""
        return self.until_ms - OUTLASTS_MS

    @property
    def ends(self) -> list[Kept]:
        """The ends that the change's node has signed. A restored node may have signed two."""
        ends = self.board.on(StatementKind.POLICY_END, self.terms.id)
        return [kept for kept in ends if kept.author == self.terms.node]

    @property
    def end(self) -> PolicyEnded | None:
        """How the change has ended, or None."""
        return next((kept.read(PolicyEnded) for kept in self.ends), None)

    @property
    def answered(self) -> bool | None:
        """True if this device has consented, False if it has cancelled, or None."""
        reply = self._own_reply
        return None if reply is None else reply.kind is StatementKind.CONSENT

    @property
    def is_confirmed(self) -> bool:
        """True if the change's node has signed a receipt for this device's reply."""
        reply = self._own_reply
        return reply is not None and self.terms.node in self.board.receipts(reply.id)

    @property
    def _own_reply(self) -> Kept | None:
        replies = (*self._replies(yes=False), *self._replies(yes=True))
        return next((kept for kept in replies if kept.author == self.board.me), None)

    def repliers(self) -> set[bytes]:
        """Return everybody who has replied, with or without the right to."""
        return {kept.author for yes in (True, False) for kept in self._replies(yes=yes)}

    def said(self, rule: ChangeRule, *, yes: bool) -> list[bytes]:
        """Return the members who have consented, or else cancelled, and to whom `rule` gives that right.

        A suspended member still cancels, or a thief at the node would suspend the others first.
        """
        roster, wallet_id = self.board.roster(), self.terms.wallet_id
        authors = dict.fromkeys(kept.author for kept in self._replies(yes=yes))
        members = authors if wallet_id == NO_WALLET else roster.acting(authors, wallet_id)
        return [who for who in members if may_send(rule, roster, who, yes)]

    def reply(self, yes: bool, turn: Turn) -> None:
        """Sign this device's consent or cancellation. Raise ValueError if its quota is full."""
        self.board.sign(
            turn, _kind(yes), self.terms.id, wallet_id=self.terms.wallet_id, until_ms=self.until_ms
        )

    def _replies(self, *, yes: bool) -> Iterator[Kept]:
        replies = self.board.on(_kind(yes), self.terms.id)
        return (kept for kept in replies if kept.statement.wallet_id == self.terms.wallet_id)


def _kind(yes: bool) -> StatementKind:
    return StatementKind.CONSENT if yes else StatementKind.CANCELLATION


def proposed_terms(proposal: Kept) -> Terms:
    """Return the terms of the change that a statement proposes."""
    return Terms.of(proposal.statement.wallet_id, proposal.author, proposal.read(PolicyChange))


def announcement(board: Board, change_id: bytes) -> Announced | None:
    """Return the change with this id, or None if the board lacks its proposal."""
    for kept in board.on(StatementKind.POLICY_PROPOSAL, change_id):
        if (terms := proposed_terms(kept)).id == change_id:
            return Announced(board, terms, kept.read(PolicyChange), kept.statement.until_ms)
    return None


def announcements(board: Board, node: bytes, wall_ms: int) -> list[Announced]:
    """Return a node's changes that have not expired, in the order of their dates."""
    proposals = board.of_kind(StatementKind.POLICY_PROPOSAL, node)
    proposals.sort(key=lambda kept: kept.statement.signed_ms)
    changes = (announcement(board, subject) for subject in dict.fromkeys(kept.subject for kept in proposals))
    return [it for it in changes if it is not None and it.terms.node == node and wall_ms < it.waits_until_ms]
