"""Lists a wallet's held payments beside the spends that may have paid them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from msgspec import Struct

from assent._client.datadir.held_programs import HoldReason, hold_of
from assent._client.payment_state.database.doubts import (
    Outputs,
    doubted_ids,
    missed_spends,
    owed_outputs,
    pays_any,
)
from assent._client.payment_state.database.listed_spends import is_ruled_out, seen_and_note
from assent._client.payment_state.database.tagged_spends import shown_for
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.model import Payment
from assent._client.payments.wording import describe, shown_txid
from cluster.protocol.records.client.payment_terms import OnChain
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.requests.service.payment_results import OutputInfo
from taproot import script_to_address

__all__ = [
    "Doubts",
    "HeldPayment",
    "HoldReview",
    "ListedSpend",
    "UnrecordedSpend",
    "held_payments",
    "review_hold",
]


class ListedSpend(Struct, frozen=True):
    """A spend that this copy of the client did not start. Without `is_own`, another client may have made it.

    `seen_ms` is when a coordinator or node claims to have first seen its request, and `mined_ms` is the time of its
    block. Each is None if it is unknown. `note` is not escaped. If it is `ruled_out`, a block has another spend
    of its coins.
    """

    txid: str
    confirmed: bool
    is_own: bool
    outputs: tuple[OutputInfo, ...]
    seen_ms: int | None
    mined_ms: int | None
    note: str
    ruled_out: bool


class HeldPayment(Struct, frozen=True):
    """A payment that waits for its owner's decision.

    `paid_by` has the txids of the confirmed spends that the owner can name for it. `may_be_paid` is also True for
    an unconfirmed or partial match, and for an invoice, which can be paid without any listed spend. `late_matches`
    has those of `paid_by` that were first seen after `deadline_ms`, and so may have paid a later, equal bill.
    """

    id: str
    key: str | None
    summary: str
    paid_by: tuple[str, ...]
    may_be_paid: bool
    deadline_ms: int
    late_matches: tuple[str, ...]


class HoldReview(Struct, frozen=True):
    """What the owner must know to resume a wallet. `reason` is None if programs may use it."""

    wallet: str
    reason: HoldReason | None
    payments: tuple[HeldPayment, ...]
    spends: tuple[ListedSpend, ...]


@dataclass(frozen=True, eq=False)
class UnrecordedSpend:
    """A listed spend. `imported` is its payment while it is confirmed and no held payment has taken it.

    `missed_ms` is when it was recognised as this client's own, or None. `ListedSpend` explains the later fields.
    """

    txid: bytes
    outputs: Outputs
    imported: Payment | None
    missed_ms: int | None
    seen_ms: int | None
    mined_ms: int | None
    note: str

    def is_exactly(self, payment: Payment) -> bool:
        """Return True if this pays all payees of a payment, and nobody else."""
        return owed_outputs(payment.record, self.outputs) == Counter(self.outputs)

    def can_settle(self, payment: Payment) -> bool:
        """Return True if this can be recorded as a payment's transaction, or as its batch."""
        if self.imported is None or payment.channel is not None:
            return False
        can_be_member = payment.queued is not None and not payment.attempts and not payment.members
        is_covered = owed_outputs(payment.record, self.outputs) <= Counter(self.outputs)
        return is_covered and (can_be_member or self.is_exactly(payment))

    def is_late_for(self, payment: Payment) -> bool:
        """Return True if this was first seen after a payment's deadline, and may be for a later, equal bill.

        If no coordinator or node has listed its request, the time of its block counts. This never shows that the
        payment is unpaid: a coordinator can lie about the time, and a bump or a block can be late.
        """
        first_ms = self.mined_ms if self.seen_ms is None else self.seen_ms
        return first_ms is not None and first_ms > _deadline_ms(payment)

    def is_news_for(self, payment: Payment) -> bool:
        """Return False if the client knew this spend when it stored a payment, which is then another bill."""
        if self.missed_ms is not None and self.missed_ms >= payment.record.at_ms:
            return True
        return self.missed_ms is None if self.imported is None else self.imported.number > payment.number


