"""Signs a node's refusals for the board, and their release when its owner approves after all."""

from __future__ import annotations

from contextlib import suppress
from itertools import accumulate, takewhile

from msgspec.structs import replace

from cluster.protocol.board.board import Board
from cluster.protocol.board.closings import refused_in, standing_refusals
from cluster.protocol.board.statements import Kept
from cluster.protocol.board.votes import is_policy_refusal
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.kinds import MAX_CODES, NO_ID, Decision, Kind, Verdict
from cluster.protocol.messages.spending.closing import Refusal, Refused
from cluster.protocol.requests.approvals import VERDICT_LIFE_MS
from cluster.protocol.requests.precedents import refused_by
from cluster.protocol.requests.subject import Subject
from cluster.signer.node.requests.refused_payees import RefusedPayees
from cluster.signer.node.requests.ticket import State, Ticket
from policy.judging.tags import OWNER_NO

REFUSAL_UNSENT = "refusal-unsent"
"""The alarm code for an owner's refusal that does not fit on the board."""

_PAYMENTS_BYTES = 12 * 1024
"""The space for payees in one statement, enough for some 250. A node that has the request knows the rest."""

_PER_PAYMENT_BYTES = 16


def bare_verdict(
    decision: Decision, codes: tuple[str, ...], spend_id: bytes, policy_digest: bytes, turn: Turn
) -> Verdict:
    """Return a verdict without conditions."""
    return Verdict(
        decision=decision,
        codes=codes[:MAX_CODES],
        spend_id=spend_id,
        policy_digest=policy_digest,
        lineage=turn.lineage,
        chain_height=turn.head.height,
        chain_head=turn.head.hash,
        need_nodes=0,
        roles=(),
        never_only=(),
        policies=(),
        expires_at_ms=turn.now.wall_ms + VERDICT_LIFE_MS,
    )


class OwnRefusals:
    """This node's statements about the requests that it refuses. Each method can be repeated."""

    def __init__(self, board: Board, refused: RefusedPayees) -> None:
        self._board = board
        self._refused = refused

    def standing(self, subject: Subject) -> list[Kept]:
        """Return this node's refusals of any request for a transaction or text, except those taken back."""
        refusals = standing_refusals(self._board, subject.rejection_id)
        return [kept for kept in refusals if kept.author == self._board.me]

    def of_request(self, subject: Subject) -> dict[StatementKind, Kept]:
        """Return this node's standing refusals of one request, by kind."""
        own = self.standing(subject)
        return {kept.kind: kept for kept in own if refused_in(kept).request_id == subject.request_id}

    def sign_verdict(self, ticket: Ticket, verdict: Verdict, turn: Turn) -> None:
        """Put a refused request's verdict on the board. With a full quota it still travels as any verdict does."""
        if ticket.state is not State.REFUSED or ticket.expires_at_ms <= turn.now.wall_ms:
            return
        subject = ticket.subject
        with suppress(ValueError):
            if ticket.said_no:
                # Its owner may have taken the refusal back by approving another request for the same PSBT.
                if not self._has_refused(subject):
                    self._sign_owners(subject, verdict.policy_digest, turn)
            elif not self.of_request(subject):
                refused = replace(refused_by(subject), payments=())
                self._sign(StatementKind.NODE_REFUSAL, subject, refused, verdict, turn, ticket.expires_at_ms)

    def refuse(self, subject: Subject, policy_digest: bytes, turn: Turn) -> None:
        """Put the owner's refusal on the board, or tell the owner why it does not fit."""
        try:
            self._sign_owners(subject, policy_digest, turn)
        except ValueError as error:
            text = f"your refusal holds here, but nodes that are off will not learn of it: {error}"
            turn.notify(Notice(subject.request_id, subject.wallet.charter.name, text, REFUSAL_UNSENT))

    def release(self, subject: Subject, turn: Turn) -> None:
        """Take back what the owner's approval overrides. Call this before that approval changes `RefusedPayees`."""
        approved = _shortened(refused_by(subject))
        named = [kept.id for kept in self.standing(subject) if _is_overridden(kept, approved)]
        if named or self._refused.stands(self._board.me, approved):
            with suppress(ValueError):  # the others then go on warning of the refusal
                self._board.sign(
                    turn,
                    StatementKind.REFUSAL_RELEASE,
                    subject.rejection_id,
                    approved,
                    wallet_id=subject.wallet.wallet_id,
                    after=named,
                )

    def _has_refused(self, subject: Subject) -> bool:
        own = (
            kept
            for kept in self._board.on(StatementKind.REFUSAL, subject.rejection_id)
            if kept.author == self._board.me
        )
        return any(refused_in(kept).request_id == subject.request_id for kept in own)

    def _sign_owners(self, subject: Subject, policy_digest: bytes, turn: Turn) -> None:
        if StatementKind.REFUSAL not in self.of_request(subject):
            verdict = bare_verdict(Decision.REFUSE, (OWNER_NO,), subject.spend_id, policy_digest, turn)
            self._sign(StatementKind.REFUSAL, subject, _shortened(refused_by(subject)), verdict, turn)

    def _sign(
        self,
        kind: StatementKind,
        subject: Subject,
        refused: Refused,
        verdict: Verdict,
        turn: Turn,
        until_ms: int | None = None,
    ) -> None:
        wallet_id = subject.wallet.wallet_id
        signed = turn.write(Topic(wallet_id, subject.request_id), Kind.VERDICT, NO_ID, verdict)
        body = Refusal(refused, is_policy_refusal(verdict), signed)
        self._board.sign(turn, kind, subject.rejection_id, body, wallet_id=wallet_id, until_ms=until_ms)


def _is_overridden(refusal: Kept, approved: Refused) -> bool:
    """Return True for the owner's refusal of the approved PSBT, and for any refusal of the request that reopens."""
    refused = refused_in(refusal)
    is_same_psbt = refusal.kind is StatementKind.REFUSAL and refused.psbt_id == approved.psbt_id
    return is_same_psbt or refused.request_id == approved.request_id


def _shortened(refused: Refused) -> Refused:
    sizes = accumulate(len(payee) + _PER_PAYMENT_BYTES for payee, _ in refused.payments)
    count = sum(1 for _ in takewhile(lambda size: size <= _PAYMENTS_BYTES, sizes))
    return replace(refused, payments=refused.payments[:count])
