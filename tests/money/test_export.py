# tier: all
"""The books name every output, add up to the wallet's coins, and are written whole or not at all."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from payments.follower import read_books
from worlds.btcd import MINER
from worlds.homely import Home
from worlds.paper_money import Pocket, a_home

from assent._client.books.export import csv_lines
from assent._client.payment_state.events.event_log import EventLog
from assent._client.syncing.state import SyncedWallet, open_wallet
from assent.cli.commands import run
from assent.cli.common.known_wallet import known_wallet
from assent.events import ignore
from chain.source import ChainTx
from cluster.errors import Waiting
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import Config
from cluster.protocol.requests.service.payment_results import NodeVerdict
from taproot import OutPoint

CLIENT = DataDir(Path("client"), "regtest")
FAST = ("--fee", "2sat/vB", "--wait", "0s")
STRANGER = b"\x00\x14" + bytes(20)


@pytest.fixture(scope="module")
def home(tmp_path_factory) -> Home:
    return a_home(tmp_path_factory.mktemp("export"))


@pytest.fixture
def pocket(home, tmp_path, monkeypatch, capsys) -> Pocket:
    """A client in a directory of its own."""
    pocket = Pocket(home, monkeypatch, capsys)
    shutil.copytree(".", tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path)
    return pocket


@contextmanager
def wallet() -> Iterator[SyncedWallet]:
    with open_wallet(ignore, CLIENT, known_wallet(CLIENT, "")) as opened:
        yield opened


def books(pocket: Pocket, *options: str) -> list[dict[str, str]]:
    """Export the books, and check that they add up, unless they end early."""
    result = pocket("export", "--out", "books.csv", "--force", *options)
    with open("books.csv", encoding="utf-8", newline="") as file:
        rows = read_books(file)
    assert result == {"file": "books.csv", "rows": len(rows)}
    if "--to" not in options:
        assert int(rows[-1]["balance"]) == sum(coin["sats"] for coin in pocket("coins")["coins"])
    return rows


def cells(rows: list[dict[str, str]], *columns: str) -> list[tuple[str, ...]]:
    return [tuple(row[column] for column in columns) for row in rows]


def mine(pocket: Pocket, blocks: int = 1) -> None:
    for _ in range(blocks):
        pocket.node.confirm()


def prune(pocket: Pocket) -> None:
    """Have the backend show only the unspent outputs of all blocks so far."""
    node = pocket.node
    spent = {point for _, block in node.made for tx in block for point in tx.spends}

    def stand_ins(block: list[ChainTx]) -> Iterator[ChainTx]:
        for tx in block:
            if coins := {n: paid for n, paid in enumerate(tx.pays) if OutPoint(tx.txid, n) not in spent}:
                yield ChainTx.from_utxos(tx.txid, coins, minted=False)

    node.made = [(block_hash, list(stand_ins(block))) for block_hash, block in node.made]
    node.stored_from, node.unlisted = len(node.made), spent.intersection


def test_a_deposit_and_a_bumped_payment_to_two_payees(pocket):
    address = pocket("receive", "--key", "007", "--label", "Müller")["address"]
    pocket.earn(500_000)
    Path("payees.csv").write_text(f"address,amount,name\n{MINER},10000sat,=Ann\n{MINER},20000sat,Ben\n")
    pocket("pay", "--batch", "payees.csv", "--key", "wages", "--note", 'June, "late"', *FAST)
    paid = pocket("bump", "--fee", "9sat/vB", "--wait", "0s")
    with wallet() as own:
        said = [
            NodeVerdict(name, "", word, (), True) for name, word in (("cfo", "approve"), ("cto", "refuse"))
        ]
        own.ledger.index.store_verdicts(bytes.fromhex(paid["txid"])[::-1], said, is_delayed=False)
    assert cells(books(pocket), "status", "confirmations") == [("confirmed", "1"), *[("broadcast", "0")] * 2]
    mine(pocket)
    deposit, *payees = rows = books(pocket)
    assert cells(rows, "key", "name", "address", "sats", "fee", "note", "origin", "status", "kind") == [
        ("'007", "Müller", address, "500000", "", "", "chain", "confirmed", "deposit"),
        (
            "wages",
            "'=Ann",
            MINER,
            "-10000",
            str(paid["fee_sats"]),
            'June, "late"',
            "terminal",
            "confirmed",
            "pay",
        ),
        ("wages", "Ben", MINER, "-20000", "", 'June, "late"', "terminal", "confirmed", "pay"),
    ]
    assert (deposit["id"], deposit["time"]) == (f"{deposit['txid']}:0", "2027-01-15T08:10:00Z")
    assert set(cells(payees, "id", "txid")) == {(paid["payment"]["id"], paid["txid"])}
    *signers, person = payees[0]["approvers"].split(", ")
    assert (len(signers), person) == (pocket.wallet.charter.t, "cfo")
    assert set(signers) < {node.name for node in pocket.home.world.roster.nodes}
    for file in CLIENT.path.glob("coins-*"):
        file.unlink()
    assert books(pocket)[1]["approvers"] == ", ".join([*signers, person])


def test_cancellations_consolidations_payments_to_ourselves_and_sweeps(pocket):
    pocket.earn(100_000, 200_000, 300_000)
    pocket("pay", MINER, "10000sat", *FAST)
    cancel = pocket("cancel", "--wait", "0s")
    assert cells(books(pocket)[-1:], "kind", "status") == [("cancel", "cancelling")]
    mine(pocket)
    pocket.fault = Waiting("for an owner")
    pocket("pay", MINER, "11000sat", *FAST, fails=5)
    pocket.fault = None
    pocket("cancel", "--wait", "0s")
    results = [cancel]
    for words in (
        ("consolidate",),
        ("pay", pocket("receive")["address"], "50000sat"),
        ("pay", "--all", MINER),
    ):
        results.append(pocket(*words, *FAST))
        mine(pocket)
    fees, rows = [str(result["fee_sats"]) for result in results], books(pocket)
    assert cells(rows[3:], "kind", "status", "sats", "fee") == [
        ("cancel", "cancelled", "0", fees[0]),
        ("consolidate", "confirmed", "0", fees[1]),
        ("pay", "confirmed", "-50000", fees[2]),
        ("deposit", "confirmed", "50000", ""),
        ("sweep", "confirmed", str(sum(map(int, fees)) - 600_000), fees[3]),
    ]
    everything = books(pocket, "--all")
    assert everything[:-2] == rows
    assert cells(everything[-2:], "status", "sats", "unpaid_sats", "balance") == [
        ("cancelled", "0", "10000", "0"),
        ("withdrawn", "0", "11000", "0"),
    ]


def test_foreign_inputs_coinbases_and_a_deposit_that_a_reorg_takes_back(pocket):
    node = pocket.node
    pocket.earn(100_000)
    coins = [OutPoint(node.made[-1][1][0].txid, 0), OutPoint(b"\x07" * 32, 0)]
    node.confirm(node.tx(coins, [(STRANGER, 900_000), (pocket.own(1), 30_000), (pocket.own(0, 1), 5_000)]))
    node.confirm(node.tx([], [(pocket.own(2), 8_000)], minted=True), node.tx([], [(pocket.own(1, 1), 700)]))
    node.confirm(node.tx([], [(pocket.own(3), 4_000)]))
    rows = books(pocket)
    assert cells(rows[1:3], "kind", "sats", "fee") == [("shared", "-95000", ""), ("deposit", "30000", "")]
    assert set(cells(rows[3:5], "kind", "sats")) == {("coinbase", "8000"), ("deposit", "700")}
    node.undo(1)
    mine(pocket, 2)
    assert cells(books(pocket)[-1:], "status", "sats", "confirmations") == [("unconfirmed", "4000", "0")]
    mine(pocket, 6)
    assert cells(books(pocket)[-1:], "status", "sats", "unpaid_sats") == [("reverted", "0", "4000")]


def test_the_books_add_up_with_a_pruned_backend_and_keep_the_recorded_payments(pocket, monkeypatch):
    # Only on regtest does a client forget the payments whose coins it cannot find.
    monkeypatch.setattr("assent._client.payment_state.upkeep.forget_other_chains", lambda _: None)
    pocket.earn(500_000)
    for key in ("first", "second"):
        pocket("pay", MINER, "10000sat", "--key", key, *FAST)
        mine(pocket, 6)
    pocket("balance")
    prune(pocket)
    mine(pocket)
    for file in CLIENT.path.glob("coins-*"):
        file.unlink()
    rows = books(pocket)
    assert cells(rows[1::2], "key", "sats", "status") == [
        (key, "-10000", "confirmed") for key in ("first", "second")
    ]
    assert sum(int(row["sats"]) for row in rows if row["kind"] == "pruned") == 500_000

    [coin] = pocket("coins")["coins"]
    txid, vout = coin["coin"].split(":")
    pocket.node.confirm(pocket.node.tx([OutPoint(bytes.fromhex(txid)[::-1], int(vout))], [(STRANGER, 1_000)]))
    prune(pocket)
    mine(pocket)
    assert cells(books(pocket)[-1:], "kind", "time", "id", "balance") == [("pruned", "", coin["coin"], "0")]


def test_a_period_opens_with_the_balance_at_which_the_one_before_closed(pocket):
    # Block 96 has the time 2027-01-16T00:00:00Z, and block 240 is a day later.
    for height in range(1, 241):
        is_paid = height in (95, 96, 239, 240)
        pocket.node.mine([pocket.node.tx([], [(pocket.own(0), height)])] if is_paid else [])
    assert cells(books(pocket, "--to", "2027-01-15"), "balance") == [("95",)]
    assert cells(books(pocket, "--from", "2027-01-16", "--to", "2027-01-16"), "kind", "time", "balance") == [
        ("opening", "2027-01-16T00:00:00Z", "95"),
        ("deposit", "2027-01-16T00:00:00Z", "191"),
        ("deposit", "2027-01-16T23:50:00Z", "430"),
    ]
    assert cells(books(pocket, "--from", "2028-01-01"), "kind", "balance") == [("opening", "670")]
    backwards = pocket("export", "--out", "x", "--from", "2027-01-02", "--to", "2027-01-01", fails=2)
    assert backwards["error"]["code"] == "invalid-period"


def test_the_file_is_never_overwritten_unasked_and_never_half_written(pocket, monkeypatch):
    pocket.earn(1_000, 2_000)
    Path("out").mkdir()
    pocket("export", "--out", "out/books.csv")
    written = Path("out/books.csv").read_bytes()
    assert written.startswith(
        b"\xef\xbb\xbftime,id,key,txid,status,name,address,sats,fee,note,origin,approvers,balance,"
    )
    assert run(["export", "--datadir", "client"]) == 0
    assert pocket.capsys.readouterr().out.encode() == written
    pocket.earn(3_000)
    assert pocket("export", "--out", "out/books.csv", fails=3)["error"]["code"] == "file-exists"
    assert pocket("export", "--out", "out", "--force", fails=3)["error"]["code"] == "not-a-file"
    assert pocket("export", fails=2)["error"]["kind"] == "UsageError"

    def fill_the_disk(row, *balances):
        raise OSError(28, "No space left on device")

    monkeypatch.setattr("assent._client.books.export._cells", fill_the_disk)
    assert pocket("export", "--out", "out/books.csv", "--force", fails=3)["error"]["code"] == "write-failed"
    assert [file.read_bytes() for file in Path("out").iterdir()] == [written]


def test_incomplete_books_are_refused(pocket):
    pocket.earn(1_000)
    pocket.node.away = True
    assert pocket("export", "--out", "books.csv", fails=9)["error"]["code"] == "never-synced"
    pocket.node.away = False
    pocket("balance")
    pocket.node.away = True
    assert len(books(pocket)) == 1
    with wallet() as own:
        own.book.forget_above(0)
    assert pocket("export", "--out", "other.csv", fails=9)["error"]["code"] == "scan-unfinished"


def test_an_export_is_one_snapshot_and_holds_up_no_payment(pocket):
    pocket.earn(100_000)
    pocket.earn(200_000)
    before = books(pocket)
    with wallet() as own:
        lines = csv_lines(own)
        started = [next(lines), next(lines)]
        pocket("pay", MINER, "250000sat", *FAST)
        mine(pocket)
        assert len(books(pocket)) == 3
        assert read_books([*started, *lines]) == before


def test_a_node_that_only_watches_the_wallet_has_the_same_amounts(pocket, monkeypatch):
    pocket.earn(100_000, 200_000)
    for words in (
        ("pay", pocket("receive")["address"], "50000sat"),
        ("pay", MINER, "9000sat"),
        ("consolidate",),
    ):
        pocket.earn(30_000)  # a consolidation needs a second coin
        pocket(*words, *FAST)
        mine(pocket)
    columns = "txid", "kind", "address", "sats", "fee", "balance"
    expected = cells(books(pocket), *columns)
    for file in CLIENT.path.glob("coins-*"):
        file.unlink()
    monkeypatch.setattr(
        "assent._client.syncing.state.read_config", lambda _: Config("node", "node0", "regtest")
    )
    with wallet() as own:
        own.sync()
        rows = read_books(csv_lines(own))
    assert (cells(rows, *columns), set(cells(rows, "origin"))) == (expected, {("chain",)})


def test_a_new_regtest_chain_reverts_a_final_coinbase_at_once(pocket):
    pocket("balance")
    pocket.node.confirm(pocket.node.tx([], [(pocket.own(0), 8_000)], minted=True))
    mine(pocket, 9)
    pocket("balance")
    pocket.node.undo(10)
    pocket("balance")
    with wallet() as own:
        events = EventLog(own.book).after(None, 9)
    assert [(event.type, event.deposit.sats, event.deposit.coinbase) for event in events] == [
        (f"deposit.{what}", 8_000, True) for what in ("confirmed", "final", "reverted")
    ]
