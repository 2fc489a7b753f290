"""A stolen token pays, the owner freezes, and `cancel` or the rescue saves all. Real processes on btcd."""

import json
import urllib.request

import pytest
from e2e.joined import FRIEND, Devices
from worlds.btcd import FAUCET, Btcd, program
from worlds.ports import free_port
from worlds.started import RESCUE
from worlds.waiting import eventually

pytestmark = pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers")

COIN = 2_000_000


@pytest.fixture
def btcd(tmp_path):
    with Btcd(tmp_path / "btcd", FAUCET) as btcd:
        btcd.mine(450)  # SegWit is active from block 432 on
        yield btcd


@pytest.fixture
def devices(tmp_path_factory):
    devices = Devices(tmp_path_factory.mktemp("theft"), names=("home", "phone", "spare"))
    for name, person in devices.people.items():
        person.is_warm = True
        (devices.root / f"{name}.pass").touch(0o600)
        (devices.root / f"{name}.pass").write_text(f"the passphrase of {name}")
    yield devices
    devices.close()


def pay_with(token, where):
    order = {"key": "theft", "outputs": [{"address": FRIEND, "sats": 20_000}], "fee_rate": 8}
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    request = urllib.request.Request(
        f"http://{where}/v1/wallets/savings/payments", json.dumps(order).encode(), headers
    )
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()


@pytest.fixture
def run(devices):
    def run(name, line, *, unlocks=False, exits=0):
        key = ("--passphrase-file", str(devices.root / f"{name}.pass")) if unlocks else ()
        done = devices.run(name, *line.split(), *key, "--json")
        assert done.returncode == exits, done.stdout + done.stderr
        return json.loads(done.stdout)

    return run


@pytest.fixture
def stolen(devices, btcd, run):
    """The txid of the thief's payment. The wallet is frozen, and a cancellation waits for its owners."""
    btcd.give(devices.all_the_way("--set-up", "solo", "--rescue-to", RESCUE), COIN, coins=3)
    btcd.mine(1)
    where = f"127.0.0.1:{free_port()}"
    run("home", f"chain use {btcd.where}")
    run("home", f"service configure --http {where}")
    token = run("home", "token create payouts --scope pay", unlocks=True)["token"]
    run("home", "stop")
    run("home", "run --background", unlocks=True)
    assert run("home", "balance")["available_sats"] == 3 * COIN

    pay_with(token, where)
    [stolen] = eventually(lambda: btcd("getrawmempool"))
    run("home", "freeze --everywhere")
    run("home", "cancel theft --fee 20sat/vB --wait 0s", unlocks=True, exits=5)
    for name in ("home", "phone"):
        eventually(lambda name=name: run(name, "pending")["pending"])
    return stolen


def test_the_owners_cancel_a_stolen_tokens_payment_during_the_freeze(btcd, run, stolen):
    theft = run("home", "payments theft")["payment"]
    for name in ("home", "phone"):
        assert btcd("getrawmempool") == [stolen]
        run(name, f"approve {theft['request_id']} --number {theft['number']}", unlocks=True)
    eventually(lambda: stolen not in btcd("getrawmempool"))
    btcd.mine(1)
    eventually(lambda: run("home", "payments theft")["payment"]["status"] == "cancelled")
    assert run("home", "balance")["ready_sats"] > 3 * COIN - 3_000
    refusal = run("home", f"pay {FRIEND} 10000sat --fee 2sat/vB", unlocks=True, exits=4)
    assert refusal["error"]["code"] == "refused-by-nodes"


def test_the_rescue_outbids_a_stolen_tokens_payment_that_could_not_be_cancelled(devices, btcd, run, stolen):
    rescue = "rescue --fee-rate 5sat/vB"  # less than the thief pays, and to the address in home's policy
    asking = devices.begin("home", *rescue.split(), "--passphrase-file", str(devices.root / "home.pass"))
    for name in ("home", "phone"):
        eventually(lambda name=name: len(run(name, "pending")["pending"]) == 3)
    for payment in run("home", "payments")["payments"]:
        for name in ("home", "phone") if payment["kind"] == "rescue" else ():
            words = ("approve", payment["request_id"], "--number", payment["number"])
            done = devices.run(name, *words, "--passphrase-file", str(devices.root / f"{name}.pass"))
            assert done.returncode == 0 and "a rescue with --listen" in done.stderr, done.stderr
    assert asking.end() == 0, asking.screen

    height = btcd("getblockcount")
    btcd.mine(1)
    mined = [btcd("getrawtransaction", txid, 1) for txid in btcd.txids_after(height, height + 1)]
    assert sorted(len(tx["vin"]) for tx in mined if tx["txid"] != stolen) == [1, 2]
    outputs = [output for tx in mined for output in tx["vout"]]
    assert [output["scriptPubKey"]["address"] for output in outputs] == [RESCUE] * 2
    assert round(sum(output["value"] for output in outputs) * 1e8) > 3 * COIN - 3_000
    assert run("home", "balance")["ready_sats"] == 0
    assert run("home", "payments theft")["payment"]["status"] == "cancelled"
