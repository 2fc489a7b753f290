"""Dry runs, in which a node evaluates a payment against its policy like a real request but stores nothing.

A node whose policy has tripwires (rules that freeze the wallet or alert the owner) answers no dry runs at all.
Otherwise a client could use dry runs to find the tripwires without triggering them. A question about a bill
evaluates no policy, so it is answered despite tripwires, within a limit of its own.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message, WrongParty, open_inner
from cluster.protocol.messages.kinds import MAX_CODES, Decision, DryRunRelay, DryRunReply, Kind, Request
from cluster.protocol.messages.spending.signing import Report
from cluster.protocol.requests import bill_questions as codes
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.bill_questions import FORGOTTEN, QUESTIONS_PER_DRY_RUN, asked_script
from cluster.protocol.requests.precedents import payments_in
from cluster.protocol.requests.proof_requests import is_proof
from cluster.protocol.requests.query_limit import QueryLimit
from cluster.protocol.requests.subject import Subject, describe
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge, Replies
from cluster.signer.node.requests.ticket import State
from cluster.signer.node.requests.tickets import Tickets
from cluster.signer.peers.heads import HeadHandler
from policy.judging.lightning.channel_tags import INVOICE_TWICE

TRIAL_BUSY = "trial-busy"
"""The code for a client that has reached its hourly limit of dry runs or requests."""


class DryRunHandler:
    """Answers clients' dry runs with the decision that the policy would make."""

    def __init__(
        self,
        roster: Roster,
        me: bytes,
        judge: Judge,
        wallets: Mapping[bytes, Wallet],
        tickets: Tickets,
        heads: HeadHandler,
    ) -> None:
        self._roster, self._me, self._judge = roster, me, judge
        self._wallets, self._tickets, self._heads = wallets, tickets, heads
        self._tries = QueryLimit(tickets)
        self._questions = QueryLimit(tickets, QUESTIONS_PER_DRY_RUN)

    def receive(self, message: Message, turn: Turn) -> None:
        """Reply to a relayed dry run with the decision that a real request would get."""
        assert isinstance(message.body, DryRunRelay)
        inner = open_inner(message.body.letter, Kind.TRIAL)
        header = inner.header
        if self._roster.client(header.sender) is None or header.cluster_id != self._roster.cluster_id:
            raise WrongParty("request-stranger", "the dry run is not from an enrolled client", header.sender)
        if self._judge.suspensions.fault(header.sender, header.wallet_id):
            return
        wallet = self._wallets.get(header.wallet_id)
        if wallet is None or not wallet.may_sign or header.expires_at_ms < turn.now.wall_ms:
            return
        profile = self._judge.profiles.profile_for(wallet.wallet_id)
        assert isinstance(inner.body, Request)
        if (script := asked_script(inner.body)) is not None:
            reply = self._recall(wallet, inner.body, header.sender, script, turn)
        elif profile is not None and profile.has_tripwires:
            return
        else:
            reply = self._evaluate(wallet, inner, turn)
        turn.send_about(header, Kind.TRIAL_SAID, message.header.sender, reply)

    def _recall(self, wallet: Wallet, body: Request, client: bytes, script: bytes, turn: Turn) -> DryRunReply:
        if not self._questions.try_acquire(client, turn.now.wall_ms):
            return DryRunReply(client, Decision.WAIT, (TRIAL_BUSY,), again=False)
        try:
            subject = describe(wallet, body, client)
        except BadRequest as bad:
            return DryRunReply(client, Decision.REFUSE, (bad.code,), again=False)
        codes = tuple(sorted(set(bill_codes(self._judge, self._tickets, subject, script, turn.now))))
        is_complete = FORGOTTEN not in codes and self._heads.held(wallet.wallet_id) is None
        return DryRunReply(client, Decision.ASK if is_complete else Decision.WAIT, codes, again=False)

    def _evaluate(self, wallet: Wallet, inner: Message, turn: Turn) -> DryRunReply:
        client = inner.header.sender
        now_ms = turn.now.wall_ms  # a client that is over its request quota gets no trials either
        if not self._tries.try_acquire(client, now_ms) or self._tickets.crowded(client, now_ms):
            return DryRunReply(client, Decision.WAIT, (TRIAL_BUSY,), again=False)
        assert isinstance(inner.body, Request)
        if is_proof(inner.body.psbt):  # people decide every one
            return DryRunReply(client, Decision.REFUSE, ("proof-dry-run",), again=False)
        try:
            subject = describe(wallet, inner.body, client)
        except BadRequest as bad:
            return DryRunReply(client, Decision.REFUSE, (bad.code,), again=False)
        if wallet.charter.participant(self._me) not in subject.route.nodes:
            return DryRunReply(client, Decision.REFUSE, ("request-leaf",), again=False)
        return self._judged(subject, turn)

    def _judged(self, subject: Subject, turn: Turn) -> DryRunReply:
        held = self._heads.held(subject.wallet.wallet_id)
        replies = Replies(refusals=self._tickets.precedents.refusals_of(subject))
        judgement = held or self._judge.judge(subject, replies, turn.now)
        again = held is None and judgement.decision is not Decision.REFUSE
        again = again and self._judge.fits_again(subject, turn.now)
        report = Report(people=judgement.report.people, forbidden=judgement.report.forbidden)
        return DryRunReply(subject.client, judgement.decision, judgement.codes[:MAX_CODES], again, report)


# Tells a client what this node remembers of both halves of a bill, which another client may have ordered.


def bill_codes(judge: Judge, tickets: Tickets, subject: Subject, script: bytes, now: Now) -> Iterator[str]:
    """Yield the codes of `bill_questions` for a payment order and its link's address. They may repeat."""
    assert subject.spend.channel_payment is not None
    invoice = subject.spend.channel_payment.invoice
    is_booked = judge.paid is not None and judge.paid.unfailed(invoice.payment_hash) is not None
    if is_booked or judge.swaps.lockups_for(subject.spend).get(invoice.payment_hash):
        yield INVOICE_TWICE
    if judge.book_of(subject.wallet.wallet_id).forgot(invoice.made_s * 1000):
        yield codes.FORGOTTEN
    for payee, sats in payments_in(subject.spend):
        if tickets.precedents.has_recent(payee, sats, now.wall_ms):
            yield codes.INVOICE_REFUSED
        if script and tickets.precedents.has_recent(script, sats, now.wall_ms):
            yield codes.ADDRESS_REFUSED
    if any(it.spend_id == subject.spend_id and it.state == State.REFUSED for it in tickets.ended.values()):
        yield codes.INVOICE_REFUSED
    for ticket in tickets.whole.values():
        if ticket.judged is None or ticket.judged.spend_id != subject.spend_id:
            continue
        if ticket.state is State.REFUSED:
            yield codes.INVOICE_REFUSED
        elif ticket.live and now.wall_ms <= min(ticket.expires_at_ms, invoice.expires_s * 1000):
            yield codes.OPEN_OWN if ticket.subject.client == subject.client else codes.OPEN_OTHER
