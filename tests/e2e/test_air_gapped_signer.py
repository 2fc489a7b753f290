"""From set-up to a mined payment, with a signer whose commands all run without a network."""

import json
import shutil
import subprocess
import time

import pytest
from e2e.joined import FRIEND, Devices, root_of
from e2e.offline_device import Safe, joins
from e2e.terminals import PROGRAM
from e2e.tour import free_port
from worlds.waiting import eventually

from assent._device.settings.regtest import use_private_chain
from assent.demo.chain_server import ChainServer
from assent.demo.play import AGE_S
from assent.demo.regtest import RegtestChain
from cluster.protocol.wallets.backup import read_backup
from taproot import Network, address_to_script

CUT_OFF = [shutil.which("unshare") or "false", "--map-root-user", "--net"]
FALSE_CLOCK = "import time; time.time_ns = lambda: 10**9; time.time = lambda: 1.0; "


@pytest.fixture
def safe(tmp_path):
    if subprocess.run([*CUT_OFF, "true"], capture_output=True, check=False).returncode:
        pytest.skip("this system makes no network namespace")
    devices = Devices(tmp_path)
    try:
        yield Safe(
            devices, [*CUT_OFF, PROGRAM[0], "-c", FALSE_CLOCK + "from assent.__main__ import main; main()"]
        )
    finally:
        devices.close()


class Miner:
    """Mines only when told to. `assent regtest` could mine the service's broadcast before a command reports on it."""

    def __init__(self, chain, server, port):
        self.chain, self.server, self.port = chain, server, port

    def funds(self, devices, address):
        with self.server.turn:
            self.chain.fund(address_to_script(address, Network.REGTEST))
        use_private_chain(root_of(devices, "home").beside("client"), self.port)

    def mines(self, txid):
        transaction = eventually(lambda: self.server.sent.get(txid), f"{txid} was not broadcast")
        with self.server.turn:
            self.chain.mine([transaction])


@pytest.fixture
def miner(tmp_path):
    port = free_port()
    with (
        RegtestChain(tmp_path / "chain", int(time.time()) - AGE_S) as chain,
        ChainServer(chain, port) as server,
    ):
        yield Miner(chain, server, port)


def pays(safe, miner):
    devices = safe.devices
    at = devices.begin("home", "pay", FRIEND, "0.5btc", "--fee", "2sat/vB", "--offline")
    at.answer("Passphrase: ", "the passphrase of home")
    request = at.see(r"assent offline export (\w{16})")[1]
    assert at.end() == 5
    at = devices.begin("home", "approve", request, "--yes")
    at.answer("Passphrase: ", "the passphrase of home")
    assert at.end() == 0, at.screen
    exported = safe.export(request, at="phone")
    at = safe.reads("sign")
    at.see(rf"pay 0.5 BTC \(50,000,000 sat\) to {FRIEND}")
    at.see(
        f"approved by: home\n  no approval in this bundle from: phone\n  match words: {exported['match_words']}"
    )
    for typed in ("0.05 BTC", "50,000,000 sat"):
        at.answer("The amount: ", typed)
    for typed in (FRIEND[-5:], FRIEND[-7:-1], FRIEND[-6:]):
        at.answer("characters of the address: ", typed)
    assert at.end() == 0, at.screen
    at = devices.begin("home", "offline", "import", safe.back)
    at.answer("Passphrase: ", "the passphrase of home")
    txid = at.see(r"(\w{64}) is unconfirmed")[1]
    assert at.end() == 0, at.screen
    miner.mines(txid)
    assert safe.hand_in("phone")["txid"] == txid


def at_home(safe, *words, exit_code=0):
    at = safe.devices.begin("home", *words)
    at.answer("Passphrase: ", "the passphrase of home")
    assert at.end() == exit_code, at.screen
    return at.screen


def newest_payment(safe):
    return json.loads(safe.devices.run("home", "payments", "--json").stdout)["payments"][-1]


