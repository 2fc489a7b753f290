"""How a node answers an order: it checks every signer alone, judges once more, signs, remembers, and only then answers.

Nothing is signed without a policy check of that moment, and the same session is answered with the stored bytes.
"""

from __future__ import annotations

from itertools import pairwise

from cluster.judge.judgement import Judge
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, encode
from cluster.messages.kinds import (
    NO_ID,
    Final,
    Gone,
    Kind,
    Order,
    PartialSignatures,
    SignerPart,
)
from cluster.messages.statements import statement_of
from cluster.node.chain import keep_facts
from cluster.node.swaps import keep_swaps
from cluster.node.ticket import Ticket, TicketTrace
from cluster.node.tickets import Tickets, gone, tell
from cluster.node.vault import NoncesGone, Vault, nonces_of, reserved_for
from cluster.node.verdicts import Verdicts
from cluster.peers.heartbeats import BeatHandler
from cluster.records.held import SessionRecord
from cluster.records.journal import FinalRecord, SignedRecord
from cluster.requests.approvals import Approval, read_approval
from cluster.requests.bad_request import BadRequest
from cluster.requests.subject import Signed, Subject
from cluster.roster.roster import Roster, digest
from cluster.wallets.scheme import Part, Signer
from policy.judging import tags
from policy.quorum import Seat

SIGNER_DOUBTED = "signer-doubted"
"""An order names a node of which two live, or whose chain lost records: others may sign instead."""


