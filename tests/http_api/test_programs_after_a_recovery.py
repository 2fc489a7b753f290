# tier: all
"""A recovered client gives programs no address and takes no payment until its owner has let them go on."""

from __future__ import annotations

import io
import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace
from worlds.homely import PASS
from worlds.http_api import PaperApi
from worlds.paper_money import Pocket, a_home
from worlds.served import FRIEND

from assent import Wallet
from assent._client.datadir.held_programs import hold_of
from assent._client.settings.service_config import HttpConfig
from assent.cli.commands import run
from assent.events import ignore
from assent.http.server import serving_http
from cluster.devices.client_wallets import NO_REQUEST, ClientWallets, Proposed
from cluster.errors import Refused
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.process.party import opened, unseal_seed
from cluster.protocol.records.client.own import BehindSign, ClientBehind
from cluster.protocol.records.journal import CopyConfirmed
from cluster.protocol.wallets.backup import read_backup, write_backup

CLIENT = DataDir(Path("client"), "regtest")
HELD = (409, "programs-held")


@pytest.fixture
def is_complete() -> bool:
    """If False, the backup is from the set-up, and only two of the three nodes have acknowledged the wallet again."""
    return True


@pytest.fixture
def pocket(is_complete, tmp_path, monkeypatch, capsys) -> Pocket:
    """A client that has handed out the addresses 0 to 2, lost its disk, and was recovered."""
    pocket = Pocket(a_home(tmp_path), monkeypatch, capsys)
    pocket.earn(1_000_000)
    pocket("balance")
    assert [pocket("receive", "--key", key)["index"] for key in ("order-1", "order-2")] == [1, 2]
    with pocket.home.running():
        assert run(["backup", "show", "--out", "backup.json", "--datadir", "node0"]) == 0
    backup, wallet = read_backup(Path("backup.json").read_bytes())
    if not is_complete:
        Path("backup.json").write_bytes(write_backup(replace(backup, acks=())))
    write_private(Path("words"), " ".join(unseal_seed(CLIENT, b"correct horse").words()).encode())
    shutil.rmtree("client")
    capsys.readouterr()
    recover = ["recover", "--role", "client", "--name", "client", "--backup", "backup.json", "--yes"]
    assert run([*recover, "--words-file", "words", "--kdf-memory", "19", "--datadir", "client", *PASS]) == 0
    assert "assent service resume" in capsys.readouterr().err
    if not is_complete:
        with opened(CLIENT) as party:  # as `assent wallet take` stores them
            for ack in backup.acks[:2]:
                party.append_records(CopyConfirmed(1, ack), wallet_id=wallet.wallet_id)
    pocket("balance")
    return pocket


def test_tokens_wait_for_the_owner_and_then_get_no_earlier_address(api: PaperApi, client):
    with opened(CLIENT) as party:
        write_snapshot(party.store, NEEDED["client"])
    before = api.log_head()
    assert client.post("addresses", {"key": "order-3"}).error == client.pay("bill-1").error == HELD
    assert (client.get("balance").status, api.log_head()) == (200, before)

    resumed = api.pocket("service", "resume", "--next-index", "3", "--forget-keys")
    assert (resumed["next_index"], resumed["still_held"]) == (3, [])
    assert client.post("addresses", {"key": "order-3"})["index"] == 3
    assert client.pay("bill-1").status == 201
    assert api.pocket("service", "resume", "--next-index", "0")["next_index"] == 4


def test_python_waits_too_but_the_owners_terminal_does_not(pocket, monkeypatch):
    monkeypatch.setattr("assent._client.paying.has_service", lambda _: True)
    with Wallet.open("client", passphrase="correct horse") as wallet:
        for call in (
            wallet.new_address,
            lambda: wallet.new_address(key="order-3"),
            lambda: wallet.pay(FRIEND, 10_000, key="bill-1"),
            lambda: wallet.queue(FRIEND, 10_000, key="bill-1"),
        ):
            with pytest.raises(Refused) as caught:
                call()
            # The earlier client may have paid it, so the outcome must not be `not_paid`.
            assert (caught.value.code, caught.value.facts.get("outcome")) == ("programs-held", None)
        assert pocket("receive")["index"] == 1
        pocket("service", "resume", "--next-index", "3", "--forget-keys")
        assert wallet.new_address(key="order-3").index == 3


