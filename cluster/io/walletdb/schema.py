"""The tables and views that hold a wallet's chain data."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from pathlib import Path

from cluster.errors import StateError
from cluster.io.walletdb.sqlite_file import SqliteFile

VERSION = 3

_TABLES = """
CREATE TABLE script (script BLOB PRIMARY KEY, branch INTEGER, place INTEGER) STRICT, WITHOUT ROWID;
CREATE INDEX script_place ON script (branch, place);
CREATE TABLE block (height INTEGER PRIMARY KEY, hash BLOB) STRICT;

-- `block` is the hash of the block that was shown to hold the transaction. `removed_at` is the height of the chain
-- when a reorg removed it, and `reverted` whether we gave it up since.
CREATE TABLE tx (txid BLOB PRIMARY KEY, raw BLOB, height INTEGER, at_s INTEGER, minted INTEGER, fee INTEGER,
    block BLOB, removed_at INTEGER, reverted INTEGER NOT NULL DEFAULT 0) STRICT, WITHOUT ROWID;
CREATE INDEX tx_height ON tx (height);
CREATE INDEX tx_block ON tx (height, block) WHERE block IS NOT NULL;

-- `spent` says whether a confirmed transaction spends the coin, and `unlisted` whether a UTXO scan failed to list it.
CREATE TABLE coin (txid BLOB, vout INTEGER, branch INTEGER, place INTEGER, sats INTEGER,
    spent INTEGER NOT NULL DEFAULT 0, unlisted INTEGER NOT NULL DEFAULT 0, PRIMARY KEY (txid, vout))
    STRICT, WITHOUT ROWID;
CREATE INDEX coin_place ON coin (branch, place);
CREATE INDEX coin_unspent ON coin (txid, vout) WHERE NOT spent AND NOT unlisted;
CREATE INDEX change_unspent ON coin (place) WHERE branch = 1 AND NOT spent AND NOT unlisted;
CREATE TABLE spend (txid BLOB, vout INTEGER, by BLOB, PRIMARY KEY (txid, vout, by)) STRICT, WITHOUT ROWID;
CREATE INDEX spend_by ON spend (by);

-- `cluster.io.walletdb.scans` explains the next three tables.
CREATE TABLE scan
    (server TEXT, height INTEGER, reached INTEGER, partial_to INTEGER, restarts INTEGER, requested_from INTEGER) STRICT;
CREATE TABLE scan_branch (branch INTEGER PRIMARY KEY, covered INTEGER, partial_from INTEGER) STRICT;
CREATE TABLE scan_start
    (branch INTEGER, place INTEGER, height INTEGER, PRIMARY KEY (branch, place)) STRICT, WITHOUT ROWID;
INSERT INTO scan VALUES ('', -1, -1, -1, 0, NULL);
INSERT INTO scan_branch VALUES (0, 0, 0), (1, 0, 0);

-- The own change addresses that were ever paid, in the order in which they were last paid or spent from.
CREATE TABLE change_use (turn INTEGER PRIMARY KEY, place INTEGER UNIQUE) STRICT;
-- The coin whose label a change coin inherits: the deposit, or labelled change, behind each largest input.
CREATE TABLE coin_source
    (txid BLOB, vout INTEGER, source_txid BLOB, source_vout INTEGER, PRIMARY KEY (txid, vout)) STRICT, WITHOUT ROWID;
-- It has a row from the labelling of spent change until `coin_source` is filled again.
CREATE TABLE stale_sources (is_stale INTEGER PRIMARY KEY) STRICT;
CREATE TABLE label
    (kind TEXT, ref TEXT, label TEXT, spendable INTEGER, PRIMARY KEY (kind, ref)) STRICT, WITHOUT ROWID;
"""

MARK_SPENT = """
UPDATE coin SET spent = EXISTS (SELECT 1 FROM spend s CROSS JOIN tx t ON t.txid = s.by
    WHERE s.txid = coin.txid AND s.vout = coin.vout AND t.height IS NOT NULL)
"""

_COIN_REF = "".join(f"lower(hex(substr(c.txid, {at}, 1))) || " for at in range(32, 0, -1)) + "':' || c.vout"
"""SQL for the `TXID:INDEX` by which a label names the coin `c`."""

TRACE_SOURCES = f"""
DELETE FROM coin_source;
DELETE FROM stale_sources;
-- Link each change coin to its largest input, and follow each link once, from the sources on.
CREATE TABLE heir AS SELECT h.txid, h.vout, c.txid AS input_txid, c.vout AS input_vout,
    EXISTS (SELECT 1 FROM label WHERE kind = 'output' AND ref = {_COIN_REF} AND label <> '') AS is_labelled
    FROM (SELECT txid, vout, by, row_number() OVER (PARTITION BY by ORDER BY sats DESC, txid DESC, vout DESC) AS rank
        FROM spend CROSS JOIN coin USING (txid, vout)) c CROSS JOIN coin h ON h.txid = c.by
    WHERE rank = 1 AND +h.branch = 1;  -- the plus keeps SQLite from reading all change for each transaction
