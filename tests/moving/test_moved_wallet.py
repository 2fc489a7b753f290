"""A moved wallet hands out no new address, and the service reports what still arrives."""

import pytest
from moving.test_move_after_changes import MOVE, api_of
from worlds.btcd import MINER

import assent
from assent._client.addresses.addresses import hand_out_address
from assent._client.retrying import ServiceTrouble
from assent._client.settings.service_config import read_service_config
from assent._client.syncing.state import KnownWallet, open_wallet
from assent.events import ignore
from assent.service.driving import drive_wallet
from assent.service.requests import OpenRequests
from assent.service.stops import StopKeeper
from cluster.errors import UsageError
from cluster.process.party import unseal_seed
from cluster.signer.node.owner_commands import WalletMoved

OLD = ("--wallet", "savings")
RECEIVING = (
    "receive",
    "receive --no-sync",
    "receive --key k",
    "address",
    "address --new",
    "address --index 0",
)


def test_no_command_program_or_phone_gets_a_new_address(solo):
    solo.earn(5_000_000)
    with api_of(solo) as api:
        assert api.post("addresses", {"key": "before"})["address"]
        assert solo(*MOVE)["done"]
        assert "wallet retire" not in solo.said
        for key in ("before", "after"):
            refused = api.post("addresses", {"key": key})
            assert (refused.status, refused["code"]) == (409, "wallet-moved")
    for words in (*RECEIVING, "address --index 50"):
        assert solo(*words.split(), *OLD, fails=2)["error"]["code"] == "wallet-moved"
    with open_wallet(ignore, solo.datadir, KnownWallet(solo.wallets["savings"], (0, 0))) as wallet:
        with wallet.ledger.locked(), pytest.raises(UsageError) as error:
            hand_out_address(wallet.ledger.party, wallet, for_device=True)
        assert error.value.code == "wallet-moved"
    assert solo("receive")["address"]


def test_the_nodes_marks_stop_every_address_but_no_payment_until_the_owner_reopens(solo):
    solo.earn(5_000_000)
    address = solo("receive", "--key", "k")["address"]
    for node in ("home", "spare"):
        solo.answer(node, WalletMoved(solo.wallets["savings"].wallet_id))
    solo.settle()
    keys = unseal_seed(solo.datadir, b"correct horse").keys("regtest")
    StopKeeper(ignore, solo.datadir, keys).step()
    for words in RECEIVING:
        error = solo(*words.split(), fails=2)["error"]
        assert error["code"] == "wallet-moved" and "assent wallet reopen --wallet savings" in error["text"]
    with assent.Wallet.open("client") as wallet:
        for key in (None, "k"):
            with pytest.raises(UsageError) as refused:
                wallet.new_address(key=key)
            assert refused.value.code == "wallet-moved"
    assert solo("address", address)["is_moved"] and solo("wallet", "list")["wallets"][0]["is_moved"]
    assert solo("wallet", "show")["addresses"] and "do not send funds to it" in solo.said
    solo("pay", MINER, "9_000sat", "--fee", "2sat/vB")
    assert solo("balance")["available_sats"] > 4_900_000

    solo("wallet", "reopen", *OLD)
    StopKeeper(ignore, solo.datadir, keys).step()
    assert solo("receive", "--key", "k")["address"] == address
    assert solo("wallet", "show")["addresses"] and "has been moved" not in solo.said
    solo("wallet", "retire", *OLD)
    assert solo("receive", fails=2)["error"]["code"] == "wallet-moved"


def test_reopening_a_wallet_in_use_does_not_override_a_later_move(solo):
    solo("wallet", "reopen", *OLD)
    solo.earn(5_000_000)
    solo.create(name="vault")
    assert solo(*MOVE, *OLD, "--to", "vault")["done"]
    assert "`assent wallet retire --wallet savings` on two of its nodes" in solo.said
    assert solo("receive", *OLD, fails=2)["error"]["code"] == "wallet-moved"


def test_an_idle_service_asks_again_after_a_few_minutes(solo, monkeypatch):
    keeper = StopKeeper(ignore, solo.datadir, unseal_seed(solo.datadir, b"correct horse").keys("regtest"))
    keeper.step()
    for node in ("home", "spare"):
        solo.answer(node, WalletMoved(solo.wallets["savings"].wallet_id))
    solo.settle()
    keeper.step()
    assert solo("receive")["address"]
    monkeypatch.setattr("assent.service.stops._EXCHANGE_EVERY_S", 0)
    keeper.step()
    assert solo("receive", fails=2)["error"]["code"] == "wallet-moved"


def test_an_idle_service_reports_a_late_deposit_until_it_is_moved(solo):
    keys = unseal_seed(solo.datadir, b"correct horse").keys("regtest")

    def troubles():
        events, requests = [], OpenRequests(ignore, solo.datadir, keys)
        for _ in range(6):
            solo.bitcoin.confirm()
        settings, wallet_id = read_service_config(solo.datadir), solo.wallets["savings"].wallet_id
        drive_wallet(events.append, solo.datadir, keys, requests, lambda: settings, wallet_id)
        return [event.code for event in events if isinstance(event, ServiceTrouble)]

    solo.earn(5_000_000)
    assert troubles() == []
    assert solo(*MOVE)["done"] and troubles() == []
    solo.earn(700_000)
    assert troubles() == ["late-deposit"]
    assert solo(*MOVE, *OLD)["done"] and troubles() == []
