# tier: all
"""The work of a command does not grow with the number of earlier payments, and only linearly with the open ones.

Work is counted in instructions of SQLite's virtual machine, so a query that scans a table fails these tests.
"""

import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from unittest import mock

import pytest
from worlds.btcd import MINER
from worlds.homely import PASS
from worlds.paper_money import Pocket, a_home

from assent._client.payment_state.database.index import PaymentIndex
from bench.paying.history import RENT_SATS, History, Template
from chain.source import ChainTx, NoEvidence
from cluster.errors import Waiting
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.io.walletdb.sqlite_file import SqliteFile
from cluster.process import device_snapshots
from cluster.process.party import opened, unseal_seed
from cluster.protocol.keys.sealed import passphrase_bytes

TERMS = ("--fee", "2sat/vB", "--wait", "0s")
RENT = ("pay", MINER, f"{RENT_SATS}sat", *TERMS)


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    # A long history has reached these bounds, which a test's history would not.
    monkeypatch.setattr("cluster.io.walletdb.sync._MANY_SCRIPTS", 0)
    monkeypatch.setattr("taproot.wallet.MOST_SEARCHED", 0)
    monkeypatch.setattr("cluster.io.walletdb.scripts._PAGE", 10)
    monkeypatch.setattr("bench.paying.history._RETRIED", 10)
    return Pocket(a_home(tmp_path), monkeypatch, capsys)


@pytest.fixture
def steps(pocket, monkeypatch):
    """Return a function that runs a command, and returns the SQLite instructions of the wallet database."""
    counted, open_file = [0], SqliteFile.__init__

    def count():
        counted[0] += 1

    def open_counting(database, file):
        open_file(database, file)
        database._db.set_progress_handler(count, 1)

    def run(*words, **options):
        counted[0] = 0
        with mock.patch.object(SqliteFile, "__init__", open_counting):
            pocket(*words, **options)
        return counted[0]

    return run


def mine(pocket, blocks):
    for _ in range(blocks):
        pocket.node.confirm()


def client():
    return DataDir(Path("client").absolute(), "regtest")


def wallet_file():
    [file] = Path("client/regtest").glob("coins-*.sqlite3")
    return file


def start_history(pocket):
    """Make one real payment, and return a history with that template."""
    pocket.earn(5_000_000)
    pocket(*RENT)
    mine(pocket, 1)
    datadir = client()
    with opened(datadir) as party:
        keys = party.keys(unseal_seed(datadir, passphrase_bytes(Path(PASS[1]).read_text().strip())))
        template = Template.of(keys.identity(), list(party.records))
    return History(pocket.wallet.public, template, 1_000, ((b"\x01" * 32, 0), 10**10), 1, 1)


def extend(pocket, history, numbers):
    """Add final payments to the record log and the chain, and their labels to the wallet database."""
    history.next_change += 10  # past the change of the real payments
    payments = [history.payment(number, pocket.node.follow().height + 1) for number in numbers]
    pocket.node.confirm(*(ChainTx.read(tx.raw) for transactions, _ in payments for tx in transactions))
    with opened(client()) as party:
        records = (record for _, records in payments for record in records)
        party.append_records(*records, wallet_id=pocket.wallet.wallet_id)
    with closing(sqlite3.connect(wallet_file())) as db, db:
        db.executemany("INSERT OR IGNORE INTO label VALUES (?, ?, ?, NULL)", history.labels)
        db.executemany("INSERT INTO label VALUES ('output', ?, 'spent', NULL)", ((f"{n}",) for n in numbers))
    mine(pocket, 6)
    pocket("balance")


def test_no_command_does_more_after_more_payments(pocket, monkeypatch, steps):
    def work(key):
        done = {}
        pocket(
            "pay", "landlord", "7_777sat", "--dry-run", "--fee", "2sat/vB"
        )  # each new payee is indexed once
        for name, words in {
            "balance": ("balance",),
            "pay with a key": (*RENT, "--key", key),
            "pay by name": ("pay", "landlord", *RENT[2:], "--key", f"{key}-2"),
            "follow": RENT,
            "payments": ("payments",),
            "receive": ("receive", "--label", key),
        }.items():
            mine(pocket, 1)
            done[name] = steps(*words)
        pocket.fault = Waiting("for an owner")
        pocket(*RENT, "--key", f"{key}-3", fails=5)
        pocket.fault = None
        return done | {"cancel": steps("cancel", "--wait", "0s")}

    history = start_history(pocket)
    history.next_receive = history.next_change = 980  # a long history has gone past the wallet's own indexes
    pocket("label", MINER, "landlord")
    extend(pocket, history, range(30))
    work("warm-up")
    extend(pocket, history, range(30, 60))
    few = work("few")
    extend(pocket, history, range(60, 800))
    many = work("many")
    # Random keys and ids move a count a little. A scan of the 740 new payments adds over 2,000.
    assert {name: (few[name], many[name]) for name in few if many[name] > few[name] + 1_000} == {}


