"""A shop from `assent start` to a paid order, with real processes on btcd. The tests are one story, in order."""

from __future__ import annotations

import json
import re
import urllib.error
import urllib.request
from collections.abc import Iterator
from typing import Any

import pytest
from e2e.joined import ASKED, COMMON, FRIEND, OWN, QUICK, Devices, root_of
from e2e.terminals import Person
from e2e.tour import free_port
from worlds.btcd import FAUCET, Btcd, program
from worlds.waiting import eventually

import assent

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
]

FEE = ("--fee", "2sat/vB")


class Shop:
    """Three signing computers and a till."""

    def __init__(self, devices: Devices, btcd: Btcd) -> None:
        self.devices, self.btcd = devices, btcd
        devices.people["till"] = Person(devices.root, "till")
        for name, person in devices.people.items():
            person.is_warm = True
            (devices.root / f"{name}.pass").touch(0o600)
            (devices.root / f"{name}.pass").write_text(f"the passphrase of {name}")

    def key(self, name: str) -> tuple[str, str]:
        return "--passphrase-file", str(self.devices.root / f"{name}.pass")

    def __call__(self, name: str, *words: str, exits: int = 0) -> Any:
        done = self.devices.run(name, *words, "--json")
        assert done.returncode == exits, done.stdout + done.stderr
        return json.loads(done.stdout)


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    root = tmp_path_factory.mktemp("shop")
    devices = Devices(root, names=("home", "laptop", "spare"))
    with Btcd(root / "btcd", FAUCET) as btcd:
        try:
            btcd.mine(450)  # SegWit is active from block 432 on
            yield Shop(devices, btcd)
        finally:
            devices.run("till", "stop")
            devices.close()


def test_the_set_up_goes_on_to_the_till(shop: Shop) -> None:
    devices, till_owner = shop.devices, shop.devices.people.pop("till")
    home = devices.start("--set-up", "shop")
    others = devices.join_in_order(*devices.names[1:])
    devices.compare()
    assert [at.end() for at in others] == [0, 0]
    devices.people["till"] = till_owner
    home.answer("Invite the till now.*: ", "")
    home.see("for ever")
    till = devices.begin("till", "join", home.see(r"assent join (\S+)\n")[1], *QUICK)
    till_owner.sets_up(till)
    assert home.see(COMMON)[1] == till.see(COMMON)[1]
    home_code, till_code = home.see(OWN)[1], till.see(OWN)[1]
    till.answer(ASKED, home_code)
    home.answer(ASKED, till_code)
    home.answer("Passphrase: ", "the passphrase of home")
    words = re.findall(r"(\d+)\. ([a-z]+)", till.see(r"this fingerprint:(?s:.*?)12\. [a-z]+\n")[0])
    assert (till.end(), home.end()) == (0, 0), home.screen
    fingerprint = " ".join(word for _, word in sorted(words, key=lambda pair: int(pair[0])))
    [change] = eventually(lambda: shop("laptop", "member", "list")["changes"])
    shop(
        "laptop",
        "member",
        "approve",
        change["id"],
        "--fingerprint",
        fingerprint,
        "--yes",
        *shop.key("laptop"),
    )
    eventually(lambda: shop("home", "member", "list")["epoch"] == 2)
    shop("home", "chain", "use", shop.btcd.where)


def test_the_till_shows_addresses_and_sees_deposits(shop: Shop) -> None:
    before = [shop("home", "receive")["index"] for _ in range(3)]
    till = shop.devices.begin("till", "chain", "use", shop.btcd.where)  # its first command fetches the wallet
    till.answer("Passphrase: ", "the passphrase of till")
    assert till.end() == 0, till.screen
    order = shop("till", "receive", "--label", "order 1")
    assert order["index"] > max(before)
    assert shop("home", "receive")["index"] != order["index"]
    shop.btcd.give(order["address"], 400_000)
    shop.btcd.mine(1)
    assert shop("till", "balance")["available_sats"] == shop("home", "balance")["available_sats"] == 400_000
    event = json.loads(shop.devices.run("till", "watch", "--once", "--confirmations", "1").stdout)
    assert (event["event"], event["label"], event["sats"]) == ("received", "order 1", 400_000)
    status = shop.devices.run("till", "status", *shop.key("till")).stdout
    assert status.startswith("viewer till")
    assert "drill" not in status and "payments" not in status, "it can neither run a drill nor pay"
    for command in ("history", "coins", "wallets", "descriptor", "doctor", "pending"):
        shop("till", command)


