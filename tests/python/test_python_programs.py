"""The guide's snippets, concurrent callers and the examples, on one cluster of real processes and btcd."""

import re
import signal
import sqlite3
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest
from e2e.tour import REPOSITORY
from worlds.btcd import FAUCET, Btcd, program
from worlds.served import FRIEND, PASSPHRASE, STRANGER, ServedCluster, ServedWallet, eventually

import assent
from assent.demo.local_cluster import CLIENT, COORDINATOR

pytestmark = pytest.mark.slow

EXAMPLES = REPOSITORY / "examples"
POLICY = f"""\
schema: 1
name: programs
network: regtest
lists: {{friends: [{FRIEND}]}}
limits:
  fee: {{max: 100_000sat, max_share: unlimited}}
  amount: {{sent: unlimited}}
  velocity: unlimited
tiers:
  - {{name: friends, when: {{pays_only: [friends, own]}}, then: approve}}
  - {{name: others, when: {{pays_only: anyone}}, then: {{ask: owner}}}}
"""


@pytest.fixture(scope="module")
def funded(tmp_path_factory):
    """The only wallet of a device that has a node and a client, as after `assent start`."""
    if not program().exists():
        pytest.skip("needs btcd: make peers")
    profiles = dict.fromkeys(("home", "phone"), POLICY)
    with (
        Btcd(tmp_path_factory.mktemp("btcd"), FAUCET) as node,
        ServedCluster(tmp_path_factory.mktemp("cluster"), profiles, kdf_memory_mib=19) as cluster,
    ):
        node.mine(150)
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.configure("chain", node.where)
        cluster.run(CLIENT, "service", "configure", "--batch-every", "2s").need()
        wallet = ServedWallet(cluster, "main", str(cluster.make_wallet("main", 2)["wallet_id"]), node)
        wallet.fund(5_000_000, 4_000_000)
        try:
            yield wallet
        finally:
            cluster.stop_service()


@pytest.fixture
def device(funded):
    funded.node.mine(1)
    return funded.cluster.datadir("home")


@contextmanager
def running(log, example, *arguments, env=None):
    """Run an example until the block ends, and then kill it without warning."""
    typed = [sys.executable, EXAMPLES / example, *arguments]
    with log.open("w") as out, subprocess.Popen(typed, env=env, stdout=out) as process:
        try:
            yield
            assert process.poll() is None
        finally:
            process.kill()


def sql(database, query, *values):
    with closing(sqlite3.connect(database, timeout=60)) as db, db:
        return db.execute(query, values).fetchall()


def test_threads_pay_each_key_once_and_leave_the_process_alone(funded, device, capfd):
    handlers = [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)]
    wallet = assent.Wallet.open(device, passphrase=PASSPHRASE)
    amounts = [10_001, 10_002, 10_003] * 2

    def pay(sats):
        return wallet.pay(FRIEND, sats, key=f"thread-{sats}", fee="2sat/vB").txid

    with ThreadPoolExecutor(len(amounts)) as pool:
        txids = list(pool.map(pay, amounts))
    assert txids[:3] == txids[3:] == [pay(sats) for sats in amounts[:3]]
    assert funded.paid_sats(FRIEND) == amounts[:3]
    assert [forecast.decision for forecast in wallet.preview(FRIEND, 10_001).verdicts] == ["approve"] * 2
    assert [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)] == handlers
    assert capfd.readouterr() == ("", "")


def test_the_shop_ships_each_paid_order_once(funded, device, tmp_path):
    database, log, chain = tmp_path / "shop.sqlite3", tmp_path / "log", funded.node
    typed = [sys.executable, EXAMPLES / "shop.py", device, database, "order"]
    chair, lamp = (
        subprocess.check_output([*typed, name, "50000"], text=True).strip() for name in ("chair", "lamp")
    )

    def worth(address):
        return sql(
            database, "SELECT total(sats), total(sats * final) FROM deposits WHERE address = ?", address
        )[0]

    def shipped():
        return [name for (name,) in sql(database, "SELECT name FROM shipments ORDER BY rowid")]

    with running(log, "shop.py", device, database, "run", "0.2"):
        chain.give(chair, 50_000)
        chain.give(lamp, 30_000)
        chain.mine(6)
        eventually(lambda: (worth(chair), worth(lamp)) == ((50_000, 50_000), (30_000, 30_000)))
        assert shipped() == ["chair"]
        chain.mine(1)
        chain.give(lamp, 20_000)
        chain.mine(1)
        eventually(lambda: worth(lamp) == (50_000, 30_000))
        chain.undo(chain("getblockcount") - 1)
        chain.mine(3)  # the deposit moves to an earlier block
        eventually(lambda: log.read_text().count("lamp: 50000 of 50000 sat received, 30000 final") == 2)
        assert log.read_text().splitlines()[-2] == "lamp: 30000 of 50000 sat received, 30000 final"
    assert shipped() == ["chair"]

    # After a plain restart, it books only what is new.
    with running(log, "shop.py", device, database, "run", "0.2"):
        chain.give(chair, 1_000)
        chain.mine(1)
        eventually(lambda: log.read_text() == "chair: 51000 of 50000 sat received, 50000 final\n")

    # While the shop is down, the deposits become final and the event log is lost.
    chain.mine(6)
    for file in funded.cluster.client.path.glob("coins-*"):
        file.unlink()
    with running(log, "shop.py", device, database, "run", "0.2"):
        eventually(lambda: worth(chair) == (51_000, 51_000))
    assert shipped() == ["chair", "lamp"]


def test_the_snippets_of_the_guide_run(funded, device, capsys):
    funded.cluster.start_service()
    page = (REPOSITORY / "docs" / "python.md").read_text()
    names = {"datadir": device, "node_datadir": device, "secret": PASSPHRASE, "cursor": None}
    names |= {"address": FRIEND, "other_address": STRANGER, "known_addresses": {FRIEND, STRANGER}}
    for snippet in re.findall(r"```python\n(.*?)```", page, re.DOTALL):
        exec(snippet.replace('"signet"', '"regtest"'), names)
    assert "awaiting-approval pending awaiting_approval" in capsys.readouterr().out
    assert names["receipt"].txid in funded.pool() and names["cursor"] is not None
    other = assent.Node.open(funded.cluster.datadir("phone"), passphrase=PASSPHRASE)
    other.approve(names["wallet"].payment("payroll-03").request_id)
    paid = names["wallet"].pay(names["payees"], key="payroll-03", wait_s=60)
    assert paid.txid in funded.pool() and funded.paid_sats(STRANGER) == [25_000]
    eventually(lambda: 30_000 in funded.paid_sats(FRIEND))
