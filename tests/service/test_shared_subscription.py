# tier: all
"""Commands use the running service's subscription at a real ElectrumX, and show every deposit that it has mined."""

import os
import signal
from dataclasses import dataclass

import pytest
from worlds.core_double import CoreDouble
from worlds.electrum_meter import ElectrumMeter
from worlds.electrumx import ElectrumX, server
from worlds.served import FRIEND, ServedWallet

from assent._client.datadir.wallets import shown_wallet
from cluster.errors import UsageError
from cluster.process.control_socket import control_call
from cluster.process.party import opened
from cluster.protocol.records.journal import AddressRecord
from cluster.protocol.records.table import note
from taproot import WalletPath

pytestmark = pytest.mark.skipif(not server().exists(), reason="needs btcd: make peers")

ALL_ADDRESSES = 2_000


@dataclass
class Shop:
    wallet: ServedWallet
    electrumx: ElectrumX
    meter: ElectrumMeter
    sats: int = 0

    def use(self, meter):
        self.wallet.cluster.configure("chain", f"{{kind: electrum, url: '{meter.url}'}}")

    def mine(self):
        self.wallet.node.mine(1)
        self.electrumx.await_height(self.wallet.node("getblockcount"))

    def deposit(self, index=0):
        public = shown_wallet(self.wallet.cluster.client, self.wallet.name)[0].public
        self.wallet.node.give(public.address(WalletPath(0, index)), 500_000)
        self.sats += 500_000
        self.mine()

    def requests_of_balance(self):
        """Check `assent balance`, and return how often anyone asked about an address meanwhile."""
        before = self.meter.address_requests
        shown = self.wallet.run("balance").need()
        assert (shown["ready_sats"], shown["height"]) == (self.sats, self.wallet.node("getblockcount"))
        return self.meter.address_requests - before


@pytest.fixture(scope="module")
def core(node):
    node.mine(300)  # SegWit is active from block 432 on
    with CoreDouble(node) as made:
        yield made


@pytest.fixture
def shop(core, served, tmp_path):
    """Each test has its own server, which slows down a client for what its earlier connections have cost."""
    with ElectrumX(tmp_path / "x", core) as electrumx, ElectrumMeter(electrumx.port) as meter:
        made = Shop(served, electrumx, meter)
        made.use(meter)
        assert made.requests_of_balance() == ALL_ADDRESSES
        yield made
        served.cluster.stop_service()


def test_balance_and_pay_ask_only_about_addresses_that_are_new_or_were_paid(shop):
    shop.mine()
    assert shop.requests_of_balance() == 0
    shop.deposit()
    assert shop.requests_of_balance() <= 3
    shop.deposit(1_100)
    with opened(shop.wallet.cluster.client, "client") as party:
        party.append([note(AddressRecord(1, 1_100), bytes.fromhex(shop.wallet.wallet_id))])
    assert 1_100 <= shop.requests_of_balance() <= 1_103
    before = shop.meter.address_requests
    shop.mine()
    assert shop.wallet.pay(FRIEND, 20_000).need()["outcome"] == "paid"
    assert shop.meter.address_requests - before < 10


def test_a_hung_or_stopped_service_hides_no_deposit(shop):
    pid = shop.wallet.cluster.service_pid()
    assert pid
    os.kill(pid, signal.SIGSTOP)
    try:
        shop.deposit()
        assert shop.requests_of_balance() > ALL_ADDRESSES
    finally:
        os.kill(pid, signal.SIGCONT)
    shop.wallet.cluster.stop_service()
    shop.deposit()
    assert shop.requests_of_balance() > ALL_ADDRESSES


def test_the_service_subscribes_again_after_a_lost_connection_and_at_another_server(shop):
    shop.meter.disconnect()
    shop.deposit()
    assert ALL_ADDRESSES < shop.requests_of_balance() < 2 * ALL_ADDRESSES
    with ElectrumMeter(shop.electrumx.port) as other:
        shop.use(other)
        shop.deposit()
        assert shop.requests_of_balance() == 0
        assert ALL_ADDRESSES < other.address_requests < 2 * ALL_ADDRESSES


def test_a_rescan_finds_a_deposit_whose_notification_was_lost(shop):
    shop.meter.loses_notifications = True
    shop.deposit()
    assert shop.wallet.run("rescan").need()["found"] == 1
    assert shop.requests_of_balance() == 0


@pytest.mark.parametrize(
    "fields", [{}, {"id": "", "wallet_id": "A" * 43 + "=", "used": [0, 0], "since_s": 0}]
)
def test_an_invalid_request_for_a_scan_is_refused(cluster, fields):
    cluster.start_service()
    with pytest.raises(UsageError) as raised:
        control_call(cluster.client.control_socket, {"do": "scan", **fields})
    assert raised.value.code == "invalid-field"
