"""A node's record of the payments through channels that it has approved, and their totals for the budgets.

Memory holds the open payments, and one row for each payee and minute of those that were paid within a budget's
window. Each snapshot is followed by a record of the rows since the last one, so start-up reads no single payment
that has ended. The record index finds those by payment hash, intent and payee.

These bookings are outside the budget ledger, which cannot lower an entry. One is lowered only when the channel log
certifies the end of exactly this payment, since the host can end another under the same id.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

from msgspec.structs import astuple, replace

from cluster.protocol.machine.step import Now
from cluster.protocol.records.channel.channels import PaymentBooked, PaymentsEnded, PaymentsRolledUp
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import Suspended
from cluster.protocol.records.past import RecordLog, hash_mark, intent_mark, paid_mark, rollups_mark
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.subject import Subject
from policy.budget.tally import MINUTE_MS, Paid, Tally, rolled_up
from policy.judging.facts import Debts, Facts
from taproot import is_lightning_payee

MAX_ROWS = 2_000
"""The most rows in one record."""


@dataclass(slots=True)
class _Wallet:
    """`fresh` has the paid rows that no record of `rolled` has yet. `rolled` lacks only rows before `since_ms`."""

    open: dict[bytes, PaymentBooked] = field(default_factory=dict)
    fresh: list[Paid] = field(default_factory=list)
    rolled: list[PaymentsRolledUp] = field(default_factory=list)
    since_ms: int = 0
    tally: Tally | None = None
    tally_since_ms: int = 0
    is_over: Callable[[PaymentBooked], bool] = lambda booked: False
    debts: Callable[[Now], Debts | None] = lambda now: None

    def budgeted(self) -> Iterator[PaymentBooked]:
        return (booked for booked in self.open.values() if not booked.lent)

    def open_before(self, at_ms: int) -> Iterator[Paid]:
        old = (booked for booked in self.open.values() if booked.budget_ms < at_ms)
        return (_row(booked) for booked in old if not booked.lent and not self.is_over(booked))


class PaidByChannel:
    """The payments through the channels of all of a node's wallets. Only records change it."""

    def __init__(self, log: RecordLog) -> None:
        self._log = log
        self._wallets: dict[bytes, _Wallet] = {}
        self._recent: dict[bytes, list[Body]] = {}
        self._suspended: list[bytes] = []
        self._suspended_before: dict[bytes, int] = {}
        """For each open booking, how many suspensions came before it."""
        self._keeps: tuple[Mapping[bytes, int], frozenset[bytes]] = {}, frozenset()

    def _of(self, wallet_id: bytes) -> _Wallet:
        if wallet_id not in self._wallets:
            self._wallets[wallet_id] = _Wallet()
        return self._wallets[wallet_id]

    def open_of(self, wallet_id: bytes) -> Mapping[bytes, PaymentBooked]:
        """Return a wallet's payments whose end this node has not seen, by request id, oldest first."""
        return self._of(wallet_id).open

    def follow_log(self, wallet_id: bytes, is_over: Callable[[PaymentBooked], bool]) -> None:
        """Take the function that tells whether the wallet's log can no longer pay an open booking."""
        self._of(wallet_id).is_over = is_over

    def follow_debts(self, wallet_id: bytes, debts: Callable[[Now], Debts]) -> None:
        """Take the function that tells what the wallet's loop outs owe."""
        self._of(wallet_id).debts = debts

    def suspended_after(self, booked: PaymentBooked) -> list[bytes]:
        """Return the identity keys of the parties that were suspended after an open payment was booked."""
        return self._suspended[self._suspended_before[booked.request_id] :]

    # Records.

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Note a new or replayed record."""
        match entry:
            case PaymentBooked():
                self._book(entry, wallet_id)
            case PaymentsEnded():
                for request_id, _, leaving_sats in entry.ends:
                    self._end(request_id, leaving_sats, wallet_id)
                for _, payment_hash, _ in entry.ends:
                    self._note(hash_mark(payment_hash), entry)
            case PaymentsRolledUp():
                wallet = self._of(wallet_id)
                wallet.rolled, wallet.tally = [*wallet.rolled, entry], None
                self._recent.update({paid_mark(wallet_id, row[1]): [entry] for row in entry.rows})
            case Suspended():
                self._suspended.append(entry.member)
            case SnapshotRecord():
                self._put_away(entry)
            case _:
                pass

    def _put_away(self, snapshot: SnapshotRecord) -> None:
        self._recent.clear()
        for wallet in self._wallets.values():  # the records that follow a snapshot have these rows
            wallet.fresh, wallet.tally = [], None
        for wallet_id, since_ms in snapshot.booked:
            wallet = self._of(wallet_id)
            if wallet_id in self._keeps[0]:
                wallet.rolled = [rollup for rollup in wallet.rolled if self._needs_rollup(rollup, wallet_id)]
            wallet.since_ms = max(wallet.since_ms, since_ms)
        self._keeps = {}, frozenset()

    def _book(self, booked: PaymentBooked, wallet_id: bytes) -> None:
        wallet = self._of(wallet_id)
        before, wallet.open[booked.request_id] = wallet.open.get(booked.request_id), booked
        self._suspended_before.setdefault(booked.request_id, len(self._suspended))
        if wallet.tally is not None and not booked.lent:
            if before is not None:
                wallet.tally.remove(_row(before))
            wallet.tally.add(_row(booked), booked.height)
        self._note(hash_mark(booked.payment_hash), booked)
        if booked.intent:
            self._note(intent_mark(booked.intent), booked)

    def _end(self, request_id: bytes, leaving_sats: int | None, wallet_id: bytes) -> None:
        wallet = self._of(wallet_id)
        booked = wallet.open.pop(request_id, None)
        if booked is None:
            return
        del self._suspended_before[request_id]
        if booked.lent:
            return
        if wallet.tally is not None:
            wallet.tally.remove(_row(booked))
        if leaving_sats is not None:
            sats = min(booked.sats, leaving_sats)
            row = replace(_row(booked), sats=sats, fee_sats=leaving_sats - sats)
            wallet.fresh.append(row)
            self._recent[paid_mark(wallet_id, booked.payee)] = [booked]
            if wallet.tally is not None:
                wallet.tally.add(row, booked.height)

    def _note(self, mark: bytes, entry: Body) -> None:
        self._recent.setdefault(mark, []).append(entry)

    # Lookups.

    def tally(self, wallet_id: bytes, since_ms: int, ahead_ms: int) -> Tally:
        """Return the totals of a wallet's payments, complete from `since_ms` on and for the active grants."""
        wallet, since_ms = self._of(wallet_id), max(0, since_ms)
        if wallet.tally is None or since_ms < wallet.tally_since_ms:
            rolled, wallet.tally_since_ms = wallet.rolled, wallet.since_ms
            if since_ms < wallet.since_ms:  # a new policy looks further back
                stored = (read(record) for record in self._log.find(rollups_mark(wallet_id)))
                held = set(rolled)
                older = [each for each in stored if isinstance(each, PaymentsRolledUp) and each not in held]
                rolled, wallet.tally_since_ms = [*older, *rolled], 0
            wallet.tally = Tally(rolled_up((*(row for each in rolled for row in _rows(each)), *wallet.fresh)))
            for booked in wallet.budgeted():
                wallet.tally.add(_row(booked), booked.height)
        wallet.tally.ahead_ms, wallet.tally.open_before = ahead_ms, wallet.open_before
        return wallet.tally

    def unfailed(self, payment_hash: bytes) -> bytes | None:
        """Return the request id of the payment of a hash, from any wallet, that is open or paid."""
        # A hash is booked again only after a failure, so its newest record decides.
        match next(self._find(hash_mark(payment_hash)), None):
            case PaymentBooked(request_id=request_id):
                return request_id
            case PaymentsEnded(ends=ends):
                return next((i for i, of, sats in ends if of == payment_hash and sats is not None), None)
            case _:
                return None

    def may_have_paid(self, payment_hash: bytes, request_id: bytes) -> bool:
        """Return True if this node approved a request, and has not seen it fail."""
        return self.unfailed(payment_hash) == request_id

    def known_of(self, facts: Facts, subject: Subject, now: Now) -> Facts:
        """Add to a request's facts what payments through channels have used: invoices, payees, intent, budgets."""
        spend, wallet_id = subject.spend, subject.wallet.wallet_id
        lockups = dict(facts.lockups)
        for payment_hash in lockups:
            if self.unfailed(payment_hash) is not None:
                lockups[payment_hash] += (frozenset(),)
        payees = (output.payee for output in spend.outputs_to_others if is_lightning_payee(output.payee))
        paid = frozenset(
            payee for payee in payees if any(True for _ in self._find(paid_mark(wallet_id, payee)))
        )
        booked = None if facts.intent is None else next(self._find(intent_mark(facts.intent.id)), None)
        used_by = booked.spend_id if isinstance(booked, PaymentBooked) else None
        book, clock = facts.book, facts.clock
        if (
            subject.is_channel_payment
            and clock is not None
            and book is not None
            and book.payments is not None
        ):
            book = dataclasses.replace(
                book, payments=book.payments.with_open_made(clock.now_ms, facts.height)
            )
        if spend.channel_payment is not None and spend.channel_payment.loop is not None:
            facts = replace(facts, debts=self._of(wallet_id).debts(now))
        return replace(facts, book=book, lockups=lockups, paid_by_channel=paid, intent_paid_by=used_by)

    def _find(self, mark: bytes) -> Iterator[Body]:
        yield from reversed(self._recent.get(mark, ()))
        yield from map(read, self._log.find(mark))

    # Snapshots.

    def choose(self, looks_back_to: Callable[[bytes], int], grants: frozenset[bytes]) -> dict[bytes, int]:
        """Decide that the next snapshot keeps the rows under `grants`, and each wallet's from the returned time on."""
        since = {
            wallet_id: max(wallet.since_ms, looks_back_to(wallet_id))
            for wallet_id, wallet in self._wallets.items()
            if wallet.open or wallet.fresh or wallet.rolled
        }
        self._keeps = since, grants
        return since

    def needs(self, entry: Body, wallet_id: bytes, is_replayed: Callable[[bytes], bool]) -> bool:
        """Return True if start-up must replay a record about payments. Call `choose` first.

        A request that `is_replayed` would be open again without its booking, and that without its end.
        """
        if isinstance(entry, PaymentBooked):
            return entry.request_id in self._of(wallet_id).open or is_replayed(entry.request_id)
        if isinstance(entry, PaymentsEnded):
            return any(is_replayed(request_id) for request_id, _, _ in entry.ends)
        return isinstance(entry, PaymentsRolledUp) and self._needs_rollup(entry, wallet_id)

    def _needs_rollup(self, entry: PaymentsRolledUp, wallet_id: bytes) -> bool:
        wallet, (since, grants) = self._of(wallet_id), self._keeps
        since_ms = since.get(wallet_id, 0) - MINUTE_MS
        is_counted = any(at_ms >= since_ms or grant in grants for at_ms, _, _, grant, *_ in entry.rows)
        return is_counted or entry in wallet.rolled[-1:]  # the newest dates the last payment

    def rollups(self, at_ms: int) -> list[tuple[PaymentsRolledUp, bytes]]:
        """Return the records, each with its wallet, that must follow the snapshot in one commit."""
        records: list[tuple[PaymentsRolledUp, bytes]] = []
        for wallet_id, wallet in self._wallets.items():
            fresh = rolled_up(wallet.fresh)
            # The newest row must be in the last record, which a snapshot always keeps.
            for asked in (not fresh[-1].asked, fresh[-1].asked) if fresh else ():
                rows = [astuple(row)[:-1] for row in fresh if row.asked == asked]
                for start in range(0, len(rows), MAX_ROWS):
                    record = PaymentsRolledUp(at_ms, tuple(rows[start : start + MAX_ROWS]), asked)
                    records.append((record, wallet_id))
        return records


def _row(booked: PaymentBooked) -> Paid:
    parties = booked.payee, booked.initiator, booked.grant, booked.is_by_all
    return Paid(booked.budget_ms, *parties, booked.sats, booked.fee_sats, asked=booked.asked)


def _rows(rollup: PaymentsRolledUp) -> Iterator[Paid]:
    asked = rollup.asked
    return (Paid(*row, asked=asked) for row in rollup.rows)
