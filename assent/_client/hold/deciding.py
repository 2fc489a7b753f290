"""Turns the owner's decisions about held payments into records. A payment without a decision stays held."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from assent._client.hold.review import Doubts, UnrecordedSpend
from assent._client.payment_state.database.doubts import called_paid, doubted_ids, owed_outputs, pays_any
from assent._client.payment_state.database.tagged_spends import can_be_mined, shown_for
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.model import FINAL_DEPTH, Payment
from assent._client.payments.authority import Authority
from assent._client.payments.planning.batches import part_of_batch
from assent._client.payments.repeats.repeats import find_named
from assent._client.payments.wording import shown_txid
from cluster.errors import UsageError
from cluster.protocol.records.client.own import MissedSpend, PaymentReleased
from cluster.protocol.records.client.payments import (
    PaymentKind,
    PaymentOutput,
    PaymentRecord,
    QueuedRecord,
    StopReason,
    StopRecord,
)
from cluster.protocol.records.log import Body
from policy.profile.wording import shown

__all__ = ["Decided", "Decisions"]

_SPLIT = "its owner has decided about its payments one by one"


@dataclass(frozen=True, slots=True)
class Decisions:
    """What the owner says about held payments, each of which is named by its id or key.

    The members of a batch that was paid in parts are decided one by one, and the batch's id names them all.

    Attributes:
        paid: payments, each with the start of the txid that paid it. That may be empty if only one spend can have,
            and for an invoice that no listed spend has paid.
        unpaid: payments that nothing has paid. They go on, or expire if their deadline has passed.
        accept_matches: a payment is paid if just one confirmed spend, of this client, pays it and no equal one,
            and was not first seen after its deadline.
        pay_unmatched: a payment is unpaid if it is no invoice, and no listed spend pays any of its payees.
        again: `unpaid` may name a payment that an unclaimed output of a confirmed spend matches, or for
            whose key a spend was signed that is or can be mined.
    """

    paid: tuple[tuple[str, str], ...] = ()
    unpaid: tuple[str, ...] = ()
    accept_matches: bool = False
    pay_unmatched: bool = False
    again: bool = False


class Decided:
    """Checked decisions. Raises UsageError if one contradicts the listed spends. Hold the client's lock."""

    def __init__(self, ledger: Ledger, decisions: Decisions) -> None:
        self._ledger = ledger
        self._doubts = Doubts(ledger)
        self._undecided = {payment.id: payment for payment in self._doubts.matches}
        self.paid: dict[UnrecordedSpend, list[Payment]] = {}
        self.paid_invoices: list[Payment] = []
        self.unpaid = [payment for name in decisions.unpaid for payment in self._take(name)]
        for name, digits in decisions.paid:
            if not digits:
                self._check_no_bad_txid(name)
            for payment in self._take(name):
                if not digits and self._needs_no_spend(payment):
                    self.paid_invoices.append(payment)
                else:
                    self.paid.setdefault(self._named_spend(payment, digits), []).append(payment)
        if decisions.accept_matches:
            self._accept_matches()
        for payment in self.undecided if decisions.pay_unmatched else ():
            if not self._doubts.may_be_paid(payment):
                self.unpaid.append(self._undecided.pop(payment.id))
        for spend, payments in self.paid.items():
            self._check_shares(spend, payments)
        for payment in () if decisions.again else self.unpaid:
            self._check_unmatched(payment)
            self._check_conflicts(payment)

    @property
    def undecided(self) -> list[Payment]:
        """The payments that stay held."""
        return list(self._undecided.values())

    @property
    def needs_authority(self) -> bool:
        """True if new batches must be signed, for members that are left when others are decided."""
        return any(self._split_batches().values())

    def records(self, authority: Authority | None) -> list[Body]:
        """Return the records of the decisions. They also release the payments that a block has decided."""
        now_ms = self._ledger.now_ms()
        split = self._split_batches()
        records: list[Body] = []
        for batch, parts in split.items():  # before the old batch's release, so that they inherit its hold
            for members in parts:
                assert authority is not None
                records += self._part_records(authority, batch, members, now_ms)
        kept = {payment.batch_id or payment.id for payment in self.undecided} - {batch.id for batch in split}
        kept.update(payment.id for payments in self.paid.values() for payment in payments)
        released = (payment_id for payment_id in doubted_ids(self._ledger.book) if payment_id not in kept)
        records += (PaymentReleased(now_ms, payment_id, b"") for payment_id in released)
        for spend, payments in self.paid.items():
            records += _paid_records(spend, payments, now_ms)
        # Only now has each member left, so that this stop reaches none.
        records += (StopRecord(now_ms, batch.id, b"", StopReason.WITHDRAW, _SPLIT) for batch in split)
        return [*records, *(called_paid(payment.id, now_ms) for payment in self.paid_invoices)]

    def _split_batches(self) -> dict[Payment, list[list[Payment]]]:
        """Return the batches that cannot stay whole, each with its unpaid members and its undecided ones, if any."""
        unpaid = set(self.unpaid)
        split = {}
        for batch, members in self._doubts.divided.items():
            parts = [m for m in members if m in unpaid], [m for m in members if m.id in self._undecided]
            if members not in parts:
                split[batch] = [part for part in parts if part]
        return split

    def _part_records(
        self, authority: Authority, batch: Payment, members: Sequence[Payment], now_ms: int
    ) -> list[Body]:
        part, queued = part_of_batch(authority, batch, members, now_ms)
        records: list[Body] = [part, queued]
        if batch.stop is not None:
            records.append(replace(batch.stop, payment=part.id))
        if members[0].id not in self._undecided:
            records.append(PaymentReleased(now_ms, part.id, b""))
        return records

    def _take(self, name: str) -> list[Payment]:
        payment_id = find_named(self._ledger, name)
        divided = (members for batch, members in self._doubts.divided.items() if batch.id == payment_id)
        ids = [member.id for members in divided for member in members] or [payment_id]
        for taken_id in ids:
            if taken_id not in self._undecided:
                raise _invalid(f"payment {taken_id.hex()[:12]} {self._why_undecidable(taken_id)}")
        return list(map(self._undecided.pop, ids))

    def _check_no_bad_txid(self, name: str) -> None:
        before, _, txid = name.rpartition("=")
        if before and not self._is_payment(name) and self._is_payment(before):  # a key may contain "="
            raise _invalid(f"'{shown(txid, 80)}' is not a txid; give 8 to 64 of its first hex digits")

    def _is_payment(self, name: str) -> bool:
        try:
            find_named(self._ledger, name)
        except UsageError:
            return False
        return True

    def _why_undecidable(self, payment_id: bytes) -> str:
        for held in self._doubts.matches:
            if held.id == payment_id:
                return "is named twice"
            if payment_id in held.members:
                return (
                    f"is a part of batch {held.short_id}, so name that; its parts are decided one by one only if a "
                    "listed spend pays just some of them, and a block has ruled out the batch's own transactions"
                )
        state = self._ledger.state_of(payment_id)
        if (payment := state.payments.get(payment_id)) is None:
            return "is not held"
        return f"is not held, but {state.status(payment).replace('_', ' ')}"

    def _check_unmatched(self, payment: Payment) -> None:
        for spend in self._doubts.matches[payment]:
            left = Counter(spend.outputs) - _owed(spend, self.paid.get(spend, ()))
            if spend.imported is not None and _owed(spend, [payment]) & left:
                raise _invalid(
                    f"{shown_txid(spend.txid)} seems to have paid payment {payment.short_id}; "
                    "add --again only if it paid another bill"
                )

    def _check_conflicts(self, payment: Payment) -> None:
        """Raise unless a payment shares a coin with each spend that was signed for it and that can be mined."""
        book = self._ledger.book
        coins = set(payment.attempts[-1].record.inputs) if payment.attempts else set()
        for spend in shown_for(book, payment.batch_id or payment.id) if payment.stop is None else ():
            if payment.batch_id and not pays_any(spend.outputs, payment.record):
                continue
            if coins.isdisjoint(spend.inputs) and can_be_mined(book, spend, FINAL_DEPTH):
                raise _invalid(
                    f"{shown_txid(spend.txid)} was signed for payment {payment.short_id}, and is or can be mined; "
                    "cancel that transaction first, or add --again to pay in spite of it"
                )

    def _needs_no_spend(self, payment: Payment) -> bool:
        """Return True for an invoice that only channels or another swap can have paid."""
        if payment.record.kind is not PaymentKind.INVOICE or self._doubts.matches[payment]:
            return False
        state = self._ledger.state_of(payment.id)
        return not state.exposed(state.payments[payment.id])

    def _named_spend(self, payment: Payment, digits: str) -> UnrecordedSpend:
        named = (s for s in self._doubts.matches[payment] if shown_txid(s.txid).startswith(digits.lower()))
        spends = [spend for spend in named if spend.can_settle(payment)]
        if len(spends) > 1:
            raise _invalid(
                f"several spends can have paid payment {payment.short_id}, so name one by its txid"
            )
        if not spends:
            raise _invalid(f"no such confirmed spend pays the payees of payment {payment.short_id}")
        return spends[0]

    def _accept_matches(self) -> None:
        claims: dict[UnrecordedSpend, list[Payment]] = {}
        ambiguous = set[UnrecordedSpend]()
        for payment in self.undecided:
            spends = [spend for spend in self._doubts.matches[payment] if spend.can_settle(payment)]
            if len(spends) == 1 and not spends[0].is_late_for(payment):
                claims.setdefault(spends[0], []).append(payment)
            else:
                ambiguous.update(spends)
        for spend, claimants in claims.items():
            payments = [*self.paid.get(spend, ()), *claimants]
            is_enough = _owed(spend, payments) <= Counter(spend.outputs)
            if is_enough and spend.missed_ms is not None and spend not in ambiguous:
                self.paid[spend] = payments
                for payment in claimants:
                    del self._undecided[payment.id]

    def _check_shares(self, spend: UnrecordedSpend, payments: Sequence[Payment]) -> None:
        txid = shown_txid(spend.txid)
        if not _owed(spend, payments) <= Counter(spend.outputs):
            raise _invalid(f"one output of {txid} cannot have paid two payments")
        left = Counter(spend.outputs) - _owed(spend, payments)
        for other in self.undecided if left else ():  # no payment can join a batch later
            if (
                spend in self._doubts.matches[other]
                and spend.can_settle(other)
                and _owed(spend, [other]) <= left
            ):
                raise _invalid(f"{txid} may also have paid payment {other.short_id}, so decide both at once")


