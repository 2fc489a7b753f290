"""Tells a client what this node remembers of both halves of a bill, which another client may have ordered."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.protocol.machine.step import Now
from cluster.protocol.requests import bill_questions as codes
from cluster.protocol.requests.precedents import payments_in
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.requests.ticket import State
from cluster.signer.node.requests.tickets import Tickets
from policy.judging.channel_tags import INVOICE_TWICE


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