class Orders:
    """The orders that a node is given, and its partial signatures."""

    def __init__(
        self,
        roster: Roster,
        me: bytes,
        vault: Vault,
        judge: Judge,
        tickets: Tickets,
        verdicts: Verdicts,
        beats: BeatHandler,
    ) -> None:
        self._roster = roster
        self._me = me
        self._vault = vault
        self._judge = judge
        self._tickets = tickets
        self._verdicts = verdicts
        self._beats = beats

    def order(self, message: Message, order: Order, turn: Turn) -> None:
        """Sign the session that is ordered, once; or say what stands against it."""
        ticket = self._tickets.of(message)
        subject = ticket.subject
        order_digest = digest(encode(order))
        stored = next((kept for kept in ticket.signed.values() if kept.order_digest == order_digest), None)
        if stored is not None:
            self._send_psigs(ticket, stored, message.header.sender, turn)
            return
        try:
            approvals = self._read_order(ticket, order, turn)
            signers = _signers(subject, approvals, order)
            holder = _holder(subject, approvals, signers, message.header.sender, turn.now.wall_ms)
        except BadMessage as bad:
            if bad.code not in {"approval-expired", "order-nonces-expired"}:
                raise
            gone(message, bad.code, turn)  # slowness is nobody's fault, and others wait for an answer
            return
        fault = self._fault_of(ticket, approvals, message.header.sender, holder, turn)
        stored = self._stored(ticket, approvals, signers)
        if stored is not None:
            self._send_psigs(ticket, stored, message.header.sender, turn)
            return
        offline = {a.identity for a in approvals if a.signed != NO_ID and holder != message.header.sender}
        doubted = self._beats.approved((a.verdict_letter for a in approvals), turn, offline)
        if doubted:
            # They stood in an order: its coordinator gets fresh ones.
            self._verdicts.drop_nonces(ticket, message.header.sender)
            gone(message, SIGNER_DOUBTED, turn, doubted)
            return
        if fault is not None:
            gone(message, fault, turn)
            return
        self._verdicts.judge_again(ticket, turn)
        if not ticket.judgement.approves:
            self._verdicts.send_verdict(ticket, message.header.sender, turn)
            return
        short = self._lacks(ticket, approvals)
        if short is not None:
            gone(message, short, turn)
            self._verdicts.send_verdict(
                ticket, message.header.sender, turn
            )  # its conditions may be newer than the order
            return
        self._sign(ticket, signers, order_digest, message.header.sender, holder, turn)
        self._beats.keep(
            [said for a in approvals if (said := statement_of(a.verdict_letter)) is not None], turn
        )

    def _lacks(self, ticket: Ticket, approvals: tuple[Approval, ...]) -> str | None:
        """What stands against this quorum: a demand of this node's, or that the others were shown another policy."""
        mine = next(approval for approval in approvals if approval.identity == self._me)
        if mine.verdict.policy_digest != ticket.judgement.policy_digest:
            return tags.QUORUM_POLICY  # somebody may have demanded the one that it assented under
        seats = tuple(Seat(self._role(a.identity), a.verdict.policy_digest) for a in approvals)
        return next(iter(ticket.judgement.lacks(seats)), None)

    def _read_order(self, ticket: Ticket, order: Order, turn: Turn) -> tuple[Approval, ...]:
        subject = ticket.subject
        charter = subject.wallet.charter
        approvals = tuple(
            read_approval(
                entry, charter, subject.request_id, subject.spend_id, subject.nonce_count, turn.now.wall_ms
            )
            for entry in order.entries
        )
        ids = [approval.participant for approval in approvals]
        if any(a >= b for a, b in pairwise(ids)):
            raise BadMessage("order-signers", "the signers are not in order, or one stands twice")
        if charter.participant(self._me) not in ids:
            raise BadMessage("order-signers", "this node is not among the signers")
        if not subject.admits(frozenset(ids), frozenset(order.outsiders)):
            raise BadMessage(
                "order-signers", f"{len(ids)} nodes and {len(order.outsiders)} outsiders that make no quorum"
            )
        return approvals

    def _stored(
        self, ticket: Ticket, approvals: tuple[Approval, ...], signers: tuple[Signer, ...]
    ) -> SignedRecord | None:
        """What this node answered in this very session, if it did.

        The tasks of another quorum are work: it is not done for nonces with which this node never signed.
        """
        mine = next(approval for approval in approvals if approval.identity == self._me)
        if all(kept.pubnonces != mine.pubnonces for kept in ticket.signed.values()):
            return None
        return ticket.signed.get(ticket.subject.session_id(signers))

    def _fault_of(
        self, ticket: Ticket, approvals: tuple[Approval, ...], coordinator: bytes, holder: bytes, turn: Turn
    ) -> str | None:
        """Why this node has no unused nonces for such an order; None when it has."""
        if not ticket.live or ticket.exhausted(coordinator, len(self._roster.coordinators)):
            return "nonces-closed"
        mine = next(approval for approval in approvals if approval.identity == self._me)
        batch = ticket.batches.get(holder)
        if batch is None or batch.pubnonces != mine.pubnonces:
            return "nonces-gone"
        if batch.expires_at_ms < turn.now.wall_ms:
            self._verdicts.drop_nonces(ticket, holder)
            return "nonces-expired"
        return None

    def _sign(
        self,
        ticket: Ticket,
        signers: tuple[Signer, ...],
        order_digest: bytes,
        coordinator: bytes,
        holder: bytes,
        turn: Turn,
    ) -> None:
        subject = ticket.subject
        pubnonces = ticket.batches.pop(holder).pubnonces  # _fault_of checked that it is there
        session_id = subject.session_id(signers)
        tasks = subject.tasks(frozenset(signer.participant for signer in signers))
        try:
            name = nonces_of(subject.request_id, holder)
            psigs = self._vault.sign(subject.wallet, name, signers, tasks)
        except NoncesGone:
            tell(Kind.GONE, Gone("nonces-gone"), ticket, coordinator, turn)
            return
        ticket.orders[coordinator] += 1
        kept = self.keep(ticket, session_id, order_digest, (pubnonces, psigs), turn)
        if subject.route.outsiders:
            self._keep_session(ticket, signers, kept, turn)
        self._send_psigs(ticket, kept, coordinator, turn)

    def keep(
        self, ticket: Ticket, session_id: bytes, order_digest: bytes, part: Part, turn: Turn
    ) -> SignedRecord:
        """Remember partial signatures, and with them the booking in the budget."""
        subject, (pubnonces, psigs) = ticket.subject, part
        next_receive, next_change = subject.next_indexes
        kept = SignedRecord(
            at_ms=turn.now.wall_ms,
            request_id=subject.request_id,
            spend_id=subject.spend_id,
            session_id=session_id,
            order_digest=order_digest,
            pubnonces=pubnonces,
            psigs=psigs,
            budget_ms=self._judge.budget_time(turn.now),
            policy_digest=ticket.judgement.policy_digest,
            leaving_sats=subject.leaving_sats,
            outpoints=tuple((coin.outpoint.txid, coin.outpoint.vout) for coin in subject.spend.inputs),
            fee_sats=subject.spend.fee_sats,
            payments=tuple((out.payee, out.amount_sats) for out in subject.spend.outputs_to_others),
            initiator=self._roster.name_of(subject.client),
            height=ticket.judgement.height,
            grant=ticket.judgement.grant,
            intent=ticket.judgement.intent,
            next_receive=next_receive,
            next_change=next_change,
        )
        keep_swaps(self._judge, subject, turn, is_signed=True)
        keep_facts(ticket, turn)
        turn.store(kept, subject.wallet.wallet_id)
        return kept

    def _keep_session(
        self, ticket: Ticket, signers: tuple[Signer, ...], kept: SignedRecord, turn: Turn
    ) -> None:
        """Somebody signs it last, perhaps days later, and the coordinator may forget it until then."""
        me = ticket.subject.wallet.charter.participant(self._me)
        parts = tuple(
            SignerPart(s.participant, s.pubnonces, kept.psigs if s.participant == me else ()) for s in signers
        )
        entry = SessionRecord(kept.at_ms, kept.request_id, kept.session_id, parts)
        turn.store(entry, ticket.subject.wallet.wallet_id)

    def _send_psigs(self, ticket: Ticket, kept: SignedRecord, coordinator: bytes, turn: Turn) -> None:
        tell(
            Kind.PARTIAL_SIGNATURES,
            PartialSignatures(kept.psigs, kept.policy_digest),
            ticket,
            coordinator,
            turn,
            session_id=kept.session_id,
        )

    def final(self, message: Message, final: Final, turn: Turn) -> None:
        """The end of a request: believed only when these signatures finish the very transaction."""
        ticket = self._tickets.of(message)
        subject = ticket.subject
        try:
            transaction = subject.finalise(Signed(final.signatures, final.signers))
        except BadRequest as bad:
            raise BadMessage("final-invalid", str(bad)) from None
        if transaction != final.transaction:
            raise BadMessage("final-invalid", "the transaction is not what these signatures finish")
        kept = FinalRecord(
            turn.now.wall_ms,
            subject.request_id,
            final.signatures,
            final.signers,
            transaction,
            *subject.next_indexes,
        )
        self._verdicts.drop_nonces(ticket)
        keep_swaps(self._judge, subject, turn, is_signed=True)
        turn.store(kept, subject.wallet.wallet_id)
        for other in self._roster.coordinators:
            if other.identity != message.header.sender:
                self.send_final(self._tickets.ended[subject.request_id], other.identity, turn)

    @staticmethod
    def send_final(trace: TicketTrace, coordinator: bytes, turn: Turn) -> None:
        """Say how a request ended to a coordinator that may not know."""
        assert trace.final is not None  # asked for only where it ended so
        turn.send_about(trace, Kind.HELD_FINAL, coordinator, trace.final)

    def after_end(self, trace: TicketTrace, message: Message, turn: Turn) -> None:
        """A letter about a request that has ended: an order that was answered gets the stored answer again."""
        if message.header.wallet_id != trace.wallet_id:
            raise BadMessage("letter-wallet", "the request was about another wallet")
        if isinstance(message.body, Final):
            return
        order_digest = digest(encode(message.body))
        stored = next((kept for kept in trace.signed.values() if kept.order_digest == order_digest), None)
        if stored is None and trace.final is not None:
            self.send_final(trace, message.header.sender, turn)
            return
        if stored is None:
            gone(message, "nonces-closed", turn)
            return
        turn.send_about(
            trace,
            Kind.PARTIAL_SIGNATURES,
            message.header.sender,
            PartialSignatures(stored.psigs, stored.policy_digest),
            session_id=stored.session_id,
        )

    def _role(self, identity: bytes) -> str:
        node = self._roster.node(identity)
        return node.role if node is not None else ""


