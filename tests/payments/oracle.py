"""Judges a client by what was really stored, received and mined. It calls none of the product's rules.

Each failure's message starts with I and the number of the invariant that was broken.

While reorgs are shorter than 6 blocks, these invariants hold:

1. At most one paying attempt of a payment, and of the payments that it replaces, is mined.
2. Every request has a record.
3. A final result never changes.
4. We never broadcast a stopped payment.
5. The status `broadcast` needs evidence.
6. A coin has one reservation, which ends with its payment.
7. With honest peers, an open payment advances unattended.
8. No address is handed out twice; after a lost record log, none that the chain shows as paid.
9. A revoked token causes no further request, except to cancel a payment, or if the owner bumps it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from payments.coordinator import Coordinator

from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payments.results.results import PaymentInfo
from chain.source import ChainTx
from cluster.protocol.records.client.own import ClientBehind, PaymentReleased
from cluster.protocol.records.client.payments import (
    AttemptRecord,
    Origin,
    PaymentKind,
    PaymentRecord,
    Role,
    StopRecord,
)
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.table import read
from cluster.protocol.requests.subject import Subject
from taproot import OutPoint

FINAL = 6
DAY_MS = 86_400_000
OPEN = ("queued", "awaiting_approval", "signed", "broadcast")


@dataclass(eq=False)
class Noted:
    """A payment as the record log has it. `final` is whether it was paid, once the product has called that final."""

    record: PaymentRecord
    attempts: dict[bytes, AttemptRecord] = field(default_factory=dict)
    stop: str = ""
    final: bool | None = None
    is_delayed: bool = False
    was_refused: bool = False
    is_forged: bool = False
    is_held: bool = False  # it was open when the client found that it had missed a payment
    needs_owner: bool = False  # its latest cancellation has failed
    token: bytes | None = None  # set if it was queued
    members: Sequence[Noted] = ()
    batches: list[Noted] = field(default_factory=list)

    @property
    def paying(self) -> dict[bytes, AttemptRecord]:
        """The attempts that pay its payees, including those of its batches."""
        attempts = (attempt for carrier in (*self.batches, self) for attempt in carrier.attempts.values())
        return {attempt.txid: attempt for attempt in attempts if attempt.role is not Role.CANCEL}


class Oracle:
    """Follows one client for the life of one record log. `reached` counts the situations that have come up."""

    def __init__(self, coordinator: Coordinator, reached: set[str]) -> None:
        self._coordinator, self._bitcoin, self._reached = coordinator, coordinator.bitcoin, reached
        self.payments: dict[bytes, Noted] = {}
        self.is_owner_typing = False
        self._owners: dict[bytes, Noted] = {}
        self._repeats = Counter[bytes]()  # by payee: the payments that the user asked for with --again
        self._signed: set[bytes] = set()  # the txids whose signature is in the log
        self._given_up: set[bytes] = set()
        self._sent: set[bytes] = set()
        self._sent_at: dict[bytes, int] = {}  # the chain's length at the latest broadcast
        self._evidence: set[bytes] = set()
        self._ever_broadcast: set[bytes] = set()
        self._rejected: set[bytes] = set()
        self._answers: dict[bytes, bool] = {}  # the peer's answers to the running command
        self._reported_paid: set[tuple[str, str]] = set()
        self._now_paid: set[tuple[str, str]] = set()  # two commands that overlap may both report `paid`

    def depth(self, payment: Noted) -> int:
        """Return the confirmations of the transaction that really paid a payment."""
        return max(map(self._bitcoin.depth, payment.paying), default=0)

    def line(self, payment: Noted, *, same_bill: bool = False) -> list[Noted]:
        """Return a payment and those that it replaces. A new key or `again` that names no other begins a bill."""
        record, replaced = payment.record, self.payments.get(payment.record.replaces)
        if not replaced or (same_bill and (record.key or record.again) and not record.is_named_retry):
            return [payment]
        return [payment, *self.line(replaced, same_bill=same_bill or record.is_named_retry)]

    def own(self) -> list[Noted]:
        """Return the payments that this client started, oldest first."""
        return [payment for payment in self.payments.values() if payment.record.origin is not Origin.CHAIN]

    def coins_requested_elsewhere(self) -> set[OutPoint]:
        """Return the inputs of the open requests, and of the unconfirmed signed ones, that this client's log lacks."""
        coordinator, coins = self._coordinator, set[OutPoint]()
        now_ms = coordinator.setting.clock.now_s * 1000
        for txid, subject in coordinator.requests.items():
            is_open = (
                txid not in self._owners and coordinator.expiries_ms.get(subject.request_id, 0) >= now_ms
            )
            is_signed = txid not in self._signed and txid in coordinator.signed
            if (is_open or is_signed) and not self._bitcoin.depth(txid):
                coins.update(coin.outpoint for coin in subject.spend.inputs)
        return coins

    # The record log.

    def stored(self, records: Sequence[Record]) -> None:
        for record in records:
            self._note(read(record))

    def _note(self, entry: Body) -> None:
        match entry:
            case PaymentRecord():
                self._started(entry)
            case AttemptRecord():
                self._drafted(self.payments[entry.payments[0]], entry)
            case StopRecord(txid=b""):
                self._check_cause(self.payments[entry.payment], entry.reason)
                self._stopped(self.payments[entry.payment], entry.reason)
            case StopRecord():
                self._given_up.add(entry.txid)
                payment = self.payments[entry.payment]
                payment.needs_owner |= entry.txid not in payment.paying and entry.reason != "withdraw"
            case ClientBehind():
                for payment in self.own():
                    payment.is_held |= not payment.stop
            case PaymentReleased():
                released = self.payments[entry.payment]
                for payment in (released, *released.members):
                    payment.is_held = False
            case FinalRecord():
                self._signed.add(self._bitcoin.by_raw[entry.transaction].txid)

    def _stopped(self, payment: Noted, reason: str) -> None:
        payment.stop = reason
        self._reached.add(f"stop: {reason}")

    def _started(self, record: PaymentRecord) -> None:
        if record.again and record.kind is PaymentKind.PAY and not record.key:
            equal = [
                p for p in self.own() if p.record.outputs == record.outputs and (self.depth(p) or not p.stop)
            ]
            for last in equal[-1:]:
                assert not self._coordinator.signed.keys().isdisjoint(last.paying), (
                    "I1 --again skipped an open one"
                )
                assert not last.record.again or self.depth(last) >= FINAL, (
                    "I1 a repeated --again paid once more"
                )
                self._reached.add("paid again on purpose")
            self._repeats[record.outputs[0].script] += bool(equal) or not record.replaces
        self.payments.setdefault(record.id, Noted(record))
        if record.origin is Origin.CHAIN or record.replaces:
            self._reached.add("retry of a stopped payment" if record.replaces else "imported payment")

    def _drafted(self, payment: Noted, attempt: AttemptRecord) -> None:
        if payment.record.origin is not Origin.CHAIN:
            kept = {outpoint for earlier in payment.attempts.values() for outpoint in earlier.inputs}
            assert self._reserved(payment).isdisjoint({*attempt.inputs} - kept), (
                "I6 a coin was reserved twice"
            )
            self._reached.add(f"attempt: {attempt.role}")
            if not all(txid in self._bitcoin.mined for txid, _ in attempt.inputs):
                self._reached.add("unconfirmed change spent")
        if superseded := payment.attempts.keys() - self._signed - {attempt.txid}:
            self._reached.add("unsigned attempt superseded")
            self._given_up |= superseded
        if attempt.txid in self._owners:  # the same transaction was drafted again, and is wanted again
            del self._owners[attempt.txid].attempts[attempt.txid]
            self._given_up.discard(attempt.txid)
            self._reached.add("same transaction drafted twice")
        payment.needs_owner = False
        payment.is_forged &= not self.is_owner_typing
        payment.attempts[attempt.txid], self._owners[attempt.txid] = attempt, payment
        if attempt.transaction:
            self._signed.add(attempt.txid)

    def _check_cause(self, payment: Noted, reason: str) -> None:
        """Check that a payment does not fail without the cause that its failure names."""
        last, now_ms = [*payment.attempts.values()][-1:], self._coordinator.setting.clock.now_s * 1000
        has_cause = {
            "refused": payment.was_refused,
            "rejected": not self._rejected.isdisjoint(payment.attempts),
            "expired": now_ms >= min(p.record.at_ms for p in (payment, *payment.members)) + DAY_MS,
            "duplicate": any(map(self.depth, self.line(payment)[1:])),
            "conflict": not any(self._has_confirmed_coins(a) and a.txid not in self._given_up for a in last),
        }
        assert has_cause.get(reason, True), f"I7 a payment has failed as {reason} without that cause"

    def _has_confirmed_coins(self, attempt: AttemptRecord) -> bool:
        return self._bitcoin.unspent.issuperset(OutPoint(*outpoint) for outpoint in attempt.inputs)

    def _reserved(self, but: Noted) -> set[tuple[bytes, int]]:
        """Return the inputs of the other payments' wanted attempts that only spend confirmed, unspent coins."""
        return {
            outpoint
            for payment in self.own()
            if payment is not but and not payment.stop and not self.depth(payment)
            for txid, attempt in payment.attempts.items()
            if txid not in self._given_up and self._has_confirmed_coins(attempt)
            for outpoint in attempt.inputs
        }

    # What leaves the client.

    def requested(self, subject: Subject) -> None:
        txid = subject.spend.txid
        payment = self._owners.get(txid)
        assert payment is not None, "I2 a request has no record"
        assert not payment.is_forged, "I2 a request has no instruction from the owner"
        assert self._is_wanted(payment, txid), "I4 a stopped payment or attempt was requested"
        payees = [(output.script_pubkey, output.amount_sats) for output in subject.spend.outputs_to_others]
        owed = payment.record.outputs if txid in payment.paying else ()
        assert payees == [(o.script, o.sats or payees[0][1]) for o in owed], (
            "I2 a request departs from its record"
        )
        self.judged(txid)
        assert not self._is_late(payment), "I4 a payment was requested after its deadline"

    def judged(self, txid: bytes) -> None:
        """Note the nodes' present answer to a request."""
        self._owners[txid].was_refused |= self._coordinator.nodes == "refuse"
        self._owners[txid].is_delayed |= self._coordinator.nodes == "delay"

    def sent(self, tx: ChainTx) -> None:
        payment = self._owners.get(tx.txid)
        if payment is None:
            self._reached.add("deposit sent again")
            return
        assert self._is_wanted(payment, tx.txid), "I4 a stopped payment or attempt was broadcast"
        is_first = self._sent.isdisjoint(payment.attempts) and payment.record.origin is not Origin.CHAIN
        # A signed cancellation has no deadline, since the transaction that it rules out has none.
        assert not (is_first and tx.txid in payment.paying and self._is_late(payment)), (
            "I4 a payment was first broadcast after its deadline"
        )
        self._sent.add(tx.txid)
        self._sent_at[tx.txid] = len(self._bitcoin.made)
        known = self._bitcoin.mined.keys() | self._bitcoin.mempool.keys()
        for parent in ({point.txid for point in tx.spends} - known) & self._owners.keys():
            assert self._may_go_without(parent, tx.txid), "I7 a transaction was broadcast before its parent"

    def _may_go_without(self, parent: bytes, txid: bytes) -> bool:
        """Return True if a transaction may be sent although the network lacks its parent."""
        return parent in self._answers or self._sent_at.get(parent) == len(self._bitcoin.made)

    def answered(self, tx: ChainTx, has_evidence: bool) -> None:
        self._answers[tx.txid] = has_evidence
        if has_evidence:
            self._evidence.add(tx.txid)
            self._ever_broadcast.add(tx.txid)
        elif not self._bitcoin.peer.startswith("silent"):
            self._rejected.add(tx.txid)

    def database_lost(self) -> None:
        """Note that the client can no longer know which of its signed transactions it has sent."""
        self._sent |= self._signed
        self._ever_broadcast |= self._signed
        self._evidence.clear()

    def command_ended(self, *, has_crashed: bool) -> None:
        """Count the peer's latest refusals against the evidence, unless the client had no time to store them."""
        if not has_crashed:
            self._evidence -= {txid for txid, has_evidence in self._answers.items() if not has_evidence}
        self._answers.clear()
        self._reported_paid |= self._now_paid
        if self._bitcoin.peer != "unreachable":
            self._note_mined()

    def _note_mined(self) -> None:
        """Count a signed transaction as broadcast if the client could see it in a block, whoever sent it."""
        mined = self._signed & self._bitcoin.mined.keys()
        self._sent |= mined
        self._ever_broadcast |= mined

    def _is_wanted(self, payment: Noted, txid: bytes) -> bool:
        return txid not in self._given_up and not (payment.stop and txid in payment.paying)

    def _is_late(self, payment: Noted) -> bool:
        last_ms = max(attempt.at_ms for attempt in payment.attempts.values())
        return (
            self._coordinator.setting.clock.now_s * 1000
            >= last_ms + (7 if payment.is_delayed else 1) * DAY_MS
        )

    # What the client says.

    def check_state(self, state: PaymentState, payments: Sequence[Noted]) -> None:
        """Compare the statuses of a client that has just synced with the facts."""
        for noted in payments:
            payment, depth = state.payments.get(noted.record.id), self.depth(noted)
            assert payment is not None, "I2 a payment has been forgotten"
            status, is_final = state.status(payment), state.is_final(payment)
            self._reached.add(f"status: {status}")
            assert (status == "confirmed") == bool(depth), f"I3 {status}, with {depth} confirmations"
            assert depth or (status in OPEN) != bool(noted.stop), f"I4 {status}, with the stop '{noted.stop}'"
            assert status != "broadcast" or state.best(payment).txid in self._evidence, (
                "I5 there is no evidence"
            )
            is_minable = any(map(self._has_confirmed_coins, noted.paying.values()))
            assert not (is_minable and status == "cancelled"), "I3 a cancelled payment can be mined"
            assert is_final or (noted.final is None and depth < FINAL), "I3 a final result is no longer final"
            if is_final and noted.final is None:
                noted.final = bool(depth)
                self._reached.add("final: paid" if depth else "final: not paid")
            if depth and noted.stop:
                self._reached.add("mined after its stop")

    def check_outcome(
        self, outcome: str | None, info: PaymentInfo | None, exit_code: int, *, is_synced: bool
    ) -> None:
        """Check what a paying command told its caller."""
        self._reached.add(f"outcome: {outcome}")
        if info is None:
            assert outcome in ("not_paid", None), f"outcome {outcome} without a payment"
            return
        payment = self.payments[bytes.fromhex(info.id)]
        if outcome in ("paid", "already_paid"):
            txids = [txid for member in self.line(payment, same_bill=True) for txid in member.paying]
            # Exit 11 only says that the payment was broadcast at some time.
            broadcast = self._ever_broadcast if exit_code == 11 else self._evidence
            is_out = any(txid in self._bitcoin.mined or txid in broadcast for txid in txids)
            assert is_out or not is_synced, f"I5 outcome {outcome} without evidence"
        if outcome == "paid":
            assert (info.id, info.txid) not in self._reported_paid, "outcome paid for the second time"
            self._now_paid.add((info.id, info.txid))
        if outcome in ("pending", "not_paid"):
            may_be_cancelling = payment.stop == "cancel" or payment.is_held
            has_ended = bool(payment.stop) and not (may_be_cancelling and info.status == "cancelling")
            assert has_ended == (outcome == "not_paid"), f"outcome {outcome}, stop '{payment.stop}'"
            assert not (is_synced and self.depth(payment)), f"outcome {outcome} for a confirmed payment"

    # The chain.

    def check_chain(self) -> None:
        """Check that nobody was paid more often than the user asked, and that final results still hold."""
        mined, paid = self._bitcoin.mined, Counter[bytes]()
        for payment in self.own():
            line = [txid for member in self.line(payment) for txid in member.paying if txid in mined]
            assert len(line) <= 1, "I1 two attempts of a payment, or of those that it replaces, were mined"
            if payment.record.kind is PaymentKind.PAY and payment.token is None:
                paid[payment.record.outputs[0].script] += sum(txid in mined for txid in payment.paying)
        assert all(times <= 1 + self._repeats[payee] for payee, times in paid.items()), (
            "I1 a bill was paid twice"
        )
        for payment in self.payments.values():
            assert payment.final in (None, bool(self.depth(payment))), "I3 a final result has changed"
