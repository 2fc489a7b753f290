"""Extends the oracle to queued payments, batches and tokens. It also calls none of the product's rules."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from payments.coordinator import Coordinator
from payments.oracle import Noted, Oracle

from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payments.order import Order
from cluster.protocol.records.client.payments import AttemptRecord, PaymentRecord, QueuedRecord
from cluster.protocol.records.client.tokens import TokenRecord, TokenRevokedRecord
from cluster.protocol.records.log import Body
from cluster.protocol.requests.subject import Subject


class ProgramOracle(Oracle):
    """`orders` has what the programs have sent under each key, and `keyed` the payments that were stored for them."""

    def __init__(self, coordinator: Coordinator, reached: set[str]) -> None:
        super().__init__(coordinator, reached)
        self.orders: dict[str, Order] = {}
        self.keyed: dict[str, Noted] = {}
        self.tokens: list[TokenRecord] = []
        self.revoked: set[bytes] = set()
        self._by_owner: set[bytes] = (
            set()
        )  # the payments that the owner bumped or cancelled after a revocation

    def _note(self, entry: Body) -> None:
        match entry:
            case TokenRecord():
                self.tokens.append(entry)
            case TokenRevokedRecord():
                self._revoked(entry.id)
            case QueuedRecord():
                self._queued(self.payments[entry.payment], entry)
            case _:
                super()._note(entry)

    def _started(self, record: PaymentRecord) -> None:
        super()._started(record)
        if record.key in self.orders:
            assert record.key not in self.keyed, "I1 a key has two payments"
            self.keyed[record.key] = self.payments[record.id]

    def _queued(self, payment: Noted, entry: QueuedRecord) -> None:
        payment.token, payment.members = entry.token, [self.payments[member] for member in entry.members]
        assert entry.token not in self.revoked, "I9 a payment was queued for a revoked token"
        for member in payment.members:
            assert not member.stop, "I4 a stopped payment joined a batch"
            assert member.token == payment.token, "I9 a batch has another token's payment"
            self._reached.add("smaller batch" if member.batches else "batch")
            member.batches.append(payment)
        owed = tuple(output for member in payment.members for output in member.record.outputs)
        assert not owed or payment.record.outputs == owed, "I2 a batch departs from its members"

    def _drafted(self, payment: Noted, attempt: AttemptRecord) -> None:
        super()._drafted(payment, attempt)
        if payment.members:
            self._reached.add(f"batch's attempt: {attempt.role}")
        if payment.token in self.revoked and self.is_owner_typing:
            self._by_owner.add(payment.record.id)

    def _stopped(self, payment: Noted, reason: str) -> None:
        for stopped in (payment, *(member for member in payment.members if member.batches[-1] is payment)):
            super()._stopped(stopped, reason)

    def _revoked(self, token: bytes) -> None:
        """Expect that whatever the token has started, and that the client holds no signature for, is withdrawn."""
        self.revoked.add(token)
        for payment in self.payments.values():
            if payment.token != token or payment.batches or payment.stop:  # a cancellation goes on
                continue
            self._given_up |= payment.attempts.keys() - self._signed
            if self._signed.isdisjoint(payment.attempts):
                self._stopped(payment, "withdraw")
                self._reached.add("withdrawn by a revocation")

    def requested(self, subject: Subject) -> None:
        payment = self._owners.get(subject.spend.txid)
        if payment is not None and payment.token in self.revoked and payment.stop != "cancel":
            assert payment.record.id in self._by_owner, "I9 a request was made for a revoked token"
        super().requested(subject)

    def check_state(self, state: PaymentState, payments: Sequence[Noted]) -> None:
        super().check_state(state, payments)
        confirmed = Counter(
            self.orders[key].outputs[0].script
            for key, noted in self.keyed.items()
            if state.status(state.payments[noted.record.id]) == "confirmed"
        )
        assert confirmed == self._paid(), "I3 the confirmed keys are not those that the chain has paid"
        for noted in self.keyed.values():
            if len(noted.batches) > 1 and self.depth(noted) and not self.depth(noted.batches[-1]):
                self._reached.add("replaced batch mined")

    def check_chain(self) -> None:
        bills = Counter(
            order.outputs[0].script for order in map(self.orders.get, self.keyed) if not order.replaces
        )
        assert self._paid() <= bills, "I1 a program's bill was paid twice"
        super().check_chain()

    def _paid(self) -> Counter[bytes]:
        """Return how many outputs in blocks pay each of the programs' payees."""
        payees = {order.outputs[0].script for order in self.orders.values()}
        scripts = (script for _, tx in self._bitcoin.mined.values() for script, _ in tx.pays)
        return Counter(script for script in scripts if script in payees)