def test_a_lost_database_is_rebuilt_in_linear_time_without_loading_the_payments(pocket, steps, monkeypatch):
    monkeypatch.setattr("assent._client.payment_state.ledger._REPORT_EVERY", 1_000)
    monkeypatch.setattr("assent._client.payment_state.importing._BATCH", 5)
    history, work = start_history(pocket), []
    for first in range(0, 600, 200):
        extend(pocket, history, range(first, first + 200))
        expected = pocket("balance")
        wallet_file().unlink()
        with mock.patch.object(PaymentIndex, "load", autospec=True, side_effect=PaymentIndex.load) as load:
            work.append(steps("balance"))
        assert "reading the client's records: 1,000 of" in pocket.said
        assert load.call_count <= (first + 200) // 10 + 5  # regtest checks each withdrawn payment
        assert pocket("balance") == expected
    assert work[2] - work[1] < 1.05 * (work[1] - work[0])


def test_a_rebuild_verifies_the_records_behind_the_snapshot(pocket, monkeypatch):
    monkeypatch.setattr(device_snapshots, "EVERY", 100)
    extend(pocket, start_history(pocket), range(30))
    with closing(sqlite3.connect(client().database, isolation_level=None)) as db:
        [trigger] = db.execute(
            "SELECT sql FROM sqlite_master WHERE name = 'record_is_never_changed'"
        ).fetchone()
        db.execute("DROP TRIGGER record_is_never_changed")
        db.execute("UPDATE record SET wallet_id = zeroblob(32) WHERE kind = 'payment-stop'")
        db.execute(trigger)
    pocket("balance")
    wallet_file().unlink()
    assert pocket("balance", fails=3)["error"]["code"] == "database-altered"


def open_payments(pocket, numbers):
    """Broadcast payments, and add a block that has none of them."""
    for number in numbers:
        pocket(*RENT, "--key", f"open-{number}")
    pocket.node.mine([])


def test_twice_the_open_payments_are_rebroadcast_with_twice_the_work(pocket):
    def loads(open_count, *words):
        with (
            mock.patch.object(PaymentIndex, "load", autospec=True, side_effect=PaymentIndex.load) as load,
            mock.patch.object(pocket.node, "send", side_effect=pocket.node.send) as send,
        ):
            pocket(*words)
        assert send.call_count >= open_count
        return load.call_count

    pocket.earn(*[100_000] * 13)
    open_payments(pocket, range(6))
    few = loads(6, "balance"), loads(6, *RENT, "--key", "a")
    open_payments(pocket, range(6, 11))
    assert loads(12, "balance") < 2.1 * few[0]
    assert loads(12, *RENT, "--key", "b") < 2.1 * few[1]


def test_pay_does_not_wait_for_every_payment_that_the_network_dropped(pocket):
    pocket.earn(*[100_000] * 7)
    open_payments(pocket, range(6))
    dropped, send, waits = set(pocket.node.pool), pocket.node.send, []

    def send_new_only(raw):
        if ChainTx.read(raw).txid in dropped:
            waits.append(raw)
            raise NoEvidence("paper did not have it in time")
        send(raw)

    pocket.node.send = send_new_only
    assert pocket(*RENT, "--key", "new")["outcome"] == "paid"
    assert len(waits) == 3


def test_balance_loads_the_record_log_once(pocket):
    pocket.earn(100_000)
    with mock.patch.object(Store, "open", side_effect=Store.open) as opening:
        pocket("balance")
    assert sum("known" not in call.kwargs for call in opening.call_args_list) == 1


@pytest.mark.parametrize("module", ["assent.cli.money.balance", "assent.cli.paying.pay"])
def test_a_client_imports_neither_the_relay_nor_the_judge_of_a_node(module):
    code = f"import sys, {module}; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    assert not {"assent._client.relayed", "cluster.signer.judge.judgement"} & set(loaded.split())
