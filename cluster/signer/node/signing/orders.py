"""A node's handling of a coordinator's order to sign: verify each signer, re-check the policy, sign, store,
reply.

The policy is evaluated immediately before every signature. A repeated session gets the stored partial
signatures.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import pairwise

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, encode
from cluster.protocol.messages.kinds import NO_ID, Final, Gone, Kind, Order, PartialSignatures, SignerPart
from cluster.protocol.messages.statements import statement_of
from cluster.protocol.records.held import SessionRecord
from cluster.protocol.records.journal import FinalRecord, SignedRecord
from cluster.protocol.requests.approvals import Approval, read_approval
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Signed, Subject
from cluster.protocol.roster.roster import Roster, digest
from cluster.protocol.wallets.origin import resharing_obstacle
from cluster.protocol.wallets.scheme import Part, Signer
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.deciding.chain import store_chain_facts
from cluster.signer.node.deciding.swaps import store_swaps
from cluster.signer.node.deciding.verdicts import Verdicts, refuse_payment
from cluster.signer.node.requests.ticket import Ticket, TicketTrace
from cluster.signer.node.requests.tickets import Tickets, reply_gone, send_for_ticket
from cluster.signer.node.vault import NoncesGone, Vault, nonces_of, reserved_for
from cluster.signer.peers.heartbeats import BeatHandler
from policy.judging import tags
from policy.quorum import Seat

SIGNER_DOUBTED = "signer-doubted"
"""The refusal code for a signing session that includes a cloned, rolled-back or suspended node."""

ORDER_EPOCH = "order-epoch"
"""The refusal code for an order that was not made for the share epoch of this node."""

_WRONG_MEMBERS = frozenset({"approval-stranger", "order-signers"})


class Orders:
    """Handles coordinators' orders to sign a request, and the final transactions that they report."""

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
        """Answer a coordinator's order to sign with partial signatures or a refusal. No session is signed twice."""
        ticket = self._tickets.of(message)
        subject = ticket.subject
        refuse_payment(subject)
        order_digest = digest(encode(order))
        stored = next(
            (record for record in ticket.signed.values() if record.order_digest == order_digest), None
        )
        if stored is not None:
            self._send_psigs(ticket, stored, message.header.sender, turn)
            return
        try:
            approvals = self._read_order(ticket, order, turn)
            signers = _signers(subject, approvals, order)
            holder = _holder(subject, approvals, signers, message.header.sender, turn.now.wall_ms)
        except BadMessage as bad:
            is_other_epoch = bad.code in _WRONG_MEMBERS and self._may_fit_elsewhere(subject, message, order)
            if not is_other_epoch and bad.code not in {"approval-expired", "order-nonces-expired"}:
                raise
            # Lateness is not misbehaviour, and others wait for a reply.
            reply_gone(message, ORDER_EPOCH if is_other_epoch else bad.code, turn)
            return
        if subject.wallet.holders is not None and subject.session_id(signers) != message.header.session_id:
            reply_gone(message, ORDER_EPOCH, turn)
            return
        fault = self._nonce_fault(ticket, approvals, message.header.sender, holder, turn)
        stored = self._stored_signatures(ticket, approvals, signers)
        if stored is not None:
            self._send_psigs(ticket, stored, message.header.sender, turn)
            return
        offline = {a.identity for a in approvals if a.signed != NO_ID and holder != message.header.sender}
        doubted = self.doubted([a.verdict_message for a in approvals], ticket, turn, offline)
        if doubted:
            # These nonces have appeared in an order, so its coordinator gets fresh ones.
            self._verdicts.drop_nonces(ticket, message.header.sender)
            reply_gone(message, SIGNER_DOUBTED, turn, doubted)
            return
        if fault is not None:
            reply_gone(message, fault, turn)
            return
        self._verdicts.judge_again(ticket, turn)
        if not ticket.judgement.approves:
            self._verdicts.send_verdict(ticket, message.header.sender, turn)
            return
        unmet = self._unmet_condition(ticket, approvals)
        if unmet is not None:
            reply_gone(message, unmet, turn)
            self._verdicts.send_verdict(
                ticket, message.header.sender, turn
            )  # the quorum conditions may have changed since the order
            return
        self._sign(ticket, signers, order_digest, message.header.sender, holder, turn)
        self._beats.keep(
            [statement for a in approvals if (statement := statement_of(a.verdict_message)) is not None], turn
        )

    def doubted(
        self, verdicts: Sequence[Message], ticket: Ticket, turn: Turn, offline: Collection[bytes] = ()
    ) -> bytes:
        """Return the key of a cloned, rolled-back or suspended node among the authors of `verdicts`, or b""."""
        senders = (verdict.header.sender for verdict in verdicts)
        suspended = (sender for sender in senders if self._judge.suspensions.fault(sender, ticket.wallet_id))
        return self._beats.approved(verdicts, turn, offline) or next(suspended, b"")

    def _may_fit_elsewhere(self, subject: Subject, message: Message, order: Order) -> bool:
        """Return True if an order's signers may be right in a share epoch that this node is not in."""
        wallet, session_id = subject.wallet, message.header.session_id
        if resharing_obstacle(wallet.first_charter) or (wallet.holders is None and session_id == NO_ID):
            return False
        from cluster.protocol.evidence.orders import order_fault

        return not order_fault(
            (subject.with_wallet(wallet.origin), subject), self._roster.first, order, session_id
        )

    def _unmet_condition(self, ticket: Ticket, approvals: tuple[Approval, ...]) -> str | None:
        """Check the signers against the policy's co-signer rules. Return the first broken rule's code, or None."""
        mine = next(approval for approval in approvals if approval.identity == self._me)
        if mine.verdict.policy_digest != ticket.judgement.policy_digest:
            return tags.QUORUM_POLICY  # another signer may require the policy named in the approval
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
            raise BadMessage("order-signers", "the signers are unsorted or contain a duplicate")
        if charter.participant(self._me) not in ids:
            raise BadMessage("order-signers", "this node is not among the signers")
        if not subject.admits(frozenset(ids), frozenset(order.outsiders)):
            raise BadMessage(
                "order-signers",
                f"{len(ids)} nodes and {len(order.outsiders)} external signers do not form a quorum",
            )
        return approvals

    def _stored_signatures(
        self, ticket: Ticket, approvals: tuple[Approval, ...], signers: tuple[Signer, ...]
    ) -> SignedRecord | None:
        """Return the record of this exact session if the node has already signed it.

        Computing a session id is expensive, so it is skipped unless this node has signed with these nonces.
        """
        mine = next(approval for approval in approvals if approval.identity == self._me)
        if all(record.pubnonces != mine.pubnonces for record in ticket.signed.values()):
            return None
        return ticket.signed.get(ticket.subject.session_id(signers))

    def _nonce_fault(
        self, ticket: Ticket, approvals: tuple[Approval, ...], coordinator: bytes, holder: bytes, turn: Turn
    ) -> str | None:
        """Return an error code if this node cannot use the nonces named in an order to sign, or None if it can."""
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
        pubnonces = ticket.batches.pop(holder).pubnonces  # _nonce_fault checked that the batch exists
        session_id = subject.session_id(signers)
        tasks = subject.tasks(frozenset(signer.participant for signer in signers))
        try:
            name = nonces_of(subject.request_id, holder)
            psigs = self._vault.sign(subject.wallet, name, signers, tasks)
        except NoncesGone:
            send_for_ticket(Kind.GONE, Gone("nonces-gone"), ticket, coordinator, turn)
            return
        ticket.orders[coordinator] += 1
        record = self.keep(ticket, session_id, order_digest, (pubnonces, psigs), turn)
        if subject.route.outsiders:
            self._store_session(ticket, signers, record, turn)
        self._send_psigs(ticket, record, coordinator, turn)

    def keep(
        self, ticket: Ticket, session_id: bytes, order_digest: bytes, part: Part, turn: Turn
    ) -> SignedRecord:
        """Store partial signatures, which also charges the spend to the budgets, and return the record."""
        subject, (pubnonces, psigs) = ticket.subject, part
        next_receive, next_change = subject.next_indexes
        record = SignedRecord(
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
            asked=ticket.judgement.asked,
        )
        self._note_signed(subject, turn)
        self._tickets.paid_payees.note_signed(subject, turn, approved_as=None)  # until it is complete
        store_chain_facts(ticket, turn)
        turn.store(record, subject.wallet.wallet_id)
        return record

    def _note_signed(self, subject: Subject, turn: Turn) -> None:
        store_swaps(self._judge, subject, turn, is_signed=True)
        self._tickets.signed_tags.note(subject, turn)
        if gate := self._judge.channel_gates.get(subject.wallet.wallet_id):
            gate.note_signed(subject, turn)

    def _store_session(
        self, ticket: Ticket, signers: tuple[Signer, ...], record: SignedRecord, turn: Turn
    ) -> None:
        """Store a session's nonces and this node's partial signatures, for an external signer that signs days
        later.

        By then the coordinator may have lost its own copy.
        """
        me = ticket.subject.wallet.charter.participant(self._me)
        parts = tuple(
            SignerPart(s.participant, s.pubnonces, record.psigs if s.participant == me else ())
            for s in signers
        )
        entry = SessionRecord(record.at_ms, record.request_id, record.session_id, parts)
        turn.store(entry, ticket.subject.wallet.wallet_id)

    def _send_psigs(self, ticket: Ticket, record: SignedRecord, coordinator: bytes, turn: Turn) -> None:
        send_for_ticket(
            Kind.PARTIAL_SIGNATURES,
            PartialSignatures(record.psigs, record.policy_digest),
            ticket,
            coordinator,
            turn,
            session_id=record.session_id,
        )

    def final(self, message: Message, final: Final, turn: Turn) -> None:
        """Record a request as complete. Raise BadMessage unless its signatures yield the reported transaction."""
        ticket = self._tickets.of(message)
        subject = ticket.subject
        try:
            transaction = subject.finalise(Signed(final.signatures, final.signers))
        except BadRequest as bad:
            raise BadMessage("final-invalid", str(bad)) from None
        if transaction != final.transaction:
            raise BadMessage(
                "final-invalid", "the transaction does not match the request and these signatures"
            )
        record = FinalRecord(
            turn.now.wall_ms,
            subject.request_id,
            final.signatures,
            final.signers,
            transaction,
            *subject.next_indexes,
        )
        self._verdicts.drop_nonces(ticket)
        self._note_signed(subject, turn)
        self._tickets.note_paid(ticket, turn)
        turn.store(record, subject.wallet.wallet_id)
        for other in self._roster.coordinators:
            if other.identity != message.header.sender:
                self.send_final(self._tickets.ended[subject.request_id], other.identity, turn)

    @staticmethod
    def send_final(trace: TicketTrace, coordinator: bytes, turn: Turn) -> None:
        """Send a request's final signatures to a coordinator that may not have them."""
        assert trace.final is not None  # callers pass only completed requests
        turn.send_about(trace, Kind.HELD_FINAL, coordinator, trace.final)

    def after_end(self, trace: TicketTrace, message: Message, turn: Turn) -> None:
        """Handle a message about an ended request. A repeated order to sign gets the stored partial signatures."""
        if message.header.wallet_id != trace.wallet_id:
            raise BadMessage("letter-wallet", "the request belongs to another wallet")
        if isinstance(message.body, Final):
            return
        order_digest = digest(encode(message.body))
        stored = next(
            (record for record in trace.signed.values() if record.order_digest == order_digest), None
        )
        if stored is None and trace.final is not None:
            self.send_final(trace, message.header.sender, turn)
            return
        if stored is None:
            reply_gone(message, "nonces-closed", turn)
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
    """Return each signer's index and public nonces. External signers' nonces are read from the PSBT."""
    quorum = frozenset((*(approval.participant for approval in approvals), *order.outsiders))
    inside = tuple(Signer(approval.participant, approval.pubnonces) for approval in approvals)
    signers = inside + subject.outside(quorum)
    # `admits` has checked that the external signers committed to nonces. Without one of them, the session would
    # differ.
    if frozenset(signer.participant for signer in signers) != quorum:
        raise BadMessage(
            "order-signers", "a member of the quorum has neither approved nor committed to nonces"
        )
    return signers


def _holder(
    subject: Subject,
    approvals: tuple[Approval, ...],
    signers: tuple[Signer, ...],
    coordinator: bytes,
    wall_ms: int,
) -> bytes:
    """Choose between the coordinator's ordinary nonces and those reserved for an air-gapped signer.

    Return the chosen key of `Ticket.batches`. Reserved nonces serve only the session that signer has signed.
    """
    signed = {approval.signed for approval in approvals} - {NO_ID}
    if signed and signed == {subject.session_id(signers)}:
        return reserved_for(coordinator)
    # Nonces that name any other session are treated as ordinary nonces.
    if any(approval.verdict.expires_at_ms < wall_ms for approval in approvals):
        raise BadMessage("approval-expired", "a signer's approval has expired")
    return coordinator