class Doubts:
    """A wallet's held payments, each with the spends that pay its payees or have its tag. Hold the client's lock.

    A batch that may have been paid in parts is in `divided`, and its members take its place in `matches`.
    """

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        # A batch can be younger than the hold, but its members are not.
        oldest = {p: ledger.index.load((*p.members, p.id)[0]) or p for p in held_payments(ledger)}
        self.spends = list(_spends(ledger, min((p.number for p in oldest.values()), default=2**62)))
        self._by_script: dict[bytes, list[UnrecordedSpend]] = {}
        for spend in self.spends:
            for script, _ in spend.outputs:
                self._by_script.setdefault(script, []).append(spend)
        self.matches: dict[Payment, list[UnrecordedSpend]] = {}
        self.divided: dict[Payment, list[Payment]] = {}
        for payment, first in oldest.items():
            shown = {spend.txid for spend in shown_for(ledger.book, payment.id)}
            same_key = [s for s in self.spends if s.txid in shown] if shown else []
            spends = list(dict.fromkeys([*self._alike(payment, first), *same_key]))
            if members := self._members_to_decide(payment, spends):
                self.divided[payment] = members
            else:
                self.matches[payment] = spends
            for member in members:
                same_bill = (spend for spend in same_key if pays_any(spend.outputs, member.record))
                self.matches[member] = list(dict.fromkeys([*self._alike(member, first), *same_bill]))

    def _alike(self, payment: Payment, first: Payment) -> list[UnrecordedSpend]:
        near = dict.fromkeys(s for o in payment.record.outputs for s in self._by_script.get(o.script, ()))
        return [s for s in near if s.is_news_for(first) and pays_any(s.outputs, payment.record)]

    def _members_to_decide(self, batch: Payment, spends: list[UnrecordedSpend]) -> list[Payment]:
        """Return a batch's present members, if spends pay only parts of it and it cannot be mined itself."""
        if not (batch.members and spends):
            return []
        state = self._ledger.state_of(batch.id)
        line = state.line(state.payments[batch.id])
        is_whole = any(spend.is_exactly(earlier) for spend in spends for earlier in line)
        if is_whole or not all(state.graph.rivals(attempt.txid) for attempt in state.guards(line[0])):
            return []
        members = filter(None, map(self._ledger.index.load, batch.members))
        return [member for member in members if member.batch_id == batch.id]

    def may_be_paid(self, payment: Payment) -> bool:
        """Return True unless nothing that is listed, and no channel, can have paid any part of a payment."""
        return bool(self.matches[payment]) or payment.record.kind is PaymentKind.INVOICE

    def review(self) -> HoldReview:
        """Return these facts as the owner sees them."""
        wallets, wallet_id = self._ledger.client_wallets(), self._ledger.wallet_id
        hold = hold_of(wallets, wallet_id)
        return HoldReview(
            wallets.of_wallet(wallet_id).charter.name,
            None if hold is None else hold.reason,
            tuple(map(self._shown_payment, self.matches)),
            tuple(map(self._shown_spend, self.spends)) if hold or self.matches else (),
        )

    def _shown_payment(self, payment: Payment) -> HeldPayment:
        spends = [spend for spend in self.matches[payment] if spend.can_settle(payment)]
        return HeldPayment(
            payment.id.hex(),
            payment.record.key or None,
            describe(payment, self._ledger.book.wallet.network),
            tuple(shown_txid(spend.txid) for spend in spends),
            self.may_be_paid(payment),
            _deadline_ms(payment),
            tuple(shown_txid(spend.txid) for spend in spends if spend.is_late_for(payment)),
        )

    def _shown_spend(self, spend: UnrecordedSpend) -> ListedSpend:
        book = self._ledger.book
        outputs = (
            OutputInfo(script_to_address(script, book.wallet.network), sats, "")
            for script, sats in spend.outputs
        )
        is_confirmed = book.state(spend.txid) is OnChain.CONFIRMED
        return ListedSpend(
            shown_txid(spend.txid),
            is_confirmed,
            spend.missed_ms is not None,
            tuple(outputs),
            spend.seen_ms,
            spend.mined_ms,
            spend.note,
            is_ruled_out(book, spend.txid),
        )


def held_payments(ledger: Ledger) -> list[Payment]:
    """Return the payments that wait for the owner's decision, oldest first. A batch stands for its members."""
    ids = doubted_ids(ledger.book)
    if not ids:
        return []
    state = ledger.state_of(*ids)
    return [payment for payment in map(state.payments.get, ids) if payment and state.is_in_doubt(payment)]


def review_hold(ledger: Ledger) -> HoldReview:
    """Return why a wallet is held, its held payments, and the spends that may have paid them."""
    with ledger.locked():
        return Doubts(ledger).review()


def _deadline_ms(payment: Payment) -> int:
    return max([payment.deadline_ms, *(attempt.deadline_ms for attempt in payment.attempts)])


def _spends(ledger: Ledger, after_number: int) -> Iterator[UnrecordedSpend]:
    """Yield the missed spends, and all others that were imported after the payment with this number."""
    index, book = ledger.index, ledger.book
    missed = {spend.txid: spend for spend in missed_spends(book)}
    later = "SELECT txid FROM payment_record p CROSS JOIN payment_attempt ON payment = id WHERE p.number > ?"
    for txid in dict.fromkeys([*missed, *(txid for (txid,) in book.rows(later, after_number))]):
        owner = index.load(index.owner(txid) or b"")
        # A transaction that the owner has taken over can have a cancellation, which pays nobody.
        imported = owner if owner and owner.is_imported and txid in (a.txid for a in owner.paying) else None
        confirmed = imported if book.state(txid) is OnChain.CONFIRMED else None
        seen_ms, note = seen_and_note(book, txid)
        block = book.rows("SELECT at_s * 1000 FROM tx WHERE txid = ? AND height IS NOT NULL", txid)
        details = seen_ms, block[0][0] if block else None, note or (imported.record.note if imported else "")
        if txid in missed:
            yield UnrecordedSpend(txid, missed[txid].outputs, confirmed, missed[txid].at_ms, *details)
        elif imported is not None:
            outputs = tuple((output.script, output.sats) for output in imported.record.outputs)
            yield UnrecordedSpend(txid, outputs, confirmed, None, *details)
