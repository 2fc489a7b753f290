"""Applies the withdrawals and refusals on the board to a node's requests, whichever comes first.

A withdrawal closes its request, and so do refusals that leave no quorum. Another owner's refusal is stored with its
payees, for this node's screens. That of an awaited role also ends the wait for it
(`cluster.signer.node.requests.peer_refusals`). A restored node gets back its own owner's refusals.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from cluster.protocol.board.board import Board
from cluster.protocol.board.closings import (
    REFUSALS,
    is_taken_back,
    refusals_of,
    refused_in,
    standing_refusals,
    withdrawals_of,
)
from cluster.protocol.board.statements import Kept
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.spending.closing import REFUSED_BY_OTHERS, WITHDRAWN, Refusal, Refused
from cluster.protocol.records.journal import AnswerRecord
from cluster.protocol.requests.precedents import payees_of, refused_by
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.deciding.peer_votes import PeerVotes
from cluster.signer.node.deciding.verdicts import Verdicts
from cluster.signer.node.requests.refused_payees import Said
from cluster.signer.node.requests.ticket import State, Ticket
from cluster.signer.node.requests.tickets import Tickets


class RequestStops:
    """Turns statements into the records that bind this node's requests."""

    def __init__(
        self,
        board: Board,
        judge: Judge,
        wallets: Mapping[bytes, Wallet],
        tickets: Tickets,
        verdicts: Verdicts,
        votes: PeerVotes,
    ) -> None:
        self._board = board
        self._judge = judge
        self._wallets = wallets
        self._tickets = tickets
        self._verdicts = verdicts
        self._votes = votes
        board.watch([StatementKind.WITHDRAWAL], self._withdrawn)
        board.watch(REFUSALS, self._refused)
        board.watch([StatementKind.REFUSAL_RELEASE], self._released)

    def judge_new(self, ticket: Ticket, turn: Turn) -> None:
        """Judge a request that has just arrived, under the statements that came before it."""
        for refusal in standing_refusals(self._board, ticket.subject.rejection_id):
            self._apply(refusal, [ticket], turn)
        # Even a withdrawn request is judged, or its transaction would count as unrequested if it is mined.
        self._verdicts.judge_again(ticket, turn)
        self.close_if_ended(ticket.request_id, turn)

    # Closing.

    def _withdrawn(self, withdrawals: Sequence[Kept], turn: Turn) -> None:
        for withdrawal in withdrawals:
            self.close_if_ended(withdrawal.subject, turn)

    def close_if_ended(self, request_id: bytes, turn: Turn) -> None:
        """Close a request that is withdrawn, or that refusals have left without a quorum."""
        ticket = self._tickets.whole.get(request_id)
        if ticket is None or ticket.closed:
            return
        if withdrawals_of(self._board, ticket.letter.header.sender, request_id):
            self._verdicts.close(ticket, WITHDRAWN, turn)
        # An approval that took back a rejection is meant for the next request, and closing would end it.
        elif ticket.state is State.OPEN and not ticket.reopened and self._lacks_quorum(ticket):
            self._verdicts.close(ticket, REFUSED_BY_OTHERS, turn)

    def _lacks_quorum(self, ticket: Ticket) -> bool:
        refusing = refusals_of(self._board, ticket.subject).keys() - {self._board.me}
        subject = ticket.subject
        return bool(refusing) and not subject.possible_without(subject.wallet.charter.participants(refusing))

    # Refusals.

    def _refused(self, refusals: Sequence[Kept], turn: Turn) -> None:
        by_subject: dict[bytes, list[Ticket]] = {}
        for ticket in self._tickets.live():
            by_subject.setdefault(ticket.subject.rejection_id, []).append(ticket)
        standing = (kept for kept in refusals if not is_taken_back(self._board, kept))
        news = [kept for kept in standing if self._apply(kept, by_subject.get(kept.subject, []), turn)]
        for request_id in dict.fromkeys(refused_in(kept).request_id for kept in refusals):
            self.close_if_ended(request_id, turn)
        self._judge_again([kept.subject for kept in news], [refused_in(kept) for kept in news], turn)

    def _apply(self, refusal: Kept, covered: Sequence[Ticket], turn: Turn) -> bool:
        """Store what a refusal means here. `covered` are the requests on its subject. Return True if that is news."""
        wallet = self._wallets.get(refusal.statement.wallet_id)
        is_owners = refusal.kind is StatementKind.REFUSAL
        if wallet is None or wallet.charter.participant(refusal.author) is None:
            return False
        if refusal.author == self._board.me:
            return is_owners and any(self._restore(refusal, ticket, turn) for ticket in covered)
        refused = refused_in(refusal)
        is_news = is_owners and self._note_owner(refusal, refused, turn, yes=False)
        # The record is kept for good, and no client's quota covers a request that this node has not seen.
        if refusal.read(Refusal).is_judged and (covered or is_news):
            is_news |= self._votes.end_wait(
                refusal.author, wallet.wallet_id, refused.request_id, refusal.subject, turn
            )
        return is_news

    def _restore(self, refusal: Kept, ticket: Ticket, turn: Turn) -> bool:
        """Store the owner's refusal again if this node's log lacks it. Return True if it did."""
        subject, refused = ticket.subject, refused_in(refusal)
        reply = self._tickets.answers.get(subject.spend_id)
        is_lacked = reply is None or (reply.word.yes and refused_by(subject).psbt_id == refused.psbt_id)
        if refused.spend_id != subject.spend_id or not is_lacked:
            return False
        policy_ms = self._judge.budget_time(turn.now)
        record = AnswerRecord(turn.now.wall_ms, subject.request_id, subject.spend_id, False, policy_ms, False)
        turn.store(record, ticket.wallet_id)
        self._tickets.precedents.note_owner(subject, self._board.me, turn, yes=False)
        return True

    def _released(self, releases: Sequence[Kept], turn: Turn) -> None:
        ended = (kept for kept in releases if kept.author != self._board.me and not self._still_refuses(kept))
        news = [kept for kept in ended if self._note_owner(kept, kept.read(Refused), turn, yes=True)]
        self._judge_again([kept.subject for kept in news], [kept.read(Refused) for kept in news], turn)

    def _still_refuses(self, release: Kept) -> bool:
        """Return True if the author of a release has a refusal of the same PSBT that no release names."""
        refusals = standing_refusals(self._board, release.subject)
        owners = (
            kept for kept in refusals if (kept.kind, kept.author) == (StatementKind.REFUSAL, release.author)
        )
        return any(refused_in(kept).psbt_id == release.read(Refused).psbt_id for kept in owners)

    def _note_owner(self, kept: Kept, refused: Refused, turn: Turn, *, yes: bool) -> bool:
        """Store that another node's owner has refused, or has taken that back. Return True if that is news."""
        known = self._tickets.precedents.refused
        ticket = self._tickets.whole.get(refused.request_id)
        if ticket is not None and ticket.subject.spend_id == refused.spend_id:
            refused = refused_by(ticket.subject)
        if known.stands(kept.author, refused) != yes or kept.statement.wallet_id not in self._wallets:
            return False
        # The statements give the order, so the date only has to follow that of the record which this one replaces.
        after_ms = [record.said_at_ms + 1 for record in known.of_spend(kept.author, refused.spend_id)]
        at_ms = max([min(kept.statement.signed_ms, turn.now.wall_ms), *after_ms])
        said = Said(kept.author, yes, at_ms, self._judge.budget_time(turn.now))
        record = known.record_of(refused, said, turn.now.wall_ms)
        if record is None or record.psbt_id == NO_ID:
            return False  # a node could backdate any number of refusals of every payee, and they bind nobody
        turn.store(record, kept.statement.wallet_id)
        return True

    def _judge_again(self, subjects: Sequence[bytes], refused: Sequence[Refused], turn: Turn) -> None:
        """Judge the requests for these transactions or texts again, and those that pay one of their payees."""
        payees = {payee for each in refused for payee, _ in each.payments}
        for ticket in self._tickets.live() if subjects else ():
            if ticket.subject.rejection_id in subjects:
                self._votes.judge_again(ticket, turn)
            elif not payees.isdisjoint(payees_of(ticket.subject)):
                self._verdicts.again(ticket, turn, "person-said")
