"""Upgrades a wallet's database from the versions 1 and 2 of its tables."""

from __future__ import annotations

import sqlite3
from pathlib import Path

from cluster.io.presence import exists
from cluster.io.storage.files import write_private
from cluster.io.walletdb.schema import MARK_SPENT, TRACE_SOURCES
from taproot import OWN_INDEXES

_VERSION_2 = f"""
ALTER TABLE tx ADD COLUMN block BLOB;
ALTER TABLE tx ADD COLUMN removed_at INTEGER;
ALTER TABLE tx ADD COLUMN reverted INTEGER NOT NULL DEFAULT 0;
ALTER TABLE coin ADD COLUMN spent INTEGER NOT NULL DEFAULT 0;
ALTER TABLE coin ADD COLUMN unlisted INTEGER NOT NULL DEFAULT 0;
{MARK_SPENT};
CREATE INDEX tx_block ON tx (height, block) WHERE block IS NOT NULL;
CREATE INDEX coin_unspent ON coin (txid, vout) WHERE NOT spent AND NOT unlisted;
CREATE INDEX script_place ON script (branch, place);

CREATE TABLE scan
    (server TEXT, height INTEGER, reached INTEGER, partial_to INTEGER, restarts INTEGER, requested_from INTEGER) STRICT;
CREATE TABLE scan_branch (branch INTEGER PRIMARY KEY, covered INTEGER, partial_from INTEGER) STRICT;
CREATE TABLE scan_start
    (branch INTEGER, place INTEGER, height INTEGER, PRIMARY KEY (branch, place)) STRICT, WITHOUT ROWID;
INSERT INTO scan SELECT '', coalesce(max(height), -1), coalesce(max(height), -1), -1, 0, NULL FROM block;
INSERT INTO scan_branch SELECT column1, (SELECT count(*) FROM script WHERE branch = column1), 0 FROM (VALUES (0), (1));
INSERT INTO scan_start SELECT branch, 0, 0 FROM scan_branch WHERE covered;
UPDATE tx SET removed_at = (SELECT reached FROM scan) WHERE height IS NULL AND fee IS NULL;
"""  # noqa: S608

_VERSION_3 = f"""
CREATE TABLE change_use (turn INTEGER PRIMARY KEY, place INTEGER UNIQUE) STRICT;
INSERT INTO change_use (place) SELECT c.place FROM coin c LEFT JOIN spend s USING (txid, vout)
    JOIN tx t ON t.txid = coalesce(s.by, c.txid) WHERE c.branch = 1 AND c.place < {OWN_INDEXES}
    GROUP BY c.place ORDER BY max(t.height IS NULL), max(t.height), c.place;
CREATE INDEX change_unspent ON coin (place) WHERE branch = 1 AND NOT spent AND NOT unlisted;

CREATE TABLE coin_source
    (txid BLOB, vout INTEGER, source_txid BLOB, source_vout INTEGER, PRIMARY KEY (txid, vout)) STRICT, WITHOUT ROWID;
CREATE TABLE stale_sources (is_stale INTEGER PRIMARY KEY) STRICT;
CREATE TABLE IF NOT EXISTS label
    (kind TEXT, ref TEXT, label TEXT, spendable INTEGER, PRIMARY KEY (kind, ref)) STRICT, WITHOUT ROWID;
{TRACE_SOURCES}
"""  # noqa: S608

_STEPS = (_VERSION_2, _VERSION_3)


def upgrade_tables(file: Path, db: sqlite3.Connection, version: int) -> None:
    """Bring the tables to today's version, inside an open transaction. A copy of version 1 is kept."""
    copy = file.with_name(f"{file.name}.schema-1")
    if version == 1 and not exists(copy):
        write_private(copy, db.serialize(), replace=False)
    for statement in "".join(_STEPS[version - 1 :]).split(";"):  # `executescript` would commit first
        db.execute(statement)