def _invalid(text: str) -> UsageError:
    return UsageError(
        f"{text}; nothing was changed, see `assent service resume --list`", code="invalid-payment"
    )


def _owed(spend: UnrecordedSpend, payments: Sequence[Payment]) -> Counter[tuple[bytes, int]]:
    return Counter(output for p in payments for output in owed_outputs(p.record, spend.outputs).elements())


def _paid_records(spend: UnrecordedSpend, payments: Sequence[Payment], now_ms: int) -> list[Body]:
    """Return the records that move a spend from its imported payment to the payments that it has paid."""
    imported, first = spend.imported, payments[0]
    assert imported is not None  # see `can_settle`
    records: list[Body] = [PaymentReleased(now_ms, payment.id, imported.id) for payment in payments]
    if spend.missed_ms is None:  # it must stay listed for any equal payment that is still held
        records.append(MissedSpend(now_ms, spend.txid, spend.outputs, ()))
    if spend.is_exactly(first) and not first.batch_id:
        payer_id = first.id
        records += (StopRecord(now_ms, first.id, a.txid, StopReason.WITHDRAW, "") for a in first.attempts)
    else:
        payer_id = os.urandom(16)
        records += _batch_records(payer_id, imported.record, spend, payments)
    mined = next(attempt for attempt in imported.attempts if attempt.txid == spend.txid)
    return [*records, replace(mined.record, payments=(payer_id,))]


def _batch_records(
    batch_id: bytes, imported: PaymentRecord, spend: UnrecordedSpend, payments: Sequence[Payment]
) -> list[Body]:
    """Return a batch of `payments`, in which each further output of the spend is an imported member."""

    def queued(payment_id: bytes, members: tuple[bytes, ...] = ()) -> QueuedRecord:
        return QueuedRecord(imported.at_ms, payment_id, b"", 0, not members, members, None)

    left = Counter(spend.outputs) - _owed(spend, payments)
    others = [replace(imported, id=os.urandom(16), outputs=(PaymentOutput(*o),)) for o in left.elements()]
    members = [*(payment.record for payment in payments), *others]
    members.sort(key=lambda member: spend.outputs.index((member.outputs[0].script, member.outputs[0].sats)))
    batch = replace(
        imported,
        id=batch_id,
        reference=batch_id,
        outputs=tuple(output for member in members for output in member.outputs),
        origin=payments[0].record.origin,
        device=payments[0].record.device,
    )
    ids = tuple(member.id for member in members)
    return [*others, *(queued(other.id) for other in others), batch, queued(batch_id, ids)]
