"""The migration of old payments survives an interruption at any write and a second process, and scales linearly."""

from __future__ import annotations

import cProfile
import pstats
import sqlite3
import subprocess
import sys
from contextlib import closing, contextmanager
from itertools import count

import pytest
from stored.clock_launcher import shifted_program
from stored.old_payments import OldClient
from worlds.homely import PASS

from assent._client.books.holdings import balance
from assent._client.syncing.state import open_wallet
from assent.cli.commands import run
from assent.cli.common.known_wallet import known_wallet
from assent.events import ignore
from assent_migrations.old_payments import restore_old_requests
from assent_migrations.payments import steps
from assent_migrations.payments.rows import OLD_TABLES
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.io.walletdb.sqlite_file import SqliteFile
from taproot import CHANGE, Coin, OutPoint, Payment, WalletPath, read_spend
from taproot.build import build_psbt

EVIDENCE = "SELECT shown_txid, was_offered, was_broadcast, has_evidence FROM payment_attempt ORDER BY number"


class Killed(BaseException):
    """The process ends."""


@pytest.fixture
def old(tmp_path, monkeypatch, capsys):
    return OldClient(3, tmp_path / "old", monkeypatch, capsys)


def result_of(old):
    """Return all that a migration decides, except the time at which it ran."""
    old.node.away = True
    kinds = [record.kind for record in old.payment_records()]
    funds = old("balance") | {"leaf_warnings": None}  # their dates are estimated from the present
    return old("payments", "--most", "1000"), funds, old.sql(EVIDENCE), kinds


@contextmanager
def killed_at(write):
    """End the `with` block just before this commit to the database or the log. Yield a list of what was committed."""
    writing, append, committed = SqliteFile.writing, Store.append, []

    def commit(file):
        if len(committed) == write:
            raise Killed
        committed.append(file)

    @contextmanager
    def killed_writing(self):
        is_outermost = not self._is_writing
        with writing(self) as db:
            yield db
            if is_outermost:
                commit("database")

    def killed_append(self, records):
        commit("log")
        return append(self, records)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(SqliteFile, "writing", killed_writing)
        patch.setattr(Store, "append", killed_append)
        yield committed


