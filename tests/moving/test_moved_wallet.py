"""A moved wallet hands out no new address, and the service reports what still arrives."""

import pytest
from moving.test_move_after_changes import MOVE, api_of

from assent._client.addresses.addresses import hand_out_address
from assent._client.retrying import ServiceTrouble
from assent._client.settings.service_config import read_service_config
from assent._client.syncing.state import KnownWallet, open_wallet
from assent.events import ignore
from assent.service.driving import drive_wallet
from assent.service.requests import OpenRequests
from cluster.errors import UsageError
from cluster.process.party import unseal_seed

OLD = ("--wallet", "savings")


def test_no_command_program_or_phone_gets_a_new_address(solo):
    solo.earn(5_000_000)
    with api_of(solo) as api:
        known = api.post("addresses", {"key": "before"})["address"]
        assert solo(*MOVE)["done"]
        assert api.post("addresses", {"key": "before"})["address"] == known
        refused = api.post("addresses", {"key": "after"})
        assert (refused.status, refused["code"]) == (409, "wallet-moved")
    for words in ("receive", "receive --no-sync", "receive --key k", "address --new", "address --index 50"):
        assert solo(*words.split(), *OLD, fails=2)["error"]["code"] == "wallet-moved"
    with open_wallet(ignore, solo.datadir, KnownWallet(solo.wallets["savings"], (0, 0))) as wallet:
        with wallet.ledger.locked(), pytest.raises(UsageError) as error:
            hand_out_address(wallet.ledger.party, wallet, for_device=True)
        assert error.value.code == "wallet-moved"
    assert solo("receive")["address"]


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
