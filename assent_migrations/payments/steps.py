"""Stores the payments of an earlier release as records.

The record log and the wallet database are two files, so a run can end between any two writes. The next run then starts
over: ids follow from txids, a payment's records are stored together, and the old tables stay until the last write.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import ClassVar

from assent._client.payment_state.importing import import_spends
from assent._client.payment_state.ledger import Ledger
from assent.events import Event, Level, Progress
from assent_migrations.payments.converting import (
    Converter,
    evidence_of,
    is_damaged,
    payment_id_of,
)
from assent_migrations.payments.rows import OLD_TABLES, Row, group_rows, read_rows, with_psbt
from assent_migrations.payments.sources import OldTx, Sources
from cluster.protocol.records.log import Body
from cluster.protocol.records.table import note, read
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["migrate_tables", "restore_requests"]

_BATCH_BYTES = 1_000_000
_REPORT_EVERY = 1_000

# A payment that the log had before this database was indexed may have been broadcast since, as when the old database
# is a copy that was put back.
_STORE_EVIDENCE = """
UPDATE payment_attempt SET was_offered = ?1, was_broadcast = ?2, has_evidence = ?3, checked = iif(?2, 'upgrade', '')
WHERE txid = ?4 AND NOT (SELECT is_restored FROM payment_record WHERE id = payment)
"""


class PaymentsMigrated(Event, frozen=True):
    """Many payments of an earlier release are being converted."""

    done: int
    total: int

    def describe(self) -> str:
        """Return how many payments are converted."""
        return f"  upgrading the wallet's payments: {self.done:,} of {self.total:,}"


class PaymentsUnreadable(Event, frozen=True):
    """Some payments of an earlier release could be read only in part. `copy` is the database before the upgrade."""

    level: ClassVar[Level] = Level.WARNING
    short_ids: tuple[str, ...]
    copy: str

    def describe(self) -> str:
        """Return which payments to look at."""
        more = f" and {len(self.short_ids) - 5:,} more" if len(self.short_ids) > 5 else ""
        return (
            f"the upgrade could read only part of payment {', '.join(self.short_ids[:5])}{more}, and sends none that "
            f"was not sent before; see `assent payments ID`. The old database is kept as {self.copy}"
        )


class _Writer:
    """Appends the records of whole payments to the log, in batches."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger, self._size = ledger, 0
        self._batch: list[Body] = []

    def add(self, payment_id: bytes, records: list[Body]) -> None:
        """Queue a payment's records, unless an interrupted run has stored them."""
        if self._ledger.book.rows("SELECT 1 FROM payment_record WHERE id = ?", payment_id):
            return
        for record in map(note, records):
            read(record)  # the log never drops a record, so one that cannot be decoded must not get in
            self._size += len(record.body)
        self._batch += records
        if self._size >= _BATCH_BYTES:
            self.flush()

    def flush(self) -> None:
        """Store the queued records."""
        if self._batch:
            self._ledger.append(self._batch)
        self._batch, self._size = [], 0


def migrate_tables(ledger: Ledger, wallet: Wallet, progress: Progress) -> None:
    """Store the old tables' payments as records, and drop the tables. Hold the client's lock.

    A node has no payments, and takes no lock.
    """
    book, evidence = ledger.book, []
    rows = [] if ledger.party is None else read_rows(book)
    if ledger.party is not None:
        evidence = _migrate(ledger, Sources(ledger, wallet), rows, progress)
    with book.writing() as db:
        db.executemany(_STORE_EVIDENCE, evidence)
        if book.height >= 0:
            db.execute("INSERT OR IGNORE INTO synced VALUES (1, 0)")
        if rows:  # an empty table may be that of a database which replaced a lost one
            db.execute("REPLACE INTO migrated VALUES (1)")
        for table in OLD_TABLES:
            db.execute(f"DROP TABLE IF EXISTS {table}")


def _migrate(
    ledger: Ledger, sources: Sources, rows: list[Row], progress: Progress
) -> list[tuple[object, ...]]:
    """Store the records, and return the values of `_STORE_EVIDENCE` for each transaction."""
    groups = group_rows(_all_rows(sources, rows))
    if rows:
        _import_older_spends(ledger, groups)
    converter, writer = Converter(sources, ledger.now_ms(), ledger.book.height), _Writer(ledger)
    evidence: list[tuple[object, ...]] = []
    damaged = []
    for done, group in enumerate(groups, 1):
        payment_id = payment_id_of(group[0].txid)
        own = (row for row in group if ledger.index.owner(row.txid) in (None, payment_id))
        if txs := [sources.transaction(with_psbt(ledger.book, row)) for row in own]:
            writer.add(payment_id, converter.convert(payment_id, txs))
            evidence += ((*evidence_of(tx), tx.row.txid) for tx in txs)
            damaged += [payment_id.hex()[:12]] if any(map(is_damaged, txs)) else []
        if done % _REPORT_EVERY == 0:
            progress(PaymentsMigrated(done, len(groups)))
    writer.flush()
    if damaged:
        progress(PaymentsUnreadable(tuple(damaged), f"{ledger.book.file}.schema-1"))
    return evidence


def _all_rows(sources: Sources, rows: list[Row]) -> Iterator[Row]:
    """Yield the table's rows, and rows for the refunds, the rescues, and whatever else was bumped or cancelled."""
    txids = {row.txid for row in rows}
    others = [row for row in (*sources.refund_rows(), *sources.rescue_rows()) if row.txid not in txids]
    txids.update(row.txid for row in others)
    for row in rows:
        if row.replaces not in txids and (original := sources.stored_row(row.replaces, row.leaf)):
            yield original
        yield row
    yield from others


def _import_older_spends(ledger: Ledger, groups: list[list[Row]]) -> None:
    """Import the confirmed spends that have no row first, so that a repeat finds an open payment before them."""
    with ledger.book.writing() as db:
        db.executemany(
            "DELETE FROM new_spend WHERE txid = ?", ((row.txid,) for rows in groups for row in rows)
        )
    import_spends(ledger)


def restore_requests(ledger: Ledger, wallet: Wallet) -> None:
    """Record as failed payments what an earlier release requested and can still be mined. Hold the client's lock.

    A retry then conflicts with them. The mined ones are left to `import_spends`, and the swaps to `restore_swaps`.
    """
    sources, writer = Sources(ledger, wallet), _Writer(ledger)
    converter = Converter(sources, ledger.now_ms(), ledger.book.height)
    minable: set[bytes] = set()
    for row in sources.lost_rows():
        tx, payment_id = sources.transaction(row), payment_id_of(row.txid)
        if row.txid in minable or tx.height is not None or not _can_be_mined(ledger, tx, minable):
            continue
        minable.add(row.txid)
        if ledger.index.owner(row.txid) in (None, payment_id):
            # Without its PSBT the request is not closed. It may be one of `assent sign`, for which somebody waits.
            writer.add(payment_id, converter.convert(payment_id, [tx], keeps_psbt=False))
    writer.flush()


def _can_be_mined(ledger: Ledger, tx: OldTx, minable: set[bytes]) -> bool:
    """Return True if `tx` spends coins of the wallet, or the change of the `minable`, and no block spends one."""
    query = "SELECT spent OR unlisted FROM coin WHERE txid = ? AND vout = ?"
    gone = [is_gone for coin in tx.inputs for (is_gone,) in ledger.book.rows(query, coin.txid, coin.vout)]
    return not any(gone) and (bool(gone) or any(coin.txid in minable for coin in tx.inputs))
