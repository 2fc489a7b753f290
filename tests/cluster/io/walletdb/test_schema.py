# tier: quick
"""A wallet database of version 1 is upgraded whole or not at all, and a copy of it is kept."""

import sqlite3
import stat
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import pairwise
from threading import Barrier

import pytest
from coincurve import PublicKey
from worlds.paper_chain import PaperChain

from assent_migrations import wallet_database
from cluster.errors import StateError
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow, start_rescan
from taproot import Network, OutPoint, PublicWallet, WalletPath

WALLET = PublicWallet.of_key(
    Network.REGTEST, PublicKey.from_secret(b"\x07" * 32).format(), bytes(32), gap_limit=5
)

VERSION_1 = """
CREATE TABLE IF NOT EXISTS script (script BLOB PRIMARY KEY, branch INTEGER, place INTEGER) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS block (height INTEGER PRIMARY KEY, hash BLOB) STRICT;
CREATE TABLE IF NOT EXISTS tx
    (txid BLOB PRIMARY KEY, raw BLOB, height INTEGER, at_s INTEGER, minted INTEGER, fee INTEGER) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS tx_height ON tx (height);
CREATE TABLE IF NOT EXISTS coin
    (txid BLOB, vout INTEGER, branch INTEGER, place INTEGER, sats INTEGER, PRIMARY KEY (txid, vout))
    STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS coin_place ON coin (branch, place);
CREATE TABLE IF NOT EXISTS spend
    (txid BLOB, vout INTEGER, by BLOB, PRIMARY KEY (txid, vout, by)) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS spend_by ON spend (by);
"""


@pytest.fixture
def chain():
    chain = PaperChain()
    deposit = chain.tx([OutPoint(b"\x01" * 32, 0)], [(WALLET.script(WalletPath(0, 0)), 100)])
    chain.mine([deposit])
    chain.mine([chain.tx([OutPoint(deposit.txid, 0)], [(WALLET.script(WalletPath(1, 0)), 80)])])
    return chain


@pytest.fixture
def file(tmp_path, chain):
    """Return a version 1 file that has scanned `chain`."""
    file, [deposit], [payment] = tmp_path / "coins.sqlite3", chain.made[1][1], chain.made[2][1]
    rows = {
        "script": [(WALLET.script(WalletPath(b, i)), b, i) for b in (0, 1) for i in range(6)],
        "block": [(height, chain.hash_at(height)) for height in range(3)],
        "tx": [(deposit.txid, deposit.raw, 1, 0, 0, None), (payment.txid, payment.raw, 2, 0, 0, 20)],
        "coin": [(deposit.txid, 0, 0, 0, 100), (payment.txid, 0, 1, 0, 80)],
        "spend": [(deposit.txid, 0, payment.txid)],
        "payment": [(7,)],
    }
    with closing(sqlite3.connect(file)) as db, db:
        db.executescript(VERSION_1 + "CREATE TABLE payment (number); PRAGMA user_version = 1;")
        for table, values in rows.items():
            db.executemany(f"INSERT INTO {table} VALUES ({','.join('?' * len(values[0]))})", values)
    return file


def dump(file):
    with closing(sqlite3.connect(file)) as db:
        return db.execute("PRAGMA user_version").fetchone(), list(db.iterdump())


def copy_of(file):
    return file.with_name("coins.sqlite3.schema-1")


def test_the_upgrade_keeps_a_private_copy_and_needs_no_rescan(file, chain):
    before = dump(file)
    chain.blocks = None
    with closing(WalletDb(file, WALLET)) as book:
        follow(book, chain, (1, 1), 0, lambda *_: None)
        assert (book.height, book.totals(), book.rows("SELECT * FROM payment")) == (2, (80, 0), [(7,)])
    assert dump(copy_of(file)) == before
    assert stat.S_IMODE(copy_of(file).stat().st_mode) == 0o600


def test_an_upgraded_database_has_the_columns_and_indexes_of_a_new_one(file):
    query = (
        "SELECT s.name, c.* FROM sqlite_schema s LEFT JOIN pragma_table_info(s.name) c"
        " WHERE s.name <> 'payment' ORDER BY s.name, c.cid"
    )
    with closing(WalletDb(file, WALLET)) as old, closing(WalletDb(file.with_name("new"), WALLET)) as new:
        assert old.rows(query) == new.rows(query)


def test_a_failed_upgrade_changes_nothing_and_its_copy_is_not_overwritten(file, monkeypatch):
    before = dump(file)
    with monkeypatch.context() as patch:
        patch.setattr(wallet_database, "_STEPS", (*wallet_database._STEPS, "SELECT interrupted;"))
        with pytest.raises(StateError):
            WalletDb(file, WALLET)
    assert dump(file) == before
    copy_of(file).write_bytes(b"first")
    with closing(WalletDb(file, WALLET)) as book:
        assert book.totals() == (80, 0)
    assert copy_of(file).read_bytes() == b"first"


@pytest.mark.parametrize("is_new", [False, True])
def test_several_connections_open_the_file_at_once(file, is_new):
    file, barrier = file.with_name("new") if is_new else file, Barrier(6)

    def totals(_):
        barrier.wait()
        with closing(WalletDb(file, WALLET)) as book:
            return book.totals()

    with ThreadPoolExecutor(6) as pool:
        assert set(pool.map(totals, range(6))) == {(0 if is_new else 80, 0)}
    assert copy_of(file).exists() != is_new


@pytest.mark.parametrize("new_blocks", [0, 1, 2])
def test_a_reorg_undoes_a_transaction_that_version_1_stored(file, chain, new_blocks):
    [payment] = chain.undo(1)
    for _ in range(new_blocks):
        chain.mine([])
    with closing(WalletDb(file, WALLET)) as book:
        follow(book, chain, (0, 0), 0, lambda *_: None)
        assert [(row.txid == payment.txid, row.height) for row in book.history()] == [(False, 1), (True, 0)]


def test_a_rescan_repairs_damaged_chain_data(file, chain):
    with closing(WalletDb(file, WALLET)) as book:
        book.lay_out(
            "DELETE FROM spend; UPDATE coin SET sats = 1, spent = 1; UPDATE script SET script = randomblob(34)"
        )
        start_rescan(book, 0)
        follow(book, chain, (0, 0), 0, lambda *_: None)
        assert book.totals() == (80, 0)


def steps_to_upgrade_a_chain_of(count):
    """Return SQLite's steps, in hundreds. Each payment has a second change coin, which stays unspent."""
    steps, txids = [], [number.to_bytes(32, "big") for number in range(count + 1)]
    with closing(sqlite3.connect(":memory:")) as db:
        db.executescript(VERSION_1 + wallet_database._VERSION_2)
        db.execute("INSERT INTO coin VALUES (?, 0, 0, 0, 900, 1, 0)", txids[:1])
        for parent, txid in pairwise(txids):
            db.execute("INSERT INTO spend VALUES (?, 0, ?)", (parent, txid))
            db.execute("INSERT INTO coin VALUES (?1, 0, 1, 0, 900, 1, 0), (?1, 1, 1, 1, 1, 0, 0)", (txid,))
        db.set_progress_handler(lambda: steps.append(1), 100)
        db.executescript(wallet_database._VERSION_3)
        sources = db.execute("SELECT source_txid FROM coin_source WHERE vout = 1").fetchall()
    assert sources == [(txids[0],)] * count
    return len(steps)


def test_the_upgrade_walks_a_long_history_only_once():
    assert steps_to_upgrade_a_chain_of(400) < 5 * steps_to_upgrade_a_chain_of(100)