def test_a_refusal_or_an_index_beyond_the_gap_changes_nothing(api: PaperApi, client, monkeypatch):
    before = api.log_head()
    monkeypatch.setattr("sys.stdin", io.StringIO("no\n"))
    assert run(["service", "resume", "--next-index", "3", "--datadir", "client"]) == Refused.exit_code
    api.pocket.capsys.readouterr()
    api.pocket("service", "resume", "--next-index", "5000", "--forget-keys", fails=2)
    assert (client.pay("bill-1").error, api.log_head()) == (HELD, before)


@pytest.mark.parametrize("is_complete", [False])
def test_a_wallet_that_lacks_an_acknowledgement_resumes_and_pays_but_shows_no_address(pocket):
    pay = ("pay", FRIEND, "10_000sat", "--fee", "2sat/vB", "--wait", "0s", "--key", "bill-1")
    assert pocket(*pay, fails=4)["error"]["code"] == "programs-held"
    assert pocket("service", "resume", "--next-index", "3", "--forget-keys")["still_held"] == []
    assert pocket(*pay)["outcome"] == "paid"
    for words in (("receive",), ("receive", "--key", "order-3"), ("address",), ("address", "--index", "2")):
        assert pocket(*words, fails=3)["error"]["code"] == "wallet-incomplete"


@pytest.mark.parametrize("is_complete", [False])
def test_a_wallet_that_lacks_an_acknowledgement_finds_coins_beyond_the_gap(pocket):
    pocket.node.confirm(pocket.node.tx([], [(pocket.own(1500), 500_000)]))
    assert pocket("balance")["available_sats"] == 1_000_000
    pocket("address", "--used", "1501")
    assert pocket("balance")["available_sats"] == 1_500_000


def test_a_move_to_a_new_wallet_does_not_let_earlier_keys_in():
    wallets = ClientWallets(has_forgotten=True)
    for wallet_id, request in ((b"old", NO_REQUEST), (b"other", NO_REQUEST), (b"new", None)):
        charter = type("Charter", (), {"wallet_id": wallet_id, "name": ""})
        wallets.proposed[wallet_id] = Proposed(charter, b"", request, 0)
    assert hold_of(wallets, b"new")
    wallets.resumed[b"old"] = 1
    assert [bool(hold_of(wallets, wallet_id)) for wallet_id in wallets.proposed] == [False, True, False]


def test_a_script_that_gives_the_commands_a_key_waits_too(pocket):
    pay, receive = ("pay", FRIEND, "10_000sat", "--fee", "2sat/vB", "--wait", "0s"), ("receive",)
    for words in (pay, receive):
        held = pocket(*words, "--key", "order-3", fails=4)
        assert (held["error"]["code"], held.get("outcome")) == ("programs-held", None)
    pocket("service", "resume", "--next-index", "3", "--forget-keys")
    assert pocket(*receive, "--key", "order-3")["index"] == 3
    assert pocket(*pay, "--key", "order-3")["outcome"] == "paid"


def test_an_address_waits_for_the_start_check(api: PaperApi):
    def hold_on_second_look():
        yield True
        with opened(CLIENT) as party:
            party.append_records(ClientBehind(1, BehindSign.SPEND))
        yield False

    api.pocket("service", "resume", "--next-index", "3", "--forget-keys")
    looks = hold_on_second_look()
    with serving_http(
        ignore, CLIENT, api.keys, HttpConfig(port=0), is_checking=lambda: next(looks)
    ) as api.port:
        assert api.client("receive").post("addresses", {"key": "order-3"}).error == HELD