@pytest.mark.parametrize(
    "line",
    [
        f"pay {FRIEND} 10_000sat",
        f"pay {FRIEND} 10_000sat --dry-run",
        "cancel abcd1234",
        "bump abcd1234",
        "consolidate",
        "approve abcd1234",
        "refuse abcd1234",
        "requests",
        "freeze",
        "freeze --everywhere",
        "drill",
        "rescue --fee-rate 2sat/vB",
        "keygen --name second --threshold 2",
        "member remove home-client",
        "member add friend --as client",
        "token create payouts --scope pay",
    ],
)
def test_the_till_is_told_in_one_line_what_it_cannot_do(shop: Shop, line: str) -> None:
    done = shop.devices.run("till", *line.split(), "--json")
    error = json.loads(done.stdout)["error"]
    assert error["code"] == "wrong-role", error
    assert "viewer" in done.stderr and len(done.stderr.splitlines()) == 1, done.stderr


def test_a_program_takes_addresses_until_the_gap_limit_and_the_last_one_is_seen(shop: Shop) -> None:
    with assent.Wallet.open(root_of(shop.devices, "till").root, passphrase="the passphrase of till") as till:
        with pytest.raises(assent.ConfigError, match="viewer"):
            till.pay(FRIEND, 10_000, key="refund")
        orders = []
        with pytest.raises(assent.UsageError) as refusal:
            orders.extend(till.new_address(key=f"order-{n}", sync=False) for n in range(1_000))
        assert refusal.value.code == "index-beyond-gap"
        assert len(orders) >= 111
        shop.btcd.give(orders[-1].address, 500_000)
        shop.btcd.mine(1)
        assert till.balance().available_sats == 900_000
        far = [till.new_address(sync=False) for _ in range(90)][-1]
    assert far.index > 1_500
    shop.btcd.give(far.address, 600_000)
    shop.btcd.mine(1)
    assert shop("home", "balance")["available_sats"] == 1_500_000


def test_the_tills_service_answers_over_http(shop: Shop) -> None:
    where = f"127.0.0.1:{free_port()}"
    shop("till", "service", "configure", "--http", where)
    token = shop("till", "token", "create", "web", "--scope", "read,receive", *shop.key("till"))["token"]
    shop("till", "run", "--background", *shop.key("till"))

    def call(path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        request = urllib.request.Request(f"http://{where}/v1/wallets/savings/{path}", data, headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as reply:
            return json.load(reply)

    txid = shop.btcd.give(call("addresses", {"key": "web-1"})["address"], 100_000)
    shop.btcd.mine(1)
    eventually(lambda: txid in json.dumps(call("events")))
    with pytest.raises(urllib.error.HTTPError, match="403"):
        call("payments", {"key": "theft", "outputs": [{"address": FRIEND, "sats": 10_000}]})
    shop("till", "health")


@pytest.mark.parametrize(("away", "signers"), [("spare", ("home", "laptop")), ("laptop", ("home", "spare"))])
def test_home_and_either_other_signer_spend_the_tills_deposits(
    shop: Shop, away: str, signers: tuple[str, str]
) -> None:
    shop(away, "stop")
    home = shop.devices.begin("home", "pay", FRIEND, "700_000sat", *FEE, "--key", away)
    home.answer("Passphrase: ", "the passphrase of home")
    request_id, number = home.see(r"(?s)request (\w+).*?number: (\d{6})").groups()
    for name in signers:
        eventually(lambda name=name: request_id[:8] in shop.devices.run(name, "pending").stdout)
        shop(name, "approve", request_id, "--number", number, *shop.key(name))
    home.see("waiting for a miner")
    shop.btcd.mine(1)
    assert home.end() == 0, home.screen
    assert shop("till", "balance")["available_sats"] == shop("home", "balance")["available_sats"]
    shop(away, "run", "--background", *shop.key(away))


def test_a_till_that_was_off_stops_once_two_nodes_have_marked_the_wallet(shop: Shop) -> None:
    shop("till", "stop")
    for name in ("laptop", "spare"):
        shop(name, "wallet", "retire", "--wallet", "savings", *shop.key(name))
    assert shop("laptop", "address", exits=2)["error"]["code"] == "wallet-moved"
    known = shop("till", "receive", "--key", "web-1")["address"]
    shop("till", "run", "--background", *shop.key("till"))
    eventually(lambda: shop("till", "wallets")["wallets"][0]["is_moved"])
    assert shop("till", "receive", "--key", "web-1", exits=2)["error"]["code"] == "wallet-moved"
    shop("till", "wallet", "reopen", "--wallet", "savings")
    assert shop("till", "receive", "--key", "web-1")["address"] == known
