"""The payments that make an address known: a person approved them, they were signed, and nothing replaced them.

A thief can cause a payment that asks nobody, and can request one that is then stopped, so neither counts.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable, Iterator, Sequence
from itertools import batched, chain, groupby, islice

from msgspec.structs import replace

from cluster.protocol.inputs.likeness import address_looks, name_looks
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.spending.payee_facts import ClaimedName
from cluster.protocol.payees.knowledge import EarlierPayment
from cluster.protocol.payees.recognising import paid_in
from cluster.protocol.payees.shown import payee_or_script
from cluster.protocol.records.journal import Coin
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.past import Known, RecordLog, known_mark, paid_coin_mark, payee_marks
from cluster.protocol.records.signer.payees_paid import ROWS_PER_RECORD, PaidRow, PayeesPaid
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.precedents import coins_in
from cluster.protocol.requests.subject import Subject

_Bearers = list[tuple[bytes, str]]

_MAX_REPLACED = 8
"""How many replaced payments are passed in search of the address that last had a name."""


class PaidPayees:
    """Stores and finds `PayeesPaid` records. Those before the last snapshot are read from the log."""

    def __init__(self, log: RecordLog) -> None:
        self._log = log
        self._unmarked: list[PayeesPaid] = []
        self._recent: dict[bytes, list[PayeesPaid]] = {}

    def apply(self, entry: Body) -> None:
        """Note a new or replayed record."""
        if isinstance(entry, PayeesPaid):
            self._unmarked.append(entry)
        elif isinstance(entry, SnapshotRecord):
            self._unmarked.clear()
            self._recent.clear()

    def history(self, subject: Subject, removed: Container[bytes]) -> PaidHistory:
        """Return the payments before a request. One with which it shares a coin is not mined, if this one can be."""
        rivals = self.spending(coins_in(subject.spend))
        return PaidHistory(self, [self.records_of(rival.spend_id) for rival in rivals], removed)

    def note_signed(self, subject: Subject, turn: Turn, *, approved_as: Sequence[ClaimedName] | None) -> None:
        """Count a signed spend if a person has approved it, and no longer those that it replaces.

        `approved_as` has the names that the approvers saw, or is None if there were no approvers. A fee bump that
        asked nobody takes over the payees of the approved payment.
        """
        is_approved = approved_as is not None
        coins = coins_in(subject.spend)
        rivals = [self.records_of(rival.spend_id) for rival in self.spending(coins)]
        if not rivals and not is_approved:
            return
        rows = _rows_of(subject, approved_as or ())
        earlier = {(row.payee, row.name): row for row in _rows_in(chain(*rivals))}
        if not is_approved:
            payees = {row.payee for row in rows.values()}
            rows = {key: row for key, row in earlier.items() if row.payee in payees}
        if [records[0].spend_id for records in rivals] == [
            subject.spend_id
        ] and rows.keys() <= earlier.keys():
            return
        for records in rivals:
            self._undo(records, subject.wallet.wallet_id, turn)
        kept = tuple(rows.values()) if is_approved else _without_names(rows.values())
        entry = PayeesPaid(turn.now.wall_ms, subject.spend_id, coins, kept, False)
        self._store(entry, subject.wallet.wallet_id, turn)

    def note_stopped(self, coins: Iterable[Coin], wallet_id: bytes, turn: Turn) -> None:
        """No longer count the payments that use these coins."""
        for rival in self.spending(coins):
            self._undo(self.records_of(rival.spend_id), wallet_id, turn)

    def find(self, mark: bytes, decoded: dict[bytes, PayeesPaid] | None = None) -> Iterator[PayeesPaid]:
        """Yield the records under an index key, newest first. `decoded` spares decoding one twice."""
        for entry in self._unmarked:
            for key in payee_marks(entry):
                self._recent.setdefault(key, []).append(entry)
        self._unmarked.clear()
        yield from reversed(self._recent.get(mark, ()))
        cache = {} if decoded is None else decoded
        for record in self._log.find(mark):
            yield cache.get(record.body) or cache.setdefault(record.body, _decoded(record))

    def records_of(self, spend_id: bytes) -> list[PayeesPaid]:
        """Return the records that a spend was last counted with, in their order."""
        records = []
        for entry in self.find(known_mark(Known.SPEND, spend_id)):
            records.append(entry)
            if entry.outpoints:
                break
        return records[::-1]

    def spending(self, coins: Iterable[Coin]) -> list[PayeesPaid]:
        """Return the first record of each payment that counts and uses one of these coins."""
        heads = (entry for coin in coins for entry in _standing(self.find(paid_coin_mark(*coin))))
        return list({entry.spend_id: entry for entry in heads}.values())

    def _undo(self, records: Sequence[PayeesPaid], wallet_id: bytes, turn: Turn) -> None:
        rows = _without_names(_rows_in(records))
        self._store(replace(records[0], at_ms=turn.now.wall_ms, rows=rows, is_undone=True), wallet_id, turn)

    def _store(self, whole: PayeesPaid, wallet_id: bytes, turn: Turn) -> None:
        history, step = PaidHistory(self, (), ()), -1 if whole.is_undone else 1
        rows = [replace(row, times=max(0, history.times(row.payee) + step)) for row in whole.rows]
        for number, part in enumerate(batched(rows, ROWS_PER_RECORD, strict=False)):
            turn.store(replace(whole, outpoints=() if number else whole.outpoints, rows=part), wallet_id)


class PaidHistory:
    """A node's `History` for one request. `rivals` has the records of each payment that is left out."""

    def __init__(
        self, paid: PaidPayees, rivals: Sequence[Sequence[PayeesPaid]], removed: Container[bytes]
    ) -> None:
        self._paid = paid
        self._removed = removed
        self._decoded: dict[bytes, PayeesPaid] = {}
        self._left_out = {records[0].spend_id for records in rivals}
        self._uncounted = Counter(payee for it in rivals for payee in {row.payee for row in _rows_in(it)})
        self._named: dict[str, tuple[_Bearers, _Bearers]] = {}
        self._counted: set[bytes] = set()
        self._unknown_looks: set[str] = set()

    def times(self, payee: bytes) -> int:
        """Return how often a payee has been paid, with the rivals."""
        rows = _rows_in(self._find(Known.PAYEE, payee))
        return next((row.times for row in rows if row.payee == payee), 0)

    def payments_to(self, payee: bytes) -> Iterator[EarlierPayment]:
        """Yield the payments to a payee, newest first."""
        times, skipped = None, set(self._left_out)
        for entry in self._find(Known.PAYEE, payee):
            row = next(row for row in entry.rows if row.payee == payee)
            times = max(1, row.times - self._uncounted[payee]) if times is None else times
            if not entry.is_undone and entry.spend_id not in skipped:
                self._counted.add(entry.spend_id)
                yield EarlierPayment(entry.at_ms // 1000, row.sats, times)
            skipped.add(entry.spend_id)

    def named(self, looks: str) -> _Bearers:
        """Return the payees that had a name with these looks in the last payment that had one, and still counts."""
        return self.bearers(looks)[0]

    def alike(self, looks: Sequence[str]) -> Iterator[tuple[bytes, str]]:
        """Yield each payee whose address has one of these looks, if its payment still counts."""
        for part in looks:
            yield from _with_looks(_standing(self.looking_like(part), self._left_out), part)

    def bearers(self, looks: str) -> tuple[_Bearers, _Bearers]:
        """Return `named`, and the same for the very last payment with that name if that no longer counts."""
        if looks not in self._named:
            standing, replaced = _Bearers(), _Bearers()
            payments = groupby(self._find(Known.NAME, looks.encode()), key=lambda entry: entry.spend_id)
            for spend_id, records in islice(payments, _MAX_REPLACED):
                rows = (row for row in _rows_in(records) if name_looks(row.name) == looks)
                bearers = [(row.payee, row.name) for row in rows if row.payee not in self._removed]
                if bearers and self._still_pays(spend_id, {payee for payee, _ in bearers}):
                    standing = bearers
                    break
                replaced = replaced or bearers
            self._named[looks] = standing, replaced
        return self._named[looks]

    def _still_pays(self, spend_id: bytes, payees: set[bytes]) -> bool:
        """Return True if a payment still counts, or a fee bump that took over one of these payees does."""
        if spend_id in self._counted:
            return True
        heads = self._paid.spending(self._paid.records_of(spend_id)[0].outpoints)
        counted = [head.spend_id for head in heads if head.spend_id not in self._left_out]
        taken_over = (row for key in counted for row in _rows_in(self._paid.records_of(key)) if not row.name)
        return spend_id in counted or any(row.payee in payees for row in taken_over)

    def looking_like(self, part: str) -> Iterator[PayeesPaid]:
        """Yield the records in which an address has one of the `address_looks`, newest first."""
        if part not in self._unknown_looks:
            entries = self._find(Known.LOOKS, part.encode())
            if (newest := next(entries, None)) is None:
                self._unknown_looks.add(part)
            else:
                yield from chain([newest], entries)

    def _find(self, kind: Known, key: bytes) -> Iterator[PayeesPaid]:
        return self._paid.find(known_mark(kind, key), self._decoded)


class ReplacedPayments:
    """The `Lookup` of the payments that a `PaidHistory` no longer counts. Ask it only after the history."""

    def __init__(self, history: PaidHistory) -> None:
        self._history = history

    def named(self, looks: str) -> _Bearers:
        """Return the payees that had a name with these looks in the last payment, if that was replaced."""
        return self._history.bearers(looks)[1]

    def alike(self, looks: Sequence[str]) -> Iterator[tuple[bytes, str]]:
        """Yield each payee of any approved payment whose address has one of these looks."""
        for part in looks:
            yield from _with_looks(self._history.looking_like(part), part)


def _with_looks(entries: Iterable[PayeesPaid], part: str) -> Iterator[tuple[bytes, str]]:
    return ((row.payee, row.name) for row in _rows_in(entries) if part in address_looks(row.to))


def _decoded(record: Record) -> PayeesPaid:
    entry = read(record)
    assert isinstance(entry, PayeesPaid)  # only these records have such marks
    return entry


def _standing(newest_first: Iterable[PayeesPaid], left_out: Iterable[bytes] = ()) -> Iterator[PayeesPaid]:
    undone = set(left_out)
    for entry in newest_first:
        if entry.is_undone:
            undone.add(entry.spend_id)
        elif entry.spend_id not in undone:
            yield entry


def _rows_in(records: Iterable[PayeesPaid]) -> Iterator[PaidRow]:
    return (row for entry in records for row in entry.rows)


def _without_names(rows: Iterable[PaidRow]) -> tuple[PaidRow, ...]:
    """Only an approval writes a name, so that no thief can change which address had it last."""
    return tuple({row.payee: replace(row, name="") for row in rows}.values())


def _rows_of(subject: Subject, names: Iterable[ClaimedName]) -> dict[tuple[bytes, str], PaidRow]:
    outputs, totals = paid_in(subject.spend, names), Counter[bytes]()
    for paid in outputs:
        totals[paid.payee] += paid.sats
    network = subject.spend.network
    return {
        (it.payee, it.claim): PaidRow(
            it.payee, payee_or_script(it.payee, network), totals[it.payee], it.claim, 0
        )
        for it in outputs
    }