CREATE INDEX heir_coin ON heir (txid, vout);
CREATE INDEX heir_input ON heir (input_txid, input_vout);
WITH RECURSIVE found (txid, vout, source_txid, source_vout) AS (
    SELECT txid, vout, input_txid, input_vout FROM heir h
        WHERE is_labelled OR NOT EXISTS (SELECT 1 FROM heir WHERE txid = h.input_txid AND vout = h.input_vout)
    UNION ALL SELECT h.txid, h.vout, source_txid, source_vout FROM found f
        CROSS JOIN heir h ON input_txid = f.txid AND input_vout = f.vout WHERE NOT is_labelled)
INSERT INTO coin_source SELECT * FROM found;
DROP TABLE heir;
"""  # noqa: S608
"""Fills `coin_source` from the whole history."""


def _view(name: str, roots: str) -> str:
    """Return SQL for a view of the txids that the query `roots` selects, and their unconfirmed descendants."""
    return (
        f"CREATE TEMP VIEW {name} AS WITH RECURSIVE found (txid) AS ({roots} UNION SELECT t.txid FROM found f"  # noqa: S608
        " CROSS JOIN spend s ON s.txid = f.txid CROSS JOIN tx t ON t.txid = s.by WHERE t.height IS NULL)"
        " SELECT txid FROM found;"
    )


# Every view starts from the unconfirmed rows, however long the history is: CROSS JOIN fixes SQLite's join order.
_VIEWS = (
    # Deposits that were taken back.
    _view("undone", "SELECT txid FROM tx WHERE height IS NULL AND reverted"),
    # Those, and transactions replaced by a confirmed or newer one.
    _view(
        "dead",
        "SELECT txid FROM undone UNION SELECT t.txid FROM tx t CROSS JOIN spend s ON s.by = t.txid"
        " CROSS JOIN spend o ON o.txid = s.txid AND o.vout = s.vout AND o.by <> s.by"
        " CROSS JOIN tx w ON w.txid = o.by WHERE t.height IS NULL AND w.txid NOT IN undone"
        " AND (w.height IS NOT NULL OR w.at_s > t.at_s OR (w.at_s = t.at_s AND w.txid > t.txid))",
    ),
    # Those, and transactions with an input that was spent in a pruned block, whether by them or by another.
    _view(
        "uncounted",
        "SELECT txid FROM dead UNION SELECT t.txid FROM tx t CROSS JOIN spend s ON s.by = t.txid"
        " CROSS JOIN coin c ON c.txid = s.txid AND c.vout = s.vout WHERE t.height IS NULL AND c.unlisted",
    ),
    # Transactions that others could still double-spend, and our own whose input is gone.
    _view(
        "loose",
        "SELECT txid FROM tx t WHERE height IS NULL AND (fee IS NULL OR EXISTS"
        " (SELECT 1 FROM spend s WHERE s.by = t.txid AND NOT EXISTS (SELECT 1 FROM tx WHERE txid = s.txid)))",
    ),
)


def has_current_version(file: Path) -> bool:
    """Return True if `file` is a database that needs no upgrade. This creates and changes nothing."""
    try:
        with closing(sqlite3.connect(f"{file.absolute().as_uri()}?mode=rw", uri=True)) as db:
            return bool(db.execute("PRAGMA user_version").fetchone()[0] == VERSION)
    except sqlite3.Error:
        return False


def prepare(database: SqliteFile) -> None:
    """Create or upgrade the tables, and define the views. Raise StateError if a newer version wrote the file."""
    if database.scalar("PRAGMA user_version") != VERSION:
        _upgrade(database)
    database.lay_out("".join(_VIEWS))


def _upgrade(database: SqliteFile) -> None:
    with database.writing() as db:
        version = database.scalar("PRAGMA user_version")  # another process may have been first
        if version > VERSION:
            raise StateError(
                f"{database.file} was written by a newer version of Assent; use that version",
                code="newer-version",
            )
        if version == 0:
            for statement in _TABLES.split(";"):  # `executescript` would commit first
                db.execute(statement)
        elif version < VERSION:
            from assent_migrations.wallet_database import upgrade_tables

            upgrade_tables(database.file, db, version)
        db.execute(f"PRAGMA user_version = {VERSION}")
