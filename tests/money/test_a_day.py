"""The everyday payment commands against a real Bitcoin node. `make test-chain` runs these tests."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest
from e2e.terminals import Terminal
from e2e.warm import WarmCluster
from worlds.btcd import MINER, Btcd, program

from assent.demo.local_cluster import CLIENT, COORDINATOR, LocalCluster

pytestmark = [
    pytest.mark.ordered,
    pytest.mark.skipif(not program().exists(), reason="needs btcd: make peers"),
]

PROFILE = """\
schema: 1
name: {name}
network: regtest
limits:
  fee: {{max: 10_000_000sat, max_rate: 5000sat/vB}}
  amount: {{sent: unlimited}}
  velocity: [{{window: 24h, count: 1000}}]
tiers:
  - {{name: anything, when: {{pays_only: anyone}}, then: approve}}
rescue: {{to: bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2, fee: 200_000sat}}
"""

KINDS = {"savings": (), "tree": ("--scheme", "musig2")}


class Day:
    """A wallet and a Bitcoin node."""

    def __init__(self, cluster: LocalCluster, wallet: str, node: Btcd) -> None:
        self.cluster, self.wallet, self.node = cluster, wallet, node

    def __call__(self, *words: str, fails: int = 0) -> Mapping[str, object]:
        typed = (*words, "--wallet", self.wallet)
        asks = words[0] in {"pay", "bump", "cancel", "consolidate"}
        done = self.cluster.run(CLIENT, *typed, passphrase=asks)
        assert done.code == fails, done
        return done.facts

    def pool(self) -> list[str]:
        return list(self.node("getrawmempool"))

    def held(self) -> int:
        return int(str(self("balance")["ready_sats"]))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    profiles = {name: PROFILE.format(name=name) for name in ("home", "phone", "offline")}
    with WarmCluster(tmp_path_factory.mktemp("day"), profiles, kdf_memory_mib=19) as made:
        made.create()
        made.accept_roster()
        made.start(COORDINATOR, *made.nodes)
        for name, more in KINDS.items():
            made.make_wallet(name, 2, *more)
        yield made


@pytest.fixture
def wallet() -> str:
    return "savings"


@pytest.fixture
def day(cluster: LocalCluster, wallet: str, tmp_path: Path) -> Iterator[Day]:
    """A new chain on which the wallet owns a few UTXOs."""
    place = cluster.datadir(CLIENT) / "regtest"
    for known in (*place.glob("coins-*"), *place.glob("headers*")):
        known.unlink()
    config = place / "config.yaml"
    before = config.read_text()
    address = cluster.run(CLIENT, "receive", "--wallet", wallet).need()["address"]
    with Btcd(tmp_path / "btcd", str(address)) as node:
        config.write_text(f"{before}chain: {node.where}\n")
        node.mine(104)
        yield Day(cluster, wallet, node)
    config.write_text(before)


@pytest.mark.parametrize("wallet", KINDS)
def test_pay_bump_cancel_and_look(day: Day) -> None:
    day("label", MINER, "bob")
    paid = day("pay", "bob", "0.005btc", "--fee", "2sat/vB", "--wait", "1s")
    assert day.pool() == [paid["txid"]]
    assert paid["sent_sats"] == 500_000
    assert day("pay", "bob", "0.005btc", "--wait", "1s")["txid"] == paid["txid"], "one intention, one payment"

    assert "3" in str(day("bump", "--fee", "2sat/vB", "--wait", "1s", fails=2))
    faster = day("bump", "--fee", "12sat/vB", "--wait", "1s")
    assert day.pool() == [faster["txid"]]
    assert (faster["sent_sats"], faster["fee_sats"]) > (500_000, paid["fee_sats"])
    assert day("pay", "bob", "0.005btc", "--wait", "1s")["txid"] == faster["txid"], "still the same payment"

    day.node.mine(1)
    assert day("pay", "bob", "0.005btc", "--wait", "1s")["state"] == "confirmed"
    [known] = [one for one in day("history")["history"] if one["txid"] == faster["txid"]]
    assert known["height"] == 105
    assert known["sats"] == -500_000 - int(str(faster["fee_sats"]))

    other = day("pay", f"bitcoin:{MINER}?amount=0.007", "--fee", "1sat/vB", "--wait", "1s")
    assert day.pool() == [other["txid"]]
    back = day("cancel", "--fee", "9sat/vB", "--wait", "1s")
    assert (day.pool(), back["sent_sats"]) == ([back["txid"]], 0)


def test_look_first_and_nothing_comes_of_it(day: Day) -> None:
    tried = day("pay", MINER, "0.005btc", "--fee", "2sat/vB", "--dry-run")
    assert [one["decision"] for one in tried["verdicts"]] == ["approve"] * 3
    assert all(one["room_for_another"] for one in tried["verdicts"])
    assert day.pool() == []
    assert day("pay", MINER, "0.005btc", "--fee", "2sat/vB", "--wait", "1s")["fee_sats"] == tried["fee_sats"]
    day.cluster.stop("offline")
    try:
        tried = day("pay", MINER, "0.006btc", "--fee", "2sat/vB", "--dry-run")
        assert [one["decision"] for one in tried["verdicts"]].count(None) == 1
    finally:
        day.cluster.start("offline")


def test_a_reorganisation_and_a_lost_disk_change_nothing(day: Day) -> None:
    paid = day("pay", MINER, "0.01btc", "--fee", "3sat/vB", "--wait", "1s")
    day.node.mine(6)
    before = day("history")["history"]
    day.node.undo(105)
    time.sleep(1.1)  # within the same second, btcd would mine identical blocks
    day.node.mine(7)
    after = {one["txid"]: one["sats"] for one in day("history")["history"]}
    assert after[str(paid["txid"])] == {one["txid"]: one["sats"] for one in before}[paid["txid"]]
    held = day.held()
    for known in (day.cluster.datadir(CLIENT) / "regtest").glob("*s*.sqlite3*"):
        if known.name.startswith(("coins-", "headers")):
            known.unlink()
    assert day.held() == held
    assert {one["txid"]: one["sats"] for one in day("history")["history"]} == after


def test_killed_at_any_moment_it_pays_once(day: Day) -> None:
    """Kills the command later each time, until one run finishes. Exactly one payment must result."""
    draw = random.Random(5)
    typed = ("pay", MINER, "0.0123btc", "--fee", "2sat/vB", "--wait", "1s", "--wallet", day.wallet)
    for number in range(10):
        process = day.cluster.begin(CLIENT, *typed)
        time.sleep(0.4 + 0.35 * number * draw.uniform(0.7, 1.3))
        process.kill()
        process.communicate()
    paid = day("pay", MINER, "0.0123btc", "--fee", "2sat/vB", "--wait", "1s")
    assert day.pool() == [paid["txid"]]


def test_small_coins_become_one(day: Day) -> None:
    before = day("coins")["coins"]
    ready = [one for one in before if one["ready"]]
    assert len(ready) > 1
    joined = day("consolidate", "--below", "1000BTC", "--fee", "1sat/vB", "--wait", "1s")
    assert day.held() == sum(one["sats"] for one in ready) - int(str(joined["fee_sats"]))
    assert len([one for one in day("coins")["coins"] if one["ready"]]) == 1


def test_what_cannot_be_paid_is_said_and_loses_nothing(day: Day) -> None:
    held = day.held()
    assert day("pay", MINER, "50000btc", fails=9)["error"]["code"] == "insufficient-funds"
    assert "not for regtest" in str(day("pay", "bc1qar0srrr7xfkvy5l643lydnw9re59gtzzwf5mdq", "1btc", fails=2))
    assert "has no typo" in str(day("pay", MINER[:-1] + "q", "1btc", fails=2))
    day.node.__exit__()
    away = day("balance")
    assert (away["ready_sats"], away["online"]) == (held, False)
    assert day("pay", MINER, "1btc", fails=9)["error"]["code"] == "backend-unreachable"


def test_a_rescue_finds_and_sends_everything_by_itself(day: Day) -> None:
    held = day.held()
    there = "bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2"
    typed = ("rescue", "--to", there, "--fee-rate", "2sat/vB", "--wallet", day.wallet)
    done = day.cluster.run(CLIENT, *typed, passphrase=True)
    assert done.code == 0, done
    assert day.pool() == [done.facts["txid"]]
    assert day.held() == 0 < held


def test_a_deposit_is_announced_before_its_block(day: Day) -> None:
    address = day("receive", "--label", "order 7")["address"]
    where = ("--datadir", str(day.cluster.datadir(CLIENT)), "--wallet", day.wallet)
    shop = Terminal("watch", "--relay", "--every", "1s", *where)
    try:
        shop.see('"height": 104')
        paid = day("pay", address, "70_000sat", "--fee", "2sat/vB", "--wait", "1s")
        shop.see(f'"announced".*"sats": 70000, "txid": "{paid["txid"]}".*"order 7"')
        day.node.mine(1)
        shop.see(f'"received".*"txid": "{paid["txid"]}"')
    finally:
        shop.kill()
