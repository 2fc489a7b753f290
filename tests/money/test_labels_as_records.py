"""Labels and freezes outlast the wallet database, also those that earlier releases stored only there."""

from __future__ import annotations

import json
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from worlds.paper_money import Pocket, a_home
from worlds.served import FRIEND

from cluster.io.storage.datadir import DataDir
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.process.party import opened

CLIENT = DataDir(Path("client"), "regtest")


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("label-records"))


@pytest.fixture
def pocket(home, tmp_path, monkeypatch, capsys) -> Pocket:
    pocket = Pocket(home, monkeypatch, capsys)
    shutil.copytree(".", tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path)
    pocket.earn(500_000)
    return pocket


def only_coin(pocket: Pocket) -> str:
    return pocket("coins")["coins"][0]["coin"]


def labels(pocket: Pocket) -> dict[str, tuple]:
    entries = map(json.loads, pocket("labels")["labels"])
    return {entry["ref"]: (entry.get("label"), entry.get("spendable")) for entry in entries}


def count_records() -> int:
    with opened(CLIENT) as party:
        return sum(record.kind == "label" for record in party.records)


def lose_database() -> None:
    for file in CLIENT.path.glob("coins-*"):
        file.unlink()


def store_as_release_13(*rows: tuple) -> None:
    with closing(sqlite3.connect(next(CLIENT.path.glob("coins-*.sqlite3")))) as db, db:
        db.execute("DROP TABLE unrecorded_label")
        db.executemany("INSERT INTO label VALUES (?, ?, ?, ?)", rows)


def test_a_frozen_coin_stays_frozen_and_a_removed_label_stays_removed(pocket):
    coin, txid = only_coin(pocket), "ab" * 32
    for words in ((coin, "reserve"), (coin, "--freeze"), (FRIEND, "Ada"), (txid, "rent"), (txid, "")):
        pocket("label", *words)
    with opened(CLIENT) as party:
        write_snapshot(party.store, NEEDED["client"])
        assert "label" not in {record.kind for record in party.standing}
    lose_database()
    assert pocket("balance")["frozen_sats"] == 500_000
    assert "lost" not in pocket.said
    assert labels(pocket) == {coin: ("reserve", False), FRIEND: ("Ada", None)}


def test_those_of_an_earlier_release_are_recorded_once(pocket):
    coin = only_coin(pocket)
    store_as_release_13(("output", coin, "", 0), ("addr", FRIEND, "Ada", None))
    pocket("balance")
    lose_database()
    assert labels(pocket) == {coin: (None, False), FRIEND: ("Ada", None)}
    pocket("label", FRIEND, "Ada")
    assert count_records() == 2


def test_a_log_that_lacks_them_gets_them_from_the_database(pocket):
    shutil.copytree(CLIENT.path, "before")
    pocket("label", FRIEND, "Ada")
    for file in Path("before").glob("records*"):
        shutil.copy(file, CLIENT.path)
    assert count_records() == 0
    pocket("balance")
    lose_database()
    assert labels(pocket) == {FRIEND: ("Ada", None)}
