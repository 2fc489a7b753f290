"""What a phone stored in a browser opens in today's phone code, and its key share signs."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from e2e.joined import FRIEND
from stored.differences import differences
from stored.stored_devices import opened, stored_phone
from stored.stored_statements import ARCHIVES, private_chain

from assent._device.phone.page_files import page_folder
from assent.demo.regtest import RegtestChain
from cluster.errors import ConfigError, WrongPassphrase
from cluster.protocol.wallets.backup import read_backup
from taproot import Coin, Network, OutPoint, Payment, WalletPath, address_to_script, build_psbt

ARCHIVE = Path(__file__).with_name("phones") / "release-2.tar.gz"


@pytest.fixture
def stored(tmp_path):
    """The first device and the locked phone, at the hour when they were left. The third device is gone."""
    try:
        page_folder()  # the stored gateway serves the page, and does not start without it
    except ConfigError:
        pytest.skip("NO TEST OF THE STORED PHONE: `make phone` was not run")
    with opened(ARCHIVE, tmp_path, online=["home"]) as (devices, facts):
        owner = stored_phone(facts["phone"], devices.shift_ns)
        yield devices, owner, facts["first_address"]
        owner.closes()


def test_the_stored_share_opens_with_its_passkey_and_signs(stored, tmp_path):
    devices, owner, address = stored
    assert (owner.phone.state()["stage"], owner.phone.state()["name"]) == ("member", "phone")
    with pytest.raises(WrongPassphrase):
        owner.does(lambda: owner.phone.live(bytes(32)))
    owner.does(lambda: owner.phone.live(owner.secret))
    owner.until(lambda: owner.asks({"do": "status"})["heads"]["settled"])

    public = read_backup(devices.place("home").backup_file("savings").read_bytes())[1].public
    file, paid = tmp_path / "payment.psbt", Payment.to_address(FRIEND, 500_000, Network.REGTEST)
    with RegtestChain(tmp_path / "chain") as chain:
        txid, vout, sats = chain.fund(address_to_script(address, Network.REGTEST))
        coin = Coin(OutPoint(txid, vout), sats, WalletPath(0, 0))
        file.write_bytes(
            build_psbt(public, coins=[coin], payments=[paid], fee_sats=1_000, change=WalletPath(1, 5))
        )
        signing = devices.begin("home", "sign", str(file), "--tx")
        [asked] = owner.until(lambda: owner.asks({"do": "pending"})["pending"])
        owner.until(lambda: devices.pending("home"))
        devices.approve("home", asked["id"])
        owner.asks({"do": "answer", "id": asked["id"], "yes": True}, proven=True)
        signed = devices.finish(signing).need()
        chain.mine([bytes.fromhex(signed["transaction"])])


def in_todays_names(holdings):
    """Return what release 15 gave its page, with the fields that have been renamed since."""

    def entry(at_s, state, payment_id, height, **same):
        return same | {
            "time": at_s,
            "payment": payment_id or None,
            "height": height if state == "confirmed" else None,
            "unsent": state == "signed",
            "reverted": state == "reverted",
        }

    def payment(approvals, **same):
        for verdict in approvals:  # as in `--json`, only a person's reply has `approver`
            assert verdict.pop("approver") is False
        return same | {"approvals": approvals}

    def overview(funds, tip_s, synced_s, history, payments, **same):
        same["payments"] = [payment(**old) for old in payments]
        times = {"tip_time": tip_s or None, "synced_time": synced_s or None}
        return same | funds | times | {"history": [entry(**old) for old in history]}

    return overview(**holdings)


def test_a_phone_shows_its_stored_replies_and_approves_the_waiting_payment(tmp_path):
    with opened(ARCHIVES / "phone-15.tar.gz", tmp_path, online=["home"]) as (devices, facts):
        owner = stored_phone(facts["phone"], devices.shift_ns)
        try:
            owner.does(lambda: owner.phone.live(owner.secret))
            holdings = owner.does(lambda: owner.phone.paying.holdings("savings", fresh=False))
            assert differences(in_todays_names(facts["holdings"]), json.loads(json.dumps(holdings))) == []

            [payment] = (each for each in holdings["payments"] if each["key"] == "rent")
            owner.until(lambda: owner.asks({"do": "status"})["heads"]["settled"])
            [asked] = owner.until(lambda: owner.asks({"do": "pending"})["pending"])
            owner.asks({"do": "answer", "id": asked["id"], "yes": True}, proven=True)
            with private_chain(devices, "home", facts["chain_port"]):
                paid = devices.told("home", *facts["waiting"], "--wait", "60s", passphrase=True)
            assert paid["txid"] == payment["txid"]
        finally:
            owner.closes()
