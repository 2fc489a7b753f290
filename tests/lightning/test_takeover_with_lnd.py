"""A standby finishes the payments and invoices of a destroyed writer, with lnd and PostgreSQL."""

import os
import shutil
import time
from contextlib import suppress

import pytest
from worlds.channel_cluster import WALLET, channel_cluster
from worlds.http_api import ApiClient
from worlds.lnd import Lnd
from worlds.lnurl_server import SOLD, lnurl_server
from worlds.ports import free_port
from worlds.postgres import postgres
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT

pytestmark = [pytest.mark.lnd, pytest.mark.patient]

STANDBY = "standby"
PUSHED_SATS, BILL_SATS, ORDER_SATS = 400_000, 1_000, 7_000


class Company:
    """A program that pays and bills through the HTTP API of whichever machine writes."""

    def __init__(self, world, lnd, store):
        self.cluster, self.lnd, self.store = world.cluster, lnd, store
        self.channel = world.accept_from(lnd, 1_000_000, PUSHED_SATS)
        self.bills = {}
        port = free_port()
        self.run(CLIENT, "service", "configure", "--http", f"127.0.0.1:{port}", passphrase=False)
        self.run(CLIENT, "store", "use", store.login("wallet"))
        token = self.run(CLIENT, "token", "create", "shop", "--scope", "read,pay,receive")["token"]
        self.api = ApiClient(port, token, WALLET)
        self._prepare_standby()
        self.serve(CLIENT)

    def run(self, name, *words, passphrase=True):
        return self.cluster.run(name, *words, passphrase=passphrase).need()

    def _prepare_standby(self):
        root = self.cluster.root
        kit, code = str(root / "standby.kit"), root / "standby.code"
        code.touch(0o600)
        code.write_text(self.run(CLIENT, "client", "standby", "--out", kit)["code"])
        shutil.copy(root / f"{CLIENT}.passphrase", root / f"{STANDBY}.passphrase")
        self.run(STANDBY, "client", "standby", kit, "--code-file", str(code), "--kdf-memory", "19")

    def serve(self, name):
        def is_up():
            with suppress(OSError):
                return self.api.get("invoices").status == 200

        self.cluster.running[name] = self.cluster.begin(name, "service", "run")
        eventually(is_up)

    def pay(self, key, text=None, **more):
        body = self.bills.setdefault(key, {"key": key, "invoice": text, **more})
        return self.api.post("invoice-payments", body)

    def paid(self, key):
        """Repeat a key until its payment has ended, and return it."""
        eventually(lambda: self.pay(key)["payment"]["final"], lambda: str(self.pay(key).body))
        payment = self.pay(key)["payment"]
        assert payment["status"] == "confirmed"
        return payment

    def invoice(self, key):
        return self.api.post("invoices", {"key": key, "amount_msat": 1000 * ORDER_SATS})["invoice"]["invoice"]

    def destroy_writer(self):
        """Take away the disk first, so that the service runs for a moment without its files."""
        lost = self.cluster.datadir(CLIENT).rename(self.cluster.root / "lost")
        time.sleep(1)
        self.cluster.stop(CLIENT, kill=True)
        shutil.rmtree(lost)

    def ours_sats(self):
        """Return our balance as lnd has it, or None while an HTLC is open."""
        channel = self.lnd.channel(self.channel["funding_txid"])
        return None if channel["pending_htlcs"] else int(channel["remote_balance"])


@pytest.fixture
def company(btcd, tmp_path_factory):
    new = tmp_path_factory.mktemp
    with postgres() as store, Lnd(new("lnd"), btcd) as lnd, channel_cluster(new("us"), btcd) as world:
        lnd.fund(9_000_000)
        world.deal(1)
        yield Company(world, lnd, store)


@pytest.fixture
def payee(company):
    """A Lightning address. Each of its invoices has a new hash, so only the client can prevent a second payment."""
    with lnurl_server(lambda msat: company.lnd.invoice(msat // 1000)) as server:
        server.sell()
        yield server


def test_a_takeover_keeps_the_payments_and_the_open_invoices(company, payee):
    lnd, preimages = company.lnd, [os.urandom(32) for _ in range(2)]
    orders = {key: company.invoice(key) for key in ("before", "meanwhile", "after")}
    receipts = {"before": lnd.pay(orders["before"]).hex()}
    company.pay("done", payee.address, amount_msat=1000 * BILL_SATS)
    ids = {"done": company.paid("done")["id"]}
    held = [lnd.hold_invoice(BILL_SATS, preimage) for preimage in preimages]
    ids |= {f"held-{n}": company.pay(f"held-{n}", text)["payment"]["id"] for n, text in enumerate(held)}
    eventually(lambda: all(lnd.lookup(text)["state"] == "ACCEPTED" for text in held))
    for key in (f"burst-{n}" for n in range(6)):
        ids[key] = company.pay(key, payee.address, amount_msat=1000 * BILL_SATS)["payment"]["id"]
    company.store.kill()
    assert company.pay("unkept", payee.address, amount_msat=1000 * BILL_SATS).error == (503, "store-pending")
    company.destroy_writer()

    lnd.settle(preimages[0])
    receipts["meanwhile"] = lnd.pay(orders["meanwhile"]).hex()
    company.store.start()
    company.run(STANDBY, "client", "take-over", "--yes")
    company.serve(STANDBY)
    assert not company.pay("held-1")["payment"]["final"]
    lnd.settle(preimages[1])

    assert {key: company.paid(key)["id"] for key in company.bills}.items() > ids.items()
    assert company.paid("done")["payee_texts"] == company.paid("burst-5")["payee_texts"] == SOLD
    assert {key: company.invoice(key) for key in orders} == orders
    receipts |= {key: lnd.pay(company.invoice(key)).hex() for key in ("after", "new")}

    def listed():
        return {each["key"]: each["preimage"] for each in company.run(STANDBY, "invoice", "list")["invoices"]}

    eventually(lambda: listed() == receipts)
    expected_sats = PUSHED_SATS + len(receipts) * ORDER_SATS - len(company.bills) * BILL_SATS
    assert eventually(company.ours_sats) == expected_sats
    assert sum(map(lnd.is_settled, payee.invoices)) == len(company.bills) - len(held)
