# tier: all
"""The guide's snippets, concurrent callers and the examples, on one cluster of real processes and btcd."""

import os
import re
import runpy
import signal
import sqlite3
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest
from e2e.tour import REPOSITORY
from worlds.btcd import FAUCET, Btcd, program
from worlds.ports import free_port
from worlds.served import FRIEND, PASSPHRASE, STRANGER, ServedCluster, ServedWallet
from worlds.waiting import eventually

import assent
from assent._client.tokens.tokens import TokenOrder, create_token
from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.protocol.records.client.tokens import Scope

pytestmark = pytest.mark.ordered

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
def port():
    return free_port()


@pytest.fixture(scope="module")
def funded(tmp_path_factory, port):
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
        cluster.run(CLIENT, "service", "configure", "--batch-every", "2s", "--http", str(port)).need()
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
    amounts = [10_001, 10_002, 10_003, 10_001]

    def pay(sats):
        return wallet.pay(FRIEND, sats, key=f"thread-{sats}", fee="2sat/vB").txid

    with ThreadPoolExecutor(len(amounts)) as pool:
        txids = list(pool.map(pay, amounts))
    assert txids[0] == txids[3] == pay(10_001)
    assert funded.paid_sats(FRIEND) == amounts[:3]
    assert [forecast.decision for forecast in wallet.preview(FRIEND, 10_001).verdicts] == ["approve"] * 2
    assert [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)] == handlers
    assert capfd.readouterr() == ("", "")


def test_the_shop_ships_each_paid_order_once(funded, device, tmp_path, monkeypatch):
    database, log, chain = tmp_path / "shop.sqlite3", tmp_path / "log", funded.node

    def order(name):
        monkeypatch.setattr(sys, "argv", ["shop.py", str(device), str(database), "order", name, "50000"])
        return runpy.run_path(EXAMPLES / "shop.py", run_name="__main__")["address"]

    def worth(address):
        return sql(
            database, "SELECT total(sats), total(sats * final) FROM deposits WHERE address = ?", address
        )[0]

    def shipped():
        return [name for (name,) in sql(database, "SELECT name FROM shipments ORDER BY rowid")]

    chair, lamp = order("chair"), order("lamp")
    with running(log, "shop.py", device, database, "run", "0.5"):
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
    with running(log, "shop.py", device, database, "run", "0.5"):
        chain.give(chair, 1_000)
        chain.mine(1)
        eventually(lambda: log.read_text() == "chair: 51000 of 50000 sat received, 50000 final\n")

    # While the shop is down, the deposits become final and the event log is lost.
    chain.mine(6)
    for file in funded.cluster.client.path.glob("coins-*"):
        file.unlink()
    with running(log, "shop.py", device, database, "run", "0.5"):
        eventually(lambda: worth(chair) == (51_000, 51_000))
    assert shipped() == ["chair", "lamp"]


def test_the_snippets_of_the_guide_run(funded, device, capsys):
    funded.cluster.start_service()
    page = (REPOSITORY / "docs/reference/python.md").read_text()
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


def test_the_exchange_pays_once_and_refunds_only_what_is_final(funded, device, port, tmp_path):
    database, log, chain = tmp_path / "exchange.sqlite3", tmp_path / "log", funded.node
    with funded.opened() as (client, _):
        token = create_token(client.party, client.keys, TokenOrder("exchange", [Scope.READ, Scope.PAY]))
    env = os.environ | {"ASSENT_TOKEN": token.text}
    typed = (log, "exchange.py", f"http://127.0.0.1:{port}/v1/wallets/main", database, "0.3")
    wallet = assent.Wallet.open(device, passphrase=PASSPHRASE)
    with closing(sqlite3.connect(database)) as db:
        db.executescript(runpy.run_path(EXAMPLES / "exchange.py")["TABLES"])
    sql(database, "INSERT INTO customers VALUES ('ann', 0)")

    def withdraw(name, address, sats):
        sql(database, "INSERT INTO withdrawals VALUES (?, 'ann', ?, ?, 'new', NULL)", name, address, sats)

    def reach(**states):
        eventually(lambda: states.items() <= set(sql(database, "SELECT id, state FROM withdrawals")))

    withdraw("a", FRIEND, 21_000)
    withdraw("b", FRIEND, 22_000)
    withdraw("typo", FRIEND[:-1], 23_000)
    funded.cluster.stop_service()
    with running(*typed, env=env):
        eventually(log.read_text)  # the service is down
        funded.cluster.start_service()
        reach(a="accepted", b="accepted", typo="held")
        eventually(lambda: funded.paid_sats(FRIEND) == [21_000, 22_000])
    # It was killed before it had stored the replies.
    sql(database, "UPDATE withdrawals SET state = 'new', payment = NULL WHERE state = 'accepted'")
    with running(*typed, env=env):
        reach(a="accepted", b="accepted")
        chain.mine(6)
        reach(a="paid", b="paid")
        withdraw("stopped", STRANGER, 24_000)
        eventually(funded.asked)
        assert not wallet.cancel("stopped").payment.final
        withdraw("next", FRIEND, 25_000)  # this spends the coin of the stopped one
        reach(next="accepted")
        eventually(lambda: funded.paid_sats(FRIEND) == [25_000])
        assert sql(database, "SELECT sats FROM customers") == [(0,)]
        chain.mine(6)
        reach(stopped="refunded", next="paid", typo="held")
    assert sql(database, "SELECT sats FROM customers") == [(24_000,)]
