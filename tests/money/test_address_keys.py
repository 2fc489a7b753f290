"""The same key always gets the same receiving address, and no other key gets it."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from worlds.homely import Home
from worlds.paper_money import Pocket, a_home

from assent._client.addresses.addresses import NewAddress, address_at, address_for_key
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.payment_state.database.address_keys import key_of_address
from assent._client.payment_state.ledger import Ledger
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent.events import ignore
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.process.party import opened

CLIENT = DataDir(Path("client"), "regtest")


@pytest.fixture(scope="module")
def home(tmp_path_factory) -> Home:
    return a_home(tmp_path_factory.mktemp("address-keys"))


@pytest.fixture
def pocket(home, tmp_path, monkeypatch, capsys) -> Pocket:
    """A synced client in a directory of its own."""
    pocket = Pocket(home, monkeypatch, capsys)
    shutil.copytree(".", tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path)
    pocket("balance")
    return pocket


@contextmanager
def wallet() -> Iterator[SyncedWallet]:
    with opened(CLIENT) as party:
        known = KnownWallet.of(wallet_of(wallets_of_client(party), ""))
        with open_wallet(ignore, CLIENT, known, party) as opened_wallet:
            yield opened_wallet


def take(key: str, label: str = "") -> tuple[NewAddress, bool]:
    with wallet() as own:
        return address_for_key(own.ledger.party, own, key, label)


def refusal(key: str, label: str = "") -> str:
    with pytest.raises(ClusterError) as caught:
        take(key, label)
    return caught.value.code


def lose_wallet_database() -> None:
    for file in CLIENT.path.glob("coins-*"):
        file.unlink()


def test_a_key_keeps_its_address_after_payment_a_snapshot_and_a_lost_database(pocket):
    pocket.node.away = True
    first, is_new = take("order-1")
    assert (first.index, first.warning, is_new) == (0, "", True)
    pocket.node.away = False
    assert pocket("receive")["index"] == 1
    assert take("order-2")[0].index == 2
    pocket.earn(50_000)
    pocket("balance")
    with opened(CLIENT) as party:
        write_snapshot(party.store, NEEDED["client"])
        assert "address-key" not in {record.kind for record in party.standing}
    lose_wallet_database()
    assert take("order-1") == (first, False)
    assert take("order-3")[0].index == 3
    with wallet() as own:
        assert [key_of_address(own.book, index) for index in range(3)] == ["order-1", "", "order-2"]


def test_a_crash_after_the_record_is_finished_by_the_repeat(pocket, monkeypatch):
    def append_and_die(ledger, bodies):
        ledger.party.append_records(*bodies, wallet_id=ledger.wallet_id)
        raise ClusterError("killed")

    with monkeypatch.context() as patch:
        patch.setattr(Ledger, "append", append_and_die)
        assert refusal("order-1", "Ann") == "failed"
    again, is_new = take("order-1", "Ann")
    assert (again.index, is_new) == (0, False)
    take("order-1", "Ben")
    with wallet() as own:
        assert own.labels.get("addr", again.address) == "Ann"


def test_the_keys_of_a_replaced_record_log_are_forgotten(home, pocket):
    take("order-1")
    for file in CLIENT.path.glob("records.*"):
        file.unlink()
    for file in (home.datadir.root.parent / CLIENT.path).glob("records.*"):
        shutil.copy(file, CLIENT.path)
    assert pocket("receive")["index"] == 0
    assert take("order-1")[0].index == 1


def test_a_program_leaves_addresses_for_the_owner_and_the_advice_frees_more(pocket):
    limit = pocket.wallet.public.gap_limit
    address_at(CLIENT, "", limit - limit // 10 - 2)
    last, _ = take("last")
    assert refusal("one more") == "index-beyond-gap"
    assert take("last") == (last, False)
    index = pocket("receive", "--key", "the owner's")["index"]
    pocket.node.confirm(pocket.node.tx([], [(pocket.own(index), 1_000)]))
    pocket("balance")
    assert take("one more")[0].index == index + 1


def test_an_imported_wallet_must_be_synced_once(pocket, monkeypatch):
    known, _ = take("known")
    monkeypatch.setattr("cluster.devices.client_wallets.Proposed.is_imported", True)
    lose_wallet_database()
    pocket.earn(1_000, 1_000, 1_000)
    assert refusal("new") == "used-addresses-unknown"
    assert take("known") == (known, False)
    assert pocket("receive", "--key", "new")["index"] == 3


def test_invalid_keys_and_labels_take_no_address(pocket):
    assert {refusal(key) for key in ("", "x" * 129, "a\nb", "\ud800")} == {"invalid-key"}
    assert {refusal("key", label) for label in ("x" * 256, "\x1b[2J", "\ud800")} == {"invalid-label"}
    assert pocket("receive", "--key", "", fails=2)["error"]["code"] == "invalid-key"
    assert take("key")[0].index == 0


def test_receive_with_a_key_is_repeatable_and_apart_from_payment_keys(pocket):
    pocket.earn(500_000)
    first = pocket("receive", "--key", "order-1", "--label", "Ann")
    assert (first["index"], first["key"], first["is_new"], first["synced"]) == (1, "order-1", True, True)
    assert pocket("payments", "order-1", fails=2)["error"]["code"] == "unknown-payment"
    pocket.node.away = True
    assert pocket("receive", "--key", "order-1", "--label", "Ann") == {**first, "is_new": False}
    assert not pocket("receive", "--key", "order-2")["synced"]
