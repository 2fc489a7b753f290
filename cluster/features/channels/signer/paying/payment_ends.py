"""Lowers or releases a member's booking when the certified log shows how the payment has ended."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from cluster.features.channels.protocol.members.orders import MAX_ORDERS, Done
from cluster.features.channels.protocol.members.payment_orders import ShowEnded
from cluster.features.channels.protocol.subjects import payment_of
from cluster.features.channels.signer.loans import Loans
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.paying.loop_orders import LoopOrders
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.channel.channels import PaymentBooked, PaymentsEnded
from cluster.signer.judge.paid import PaidByChannel
from cluster.signer.node.signing.signing import SigningHandler
from lightning.log.certificates import ends_in
from lightning.log.paying import has_entered
from lightning.log.state import Payment, Stage, State
from lightning.log.steps import End, Entry
from lightning.values import decode

ENDED = "payment-ended"
"""The code of a request that the log has ended before this member decided."""


class PaymentEnds:
    """Follows one wallet's booked payments through the log."""

    def __init__(
        self,
        membership: Membership,
        paid: PaidByChannel,
        signing: SigningHandler,
        has_preimage: Callable[[bytes], bool],
        loans: Loans,
        loop_orders: LoopOrders,
    ) -> None:
        self._membership, self._signing = membership, signing
        self._has_preimage, self._loans = has_preimage, loans
        self._loop_orders = loop_orders
        self._open = paid.open_of(membership.wallet_id)
        self._payments: dict[bytes, Payment] = {}
        self._held: tuple[State | None, frozenset[Payment]] = None, frozenset()
        self._missed: tuple[State | None, tuple[bytes, ...]] = None, ()
        paid.follow_log(membership.wallet_id, lambda booked: self.is_over(self.payment_in(booked)))

    def payment_in(self, booked: PaymentBooked) -> Payment:
        """Return the payment that an open booking is for."""
        if booked.request_id not in self._payments:
            self._payments[booked.request_id] = decode(booked.payment, Payment)
        return self._payments[booked.request_id]

    def is_held(self, payment: Payment) -> bool:
        """Return True if the certified state has exactly this payment."""
        state = self._membership.state
        if self._held[0] is not state:
            self._held = state, frozenset(paying.payment for paying in state.payments)
        return payment in self._held[1]

    def is_over(self, payment: Payment) -> bool:
        """Return True if the payment is not in the certified state, and never will be."""
        state = self._membership.state
        return not self.is_held(payment) and (
            state.height > payment.last_height or has_entered(state, payment)
        )

    def approved_msat(self) -> int:
        """Return the most that can still leave, with fees, for the payments approved here or in the log."""
        state = self._membership.state
        if all(channel.stage in {Stage.CLOSED, Stage.ABANDONED} for channel in state.channels):
            return 0
        booked = (self.payment_in(booked) for booked in self._open.values())
        approved = {payment for payment in booked if not self.is_over(payment)}
        approved.update(held.payment for held in state.payments if held.is_approved)
        sent_msat = sum(held.sent_msat for held in state.payments if held.payment in approved)
        return sum(payment.msat + payment.max_fee_msat for payment in approved) - sent_msat

    def unsettled(self) -> tuple[bytes, ...]:
        """Return the ids of the newest booked payments whose end this member has missed."""
        state = self._membership.state
        if self._missed[0] is not state:
            missed = [key for key, booked in self._open.items() if self.is_over(self.payment_in(booked))]
            self._missed = state, tuple(missed[-MAX_ORDERS:])
        return self._missed[1]

    def has_missed(self, payment_hash: bytes) -> bool:
        """Return True if this member has missed the end of a payment of this hash."""
        return any(self._open[key].payment_hash == payment_hash for key in self.unsettled())

    def certified(self, before: State, entry: Entry | None, turn: Turn) -> None:
        """Settle the payments that a newly certified entry ends, and those that it was the last chance of."""
        if entry is not None:
            self._settle([step for step in entry.steps if isinstance(step, End)], turn)
            self._settle(list(self._never_entered(before)), turn)

    def show(self, order: ShowEnded, turn: Turn) -> Done:
        """Settle the payments that a proof ends. Raise Refusal unless it is certified."""
        self._settle(ends_in(self._membership.group, order.proof), turn)
        return Done()

    def _never_entered(self, before: State) -> Iterator[End]:
        for payment in map(self.payment_in, self._open.values()):
            is_last = payment.last_height == before.height
            if is_last and not has_entered(before, payment) and not self.is_held(payment):
                yield End(payment)

    def _settle(self, ends: Iterable[End], turn: Turn) -> None:
        results: dict[bytes, tuple[bytes, bytes, int | None]] = {}
        for end in ends:
            payment, booked = end.payment, self._open.get(end.payment.id)
            # The host can enter and end any payment without verdicts, also another one under this id.
            if booked is not None and self.payment_in(booked) == payment:
                leaving_sats = self._leaving_sats(end)
                results[payment.id] = payment.id, payment.payment_hash, leaving_sats
                self._loop_orders.end(payment.id, end.preimage, turn, has_failed=leaving_sats is None)
            else:
                self._close_request(payment, turn)
        if results:
            turn.store(PaymentsEnded(turn.now.wall_ms, tuple(results.values())), self._membership.wallet_id)
            self._missed = None, ()
            failed = [(payment_hash, 0) for _, payment_hash, sats in results.values() if sats is None]
            self._signing.tickets.paid_payees.note_stopped(failed, self._membership.wallet_id, turn)
            for key, _, leaving_sats in results.values():
                self._loans.end(key, leaving_sats or 0, turn)
                del self._payments[key]

    def _leaving_sats(self, end: End) -> int | None:
        """Return what a payment has cost, or None if it has failed."""
        payment = end.payment
        # Whoever has the preimage has paid the payee, even if the peer has failed the HTLC or justice took it back.
        if end.sent_msat < payment.msat and (end.preimage or self._has_preimage(payment.payment_hash)):
            return -(-(payment.msat + payment.max_fee_msat) // 1_000)
        return -(-end.sent_msat // 1_000) if end.sent_msat else None

    def _close_request(self, payment: Payment, turn: Turn) -> None:
        """Stop asking the owner about a payment that has ended without this member."""
        ticket = self._signing.tickets.whole.get(payment.id)
        if ticket is None or not ticket.live or ticket.wallet_id != self._membership.wallet_id:
            return
        if ticket.subject.is_channel_payment and payment_of(ticket.subject) == payment:
            self._signing.verdicts.close(ticket, ENDED, turn)