def _signers(subject: Subject, approvals: tuple[Approval, ...], order: Order) -> tuple[Signer, ...]:
    """Everybody of an order with their nonces: nodes from their letters, the others from the request's PSBT."""
    quorum = frozenset((*(approval.participant for approval in approvals), *order.outsiders))
    inside = tuple(Signer(approval.participant, approval.pubnonces) for approval in approvals)
    signers = inside + subject.outside(quorum)
    # `admits` has found these quorums among those whose outsiders committed; a session without one would be another.
    if frozenset(signer.participant for signer in signers) != quorum:
        raise BadMessage("order-signers", "somebody of the quorum neither approved nor committed")
    return signers


def _holder(
    subject: Subject,
    approvals: tuple[Approval, ...],
    signers: tuple[Signer, ...],
    coordinator: bytes,
    wall_ms: int,
) -> bytes:
    """Which nonces an order may use: those of a bundle only in the very session that an offline node has signed."""
    signed = {approval.signed for approval in approvals} - {NO_ID}
    if signed and signed == {subject.session_id(signers)}:
        return reserved_for(coordinator)
    # A coordinator of release 1 passes on nonces that name any session: they count as ordinary ones.
    if any(approval.verdict.expires_at_ms < wall_ms for approval in approvals):
        raise BadMessage("approval-expired", "a signer's approval has expired")
    return coordinator
