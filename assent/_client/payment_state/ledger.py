"""A wallet's payments: the client's record log, which is the truth, and its index in the wallet database."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from typing import NamedTuple

from assent._client.datadir.records import reading_records, wallets_of_client
from assent._client.payment_state.database.contacts import Contacts
from assent._client.payment_state.database.doubts import doubt_open_payments
from assent._client.payment_state.database.index import PaymentIndex
from assent._client.payment_state.database.paid_payees import index_backlog
from assent._client.payment_state.database.tables import (
    INDEXED_KINDS,
    clear,
    index_other_payment,
    index_record,
)
from assent._client.payment_state.database.unrecorded import has_due_facts, lay_out_facts, records_of_facts
from assent._client.payment_state.loading import Extent, load_state
from assent._client.payment_state.refused_coins import RefusedCoins
from assent._client.payment_state.rules.machine import PaymentState
from assent.events import Event, Progress
from cluster.devices.client_wallets import ClientWallets
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.witness import Witness
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.labels import pass_on_labels
from cluster.io.walletdb.swaps import Swaps
from cluster.process.party import Party
from cluster.protocol.records.client.tokens import TOKEN_KINDS
from cluster.protocol.records.log import Body, Head
from cluster.protocol.records.table import note

__all__ = ["Ledger", "UsedIndexes"]

_REPORT_EVERY = 50_000
_MAX_CACHED_STATES = 4

_UNCONFIRMED_ATTEMPTS = "SELECT txid FROM tx CROSS JOIN payment_attempt USING (txid) WHERE height IS NULL"

TURN_S = 1.0
"""How long one user may have the lock, in all, before it lets the others in."""

_ASIDE_S = 0.1
"""A waiting command retries twice in this time."""


class PaymentsIndexed(Event, frozen=True):
    """The payments are being read from a long record log into the wallet database."""

    done: int
    total: int

    def describe(self) -> str:
        """Return how many records have been read."""
        return f"  reading the client's records: {self.done:,} of {self.total:,}"


class UsedIndexes(NamedTuple):
    """The first receive index that was not handed out, and the first indexes that no signed transaction uses."""

    next_address: int = 0
    next_receive: int = 0
    next_change: int = 0


class Ledger:
    """Reads and appends the payment records of one wallet.

    `party` is the client's data directory, or None on a node, which only watches the wallet and has no payments.
    `tip` is the height that the chain backend last reported, or None while it cannot be reached.
    `last_reported` holds the payments of the state that `record_events` saw last.
    `has_asked` and `has_read_chain` are True once this process has looked for missed spends at a coordinator, and
    in all blocks.
    """

    def __init__(self, book: WalletDb, wallet_id: bytes, party: Party | None, progress: Progress) -> None:
        self.book, self.wallet_id, self.party = book, wallet_id, party
        self.index, self.swaps = PaymentIndex(book), Swaps(book)
        lay_out_facts(book)
        self.labels = Contacts(book, None if party is None else self)
        self.refused = RefusedCoins(book)
        self.tip: int | None = None
        self.extent = Extent.ALL
        self.has_asked = False
        self.has_read_chain = False
        self.last_reported: object = None
        self._progress, self._depth, self._turns = progress, 0, LockTurns()
        self._states: dict[frozenset[bytes], PaymentState] = {}
        self._loaded_at: object = None
        self._wallets: tuple[int, ClientWallets] | None = None

    def now_ms(self) -> int:
        """Return the current Unix time in milliseconds."""
        return int(time.time() * 1000)

    def state(self, *also: bytes) -> PaymentState:
        """Return the indexed state of the unfinished payments, and of those with the ids `also`. This takes no lock."""
        version, now_ms = self.book.version(), self.now_ms()
        if version is None or self._loaded_at != (version, self.tip, self.extent):
            self._states, self._loaded_at = {}, (version, self.tip, self.extent)
        closed = frozenset(also).difference(
            self.index.unclosed() if also and self.extent is Extent.ALL else ()
        )
        if closed not in self._states:
            if len(self._states) >= _MAX_CACHED_STATES:
                self._states.clear()
            self._states[closed] = self._load(now_ms, closed, self.extent)
        elif self._states[closed].now_ms != now_ms:
            self._states[closed] = replace(self._states[closed], now_ms=now_ms)
        return self._states[closed]

    def state_of(self, *ids: bytes) -> PaymentState:
        """Return a state that has only these payments and what decides their status. It cannot tell what to draft."""
        return self._load(self.now_ms(), ids, Extent.NONE)

    @contextmanager
    def limited_to(self, extent: Extent) -> Iterator[None]:
        """Make `state` load only the payments of `extent` during a `with` block."""
        before, self.extent = self.extent, extent
        try:
            yield
        finally:
            self.extent = before

    def _load(self, now_ms: int, also: Iterable[bytes], extent: Extent) -> PaymentState:
        return load_state(self.book, self.index, self.swaps, self.tip, now_ms, also, extent)

    @property
    def revision(self) -> int:
        """A number that changes whenever a payment, an attempt, a stop or a signature is indexed."""
        return next((revision for (revision,) in self.book.rows("SELECT revision FROM payment_log")), 0)

    @property
    def stops_and_attempts(self) -> tuple[int | None, ...]:
        """A value that changes whenever a stop or an attempt is indexed."""
        return self.book.rows("SELECT (SELECT stops FROM stop_count), max(number) FROM payment_attempt")[0]

    @property
    def used(self) -> UsedIndexes:
        """The address indexes that the indexed records show as used."""
        rows = self.book.rows("SELECT next_address, next_receive, next_change FROM payment_log")
        return UsedIndexes(*rows[0]) if rows else UsedIndexes()

    @property
    def synced_s(self) -> int | None:
        """The time of the tip at the last completed sync (0 if it is unknown), or None if there was no such sync."""
        return next((tip_s for (tip_s,) in self.book.rows("SELECT tip_s FROM synced")), None)

    @property
    def is_scan_due(self) -> bool:
        """True from a takeover until the next sync. A standby's coins can be months old."""
        return bool(self.book.rows("SELECT 1 FROM scan_due"))

    def has_indexed(self, stamp: bytes) -> bool:
        """Return True if the index has exactly the records of this `log_stamp`. This takes no lock."""
        return [Head(*row) for row in self.book.rows("SELECT height, hash FROM payment_log")] == [
            Witness.head_in(stamp)
        ]

    def store_synced(self, tip_s: int) -> None:
        """Store that a sync has reached a tip with this time."""
        if tip_s != self.synced_s or self.is_scan_due:
            with self.book.writing() as db:
                db.execute("REPLACE INTO synced VALUES (1, ?)", (tip_s,))
                db.execute("DELETE FROM scan_due")

    @contextmanager
    def locked(self, *, keep: bool = False) -> Iterator[None]:
        """Hold the client's lock for a `with` block, or `keep` it, with the index up to date. Blocks may be nested."""
        if self.party is None:
            yield
            return
        if self.party.left is not None:
            self._turns.give_way(self.party.datadir)
        self.party.enter()
        self._depth += 1
        try:
            with self._turns.holding() if self._depth == 1 else nullcontext():
                self._catch_up(self.party)
                if self._depth == 1:
                    self.discount_clock_jump()
                yield
        finally:
            self._depth -= 1
            if not (self._depth or keep):
                self.party.leave()

    def discount_clock_jump(self) -> bool:
        """Move the deadlines and return True if the clock has jumped since the last call. Hold the client's lock."""
        if self.party is None or not exists(self.party.datadir.control_socket):
            return False
        from assent._client.payment_state.clock import discount_jump  # only with the wallet service

        return discount_jump(self.book, self.index, self.party.datadir)

    def append(self, bodies: Sequence[Body]) -> None:
        """Store records in the log, all or none, and index them. Unrecorded facts share the commit."""
        assert self.party is not None  # only a client has payments
        with self.locked():
            facts = records_of_facts(self.book, self.now_ms())
            self.party.append([note(body, self.wallet_id) for body in (*facts, *bodies)])
            self._catch_up(self.party)

    def record_facts(self, *, all_of_them: bool = False) -> None:
        """Record the facts that are due, or all. Call this outside `reading` and `writing`."""
        while self.party is not None and has_due_facts(self.book, or_any=all_of_them):
            self.append([])

    def client_wallets(self) -> ClientWallets:
        """Return the client's wallets, whose address indexes may be old. Payment records cause no new replay."""
        if (party := self.party) is None:
            return ClientWallets()
        with self.locked():
            height, book = self._wallets or (0, None)
            if book is None or any(record.kind not in INDEXED_KINDS for record in party.store.read(height)):
                book = wallets_of_client(party)
            self._wallets = party.store.height, book
        return book

    def catch_up(self) -> None:
        """Index the new records while the ledger of another wallet holds the client's lock."""
        assert self.party is not None  # only a client has payments
        self._catch_up(self.party)

    def _catch_up(self, party: Party) -> None:
        """Index the new records. Start again if the tables were made from another log, as after a recovery."""
        store = party.store
        indexed = next((Head(*row) for row in self.book.rows("SELECT height, hash FROM payment_log")), None)
        if indexed == store.head:
            return
        is_ours = indexed is not None and indexed.height <= store.height
        first = indexed.height if indexed and is_ours and store.hash_at(indexed.height) == indexed.hash else 0
        store.verify(first, store.height)
        with reading_records(party), self.book.writing() as db:
            if not first:
                # If this log does not have their payments, nothing else would ever free their coins.
                for (txid,) in self.book.rows(_UNCONFIRMED_ATTEMPTS):
                    self.book.drop(txid)
                clear(db)
            for height, record in enumerate(store.read(first), first):
                is_relevant = record.wallet_id == self.wallet_id or record.kind in TOKEN_KINDS
                if is_relevant and record.kind in INDEXED_KINDS:
                    index_record(db, height, record, is_restored=not first)
                elif record.kind == "payment":
                    index_other_payment(db, record)
                elif record.kind == "client-behind":
                    doubt_open_payments(db)
                if (height - first + 1) % _REPORT_EVERY == 0:
                    self._progress(PaymentsIndexed(height + 1, store.height))
            pass_on_labels(db)
            if first:  # a rebuild is long enough already
                index_backlog(db, self.book)
            db.execute("UPDATE payment_log SET height = ?, hash = ?", (store.height, store.head.hash))


# Makes a busy user of the client's lock leave it free now and then. Those who wait for it only poll.


class LockTurns:
    """Keeps the time for which one thread has held the client's lock."""

    def __init__(self) -> None:
        self._held_s = self._left_at = 0.0
        self._contention = 0

    def give_way(self, datadir: DataDir) -> None:
        """Pause if the turn is over and somebody has waited for the lock. Do not hold the lock."""
        if self._held_s < TURN_S:
            return
        self._held_s, before, self._contention = 0.0, self._contention, datadir.contention_stamp()
        if before != self._contention:
            time.sleep(max(0.0, self._left_at + _ASIDE_S - time.monotonic()))

    @contextmanager
    def holding(self) -> Iterator[None]:
        """Count a `with` block towards the turn."""
        start = time.monotonic()
        try:
            yield
        finally:
            self._left_at = time.monotonic()
            self._held_s += self._left_at - start
