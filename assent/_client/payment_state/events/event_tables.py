"""The tables of the event log, and the triggers that note what may have to be reported, whichever process writes."""

from __future__ import annotations

from typing import NamedTuple

from assent._client.payment_state.database.tables import TABLES
from cluster.io.walletdb.database import WalletDb

__all__ = ["Epoch", "lay_out_events", "read_epoch"]

_IS_FOLLOWING = "(SELECT height FROM event_epoch) IS NOT NULL"

_TABLES = f"""
BEGIN IMMEDIATE;
CREATE TABLE IF NOT EXISTS event_epoch (only INTEGER PRIMARY KEY CHECK (only = 1), id TEXT, wallet_name TEXT,
    started_ms INTEGER, height INTEGER) STRICT;
CREATE TABLE IF NOT EXISTS wallet_event
    (position INTEGER PRIMARY KEY, number INTEGER UNIQUE, time_ms INTEGER, body BLOB) STRICT;

-- What was last reported.
CREATE TABLE IF NOT EXISTS reported_payment
    (id BLOB PRIMARY KEY, facts BLOB, answers BLOB, is_final INTEGER) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS reported_deposit (txid BLOB, vout INTEGER, place INTEGER, sats INTEGER, minted INTEGER,
    height INTEGER, is_final INTEGER, PRIMARY KEY (txid, vout)) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS deposit_not_final ON reported_deposit (height) WHERE NOT is_final;

-- Payments that are not loaded by default and may have news: closed or queued ones, and members of batches.
CREATE TABLE IF NOT EXISTS unreported_payment (id BLOB PRIMARY KEY) STRICT, WITHOUT ROWID;
CREATE TRIGGER IF NOT EXISTS note_closed_payment AFTER UPDATE OF is_closed ON payment_record
    WHEN NEW.is_closed AND NOT OLD.is_closed AND (SELECT started_ms FROM event_epoch) IS NOT NULL
    AND NOT EXISTS (SELECT 1 FROM reported_payment WHERE id = NEW.id AND is_final)
    BEGIN INSERT INTO unreported_payment SELECT NEW.id
        WHERE NOT EXISTS (SELECT 1 FROM unreported_payment WHERE id = NEW.id); END;

-- Transactions that entered or left a block, or in which a rescan found another deposit.
CREATE TABLE IF NOT EXISTS unreported_tx (txid BLOB PRIMARY KEY) STRICT, WITHOUT ROWID;
CREATE TRIGGER IF NOT EXISTS note_new_deposit AFTER INSERT ON coin WHEN NEW.branch = 0 AND {_IS_FOLLOWING}
    BEGIN INSERT INTO unreported_tx SELECT NEW.txid
        WHERE NOT EXISTS (SELECT 1 FROM unreported_tx WHERE txid = NEW.txid); END;
CREATE TRIGGER IF NOT EXISTS note_moved_tx AFTER UPDATE OF height ON tx
    WHEN NEW.height IS NOT OLD.height AND {_IS_FOLLOWING}
    BEGIN INSERT INTO unreported_tx SELECT NEW.txid
        WHERE NOT EXISTS (SELECT 1 FROM unreported_tx WHERE txid = NEW.txid); END;

-- `tables.clear` inserts this row when the record log is indexed from its start.
CREATE TRIGGER IF NOT EXISTS start_epoch AFTER INSERT ON payment_log BEGIN
    UPDATE event_epoch SET id = lower(hex(randomblob(8))), started_ms = NULL, height = NULL
        WHERE started_ms IS NOT NULL;
    DELETE FROM wallet_event;
    DELETE FROM reported_payment;
    DELETE FROM reported_deposit;
    DELETE FROM unreported_payment;
    DELETE FROM unreported_tx;
END;
COMMIT;
"""  # noqa: S608


class Epoch(NamedTuple):
    """One life of the event log.

    Attributes:
        id: random, and so also unique among wallets.
        started_ms: when it was first written to, or None.
        height: the highest tip from which it has reported, or None until it has seen a finished sync.
    """

    id: str
    wallet_name: str
    started_ms: int | None
    height: int | None


def lay_out_events(book: WalletDb) -> None:
    """Create the tables if they are missing. That must happen outside `reading` and `writing`."""
    if not book.rows("SELECT 1 FROM sqlite_schema WHERE name = 'event_epoch'"):
        book.lay_out(TABLES + _TABLES)
    if not book.rows("SELECT 1 FROM event_epoch"):
        book.rows("INSERT OR IGNORE INTO event_epoch VALUES (1, lower(hex(randomblob(8))), '', NULL, NULL)")


def read_epoch(book: WalletDb) -> Epoch:
    """Return the current epoch."""
    return Epoch(*book.rows("SELECT id, wallet_name, started_ms, height FROM event_epoch")[0])