@pytest.mark.parametrize("is_lost", [False, True], ids=["rows", "lost database"])
def test_an_interruption_at_any_write_changes_nothing(is_lost, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(steps, "_BATCH_BYTES", 5_000 if is_lost else 25_000)

    def migrate(old):
        with open_wallet(ignore, old.datadir, known_wallet(old.datadir, "")) as wallet:
            wallet.ledger.tip = wallet.book.height
            restore_old_requests(wallet.ledger, wallet.known.wallet)

    results = []
    for write in count():
        with pytest.MonkeyPatch.context() as patch:
            old = OldClient(3, tmp_path / str(write), patch, capsys)
            for table in OLD_TABLES if is_lost else ():
                old.sql(f"DELETE FROM {table}")
            try:
                with killed_at(write) as committed:
                    migrate(old)
            except Killed:
                migrate(old)
                results.append(result_of(old))
            else:
                assert committed.count("log") >= 3
                assert results == [result_of(old)] * len(committed)
                return


def test_several_processes_migrate_each_payment_once(old, tmp_path, monkeypatch, capsys):
    words = [*shifted_program(old.shift_s * 10**9), "labels", "--datadir", "client"]
    processes = [subprocess.Popen(words, stdout=subprocess.DEVNULL) for _ in range(3)]
    assert [process.wait() for process in processes] == [0, 0, 0]
    assert not old.sql("SELECT 1 FROM sqlite_schema WHERE name = 'payment'")
    together = result_of(old)
    alone = OldClient(3, tmp_path / "alone", monkeypatch, capsys)
    alone.open()
    assert together == result_of(alone)


def test_a_migrated_wallet_does_not_load_the_migration(old):
    script = (
        "import sys; from assent.cli.commands import run; run(sys.argv[1:]); sys.exit(MODULE in sys.modules)"
    )
    words = [
        sys.executable,
        "-c",
        script.replace("MODULE", repr(steps.__name__)),
        "labels",
        "--datadir",
        "client",
    ]
    assert [subprocess.run(words, capture_output=True, check=False).returncode for _ in range(2)] == [1, 0]


def test_a_nodes_database_keeps_its_balance(old):
    known, node = known_wallet(old.datadir, ""), DataDir(old.datadir.root.with_name("node"), "regtest")
    assert (
        run(["init", "--role", "node", "--name", "node", "--datadir", "node", "--kdf-memory", "19", *PASS])
        == 0
    )
    for table in OLD_TABLES:
        old.sql(f"DELETE FROM {table}")
    old.database = old.database.rename(node.coins_file(known.wallet.wallet_id))
    with open_wallet(ignore, node, known) as wallet:
        assert balance(wallet).ready_sats == old.facts["said"]["balance"]["ready_sats"]
    assert not old.sql("SELECT 1 FROM sqlite_schema WHERE name = 'payment'")


def add_history(old, payments):
    """Add rows for a chain of mined payments. Every fifth follows an equal one that was refused."""
    wallet, payee = known_wallet(old.datadir, "").wallet.public, b"\x51\x20" + bytes(range(32))
    coin, change = Coin(OutPoint(b"\1" * 32, 0), 10**10, WalletPath(0, 0)), WalletPath(CHANGE, 0)
    with closing(sqlite3.connect(old.database)) as db, db:
        for number in range(payments):
            for fee_sats, state in [(300, "failed")] * (number % 5 == 0) + [(400, "confirmed")]:
                psbt = build_psbt(
                    wallet, coins=[coin], payments=[Payment(payee, 1_000)], fee_sats=fee_sats, change=change
                )
                spend = read_spend(psbt, wallet)
                row = (f"pay {payee.hex()}:1000", psbt, spend.txid, state)
                db.execute("INSERT INTO payment VALUES (NULL, ?, 1, ?, ?, x'', ?, '')", row)
            db.execute("INSERT INTO tx VALUES (?, ?, 2, 1, 0, 400)", (spend.txid, spend.unsigned_tx))
            db.execute(
                "INSERT INTO spend VALUES (?, ?, ?)", (coin.outpoint.txid, coin.outpoint.vout, spend.txid)
            )
            coin = Coin(OutPoint(spend.txid, 1), spend.change_sats, change)
            db.execute("INSERT INTO coin VALUES (?, 1, 1, 0, ?)", (spend.txid, coin.amount_sats))


def work_of(old, progress):
    """Return the Python calls and the SQLite instructions of a migration with its first sync."""
    instructions, connect = count(), sqlite3.connect

    def counting(*args, **kwargs):
        db = connect(*args, **kwargs)
        db.set_progress_handler(lambda: next(instructions) < 0, 1_000)
        return db

    with pytest.MonkeyPatch.context() as patch, cProfile.Profile() as profile:
        patch.setattr(sqlite3, "connect", counting)
        with open_wallet(progress, old.datadir, known_wallet(old.datadir, "")) as wallet:
            wallet.sync()
    return pstats.Stats(profile).total_calls, next(instructions)


def test_the_work_is_linear_and_its_progress_is_reported(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(steps, "_REPORT_EVERY", 200)
    work, events = [], []
    for run_number, payments in enumerate((5, 5, 100, 400)):  # the first run loads the modules
        old = OldClient(3, tmp_path / str(run_number), monkeypatch, capsys)
        old.sql("DELETE FROM payment")
        add_history(old, payments)
        work.append(work_of(old, events.append if payments == 400 else ignore))
    for least, few, many in zip(*work[1:], strict=True):
        assert many - least < 5 * (few - least)
    assert [event.done for event in events if isinstance(event, steps.PaymentsMigrated)] == [200, 400]