def signed_offline(safe, amount, *words):
    """Start a payment or a bump, and carry it to the air-gapped signer. Return the request's id."""
    at_home(safe, *words, "--wait", "0s", exit_code=5)
    request = newest_payment(safe)["request_id"]
    at_home(safe, "approve", request, "--yes")
    safe.export(request)
    at = safe.reads("sign")
    at.answer("The amount: ", amount)
    at.answer("characters of the address: ", FRIEND[-6:])
    assert at.end() == 0, at.screen
    return request


def assert_round_trip_refused(safe, request, code):
    for words in (("import", safe.back), ("export", request)):
        done = safe.devices.run("home", "offline", *words, "--out", safe.there, "--json")
        assert (done.returncode, json.loads(done.stdout)["error"]["code"]) == (4, code)


def bumps_and_withdraws(safe, miner):
    request = signed_offline(safe, "0.1 BTC", "pay", FRIEND, "0.1btc", "--fee", "2sat/vB", "--offline")
    at_home(safe, "cancel")
    assert_round_trip_refused(safe, request, "payment-withdrawn")

    at_home(safe, "pay", FRIEND, "0.2btc", "--fee", "2sat/vB", "--offline", "--wait", "0s", exit_code=5)
    superseded = newest_payment(safe)
    signed_offline(safe, "0.2 BTC", "bump", superseded["id"], "--fee", "3sat/vB")
    done = safe.devices.run("home", "offline", "export", superseded["request_id"], "--json")
    assert json.loads(done.stdout)["error"]["code"] == "request-superseded"
    txid = safe.hand_in("phone")["txid"]
    miner.mines(txid)  # the wallet service has broadcast it
    eventually(lambda: newest_payment(safe)["status"] in ("broadcast", "confirmed"))
    assert '"outcome": "already_paid"' in at_home(safe, "offline", "import", safe.back, "--json")


def cancels(safe, miner):
    at_home(safe, "pay", FRIEND, "0.3btc", "--fee", "2sat/vB", "--offline", "--wait", "0s", exit_code=5)
    safe.devices.run("phone", "stop")  # it would approve a transfer within the wallet by itself
    at = safe.devices.begin("home", "cancel", "--on-chain", "--fee", "2sat/vB", "--wait", "0s")
    at.answer("Passphrase: ", "the passphrase of home")
    assert at.end() in (5, 6), at.screen  # 6 until the coordinator has noticed that the phone is gone
    payment = newest_payment(safe)
    at_home(safe, "approve", payment["request_id"], "--yes")
    safe.export(payment["request_id"])
    at = safe.reads("sign")
    at.answer("Its fee: ", f"{payment['attempts'][-1]['fee_sats']} sat")
    assert at.end() == 0, at.screen
    imported = at_home(safe, "offline", "import", safe.back, "--json")
    assert '"status": "cancelling"' in imported and '"outcome": "pending"' in imported
    miner.mines(payment["attempts"][-1]["txid"])


def test_it_joins_makes_the_key_verifies_an_address_pays_and_drills(safe, miner):
    address = joins(safe)
    for name in safe.devices.names:
        assert read_backup(root_of(safe.devices, name).backup_file("savings").read_bytes())[1].may_receive, (
            name
        )
    assert [safe.gives("address", one).end() for one in (address, FRIEND)] == [0, 4]
    miner.funds(safe.devices, address)
    pays(safe, miner)
    bumps_and_withdraws(safe, miner)
    safe.export("--drill", at="phone")
    at = safe.reads("sign")
    assert at.end() == 0, at.screen
    assert safe.hand_in("phone")["drill"] == {"savings": True}
    devices = safe.devices
    copy = str(devices.root / "copy.json")
    assert safe.gives("backup", copy).end() == 0
    assert devices.run("phone", "backup", "check", copy).returncode == 0
    cancels(safe, miner)
    devices.run("home", "stop")
    places = [root_of(devices, name) for name in devices.names] + [
        root_of(devices, "home").beside("coordinator")
    ]
    audited = devices.run("home", "audit", *(str(place.path) for place in places))
    assert "policy limits: holds (7 spends signed)" in audited.stdout
    assert audited.returncode == 3, "no rule is broken (8), and without transcripts not all is proven"
