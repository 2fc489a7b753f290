# tier: all
"""Paying offers and Lightning addresses through the real HTTP server, a worker, and a cluster in memory."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager

import pytest
from worlds.channel_client import Purse, lay_down
from worlds.http_api import ApiClient, new_token
from worlds.lnurl_server import SOLD, UNPAID, lnurl_server
from worlds.onion_relays import Shop
from worlds.served import FRIEND
from worlds.waiting import PATIENCE_S

from assent._client.channels.news_line import news_line
from assent._client.channels.offer_replies import OfferDesk
from assent._client.channels.stored_capacity import read_totals
from assent._client.datadir.held_programs import Hold, HoldReason
from assent._client.settings.service_config import HttpConfig
from assent._client.signing.forecasts import Forecast
from assent._client.tokens.tokens import revoke_token
from assent.events import ignore
from assent.http import source_intake
from assent.http.server import serving_http
from assent.http.sharing import Shared
from assent.service.channels import ChannelWorker
from cluster.signer.node.owner_commands import Freeze

MSAT = 21_000
SOLD_OUT = {"status": "ERROR", "reason": "sold out"}


class Api:
    """The server, one token, and the server of an address, which answers only while `gate` is set."""

    def __init__(self, purse, port, desk, server, pool):
        self.purse, self.port, self.desk, self.server, self.pool = purse, port, desk, server, pool
        self.gate, self.fetching, self.refusal = threading.Event(), threading.Semaphore(0), None
        self.client, server.make_invoice, self._lock = self.new_client(), self._invoice, threading.Lock()
        self.gate.set()

    def _invoice(self, msat):
        refusal = self.refusal
        self.fetching.release()
        assert self.gate.wait(PATIENCE_S)
        with self._lock:
            return refusal or self.purse.cluster.peer_invoice(msat)[0]

    def new_client(self, *scopes, **terms):
        return ApiClient(
            self.port, new_token(self.purse.datadir, self.purse.keys, *scopes, **terms), "channels"
        )

    def pay(self, key, client=None, **more):
        body = {"key": key, "invoice": self.server.address, "amount_msat": MSAT, **more}
        return (client or self.client).post("invoice-payments", body)

    def stuck(self, key, client=None):
        """Return the future of a request that waits for the payee."""
        self.gate.clear()
        future = self.pool.submit(self.pay, key, client)
        assert self.fetching.acquire(timeout=PATIENCE_S)
        return future

    def payments(self):
        return self.client.get("payments")["payments"]

    def settle(self):
        self.purse.serve(lambda _: all(payment["final"] for payment in self.payments()))
        return [payment["status"] for payment in self.payments()]

    def served(self, *bodies, step_ms=10):
        """Send requests at once, while a worker serves the desk. Time passes only while that is busy."""
        futures = [self.pool.submit(self.pay, **body) for body in bodies]
        with self.purse.opened() as (client, wallet), news_line(client, wallet.known.wallet) as line:
            worker = ChannelWorker(client, wallet, line, self.desk)
            while wait(futures, 0.002).not_done:
                if self.desk.is_busy:
                    worker.step()
                    self.purse.cluster.run(ms=step_ms)
                    assert len(self.purse.cluster.inboxes) == 1
        return [future.result() for future in futures]


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("api-sources")
    with pytest.MonkeyPatch.context() as patch:
        return lay_down(root, patch), root


@pytest.fixture
def api(made, monkeypatch, capsys):
    sleep, purse = time.sleep, Purse(*made, monkeypatch, capsys)
    monkeypatch.setattr(time, "sleep", sleep)  # the server's threads must not run the cluster
    desk, config = OfferDesk(purse.datadir), HttpConfig(port=0, requests_per_second=100_000)
    with (
        serving_http(ignore, purse.datadir, purse.keys, config, {made[0].wallet.wallet_id: desk}) as port,
        lnurl_server(None) as server,
        ThreadPoolExecutor(16) as pool,
    ):
        yield (running := Api(purse, port, desk, server, pool))
        running.gate.set()


@contextmanager
def until_called(owner, name):
    """Wait at the end of the block until the server has called this method."""
    called, method = threading.Event(), getattr(owner, name)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(owner, name, lambda *args: called.set() or method(*args))
        yield
        assert called.wait(PATIENCE_S)


def test_a_program_gets_what_the_payee_delivers_once_it_is_paid(api):
    api.server.sell()
    assert api.pay("locker")["payment"]["payee_texts"] == UNPAID
    api.settle()
    assert api.pay("locker")["payment"]["payee_texts"] == api.payments()[0]["payee_texts"] == SOLD


def test_an_invoice_that_is_paid_elsewhere_has_no_outcome(api):
    body = {"key": "k", "invoice": api.purse.cluster.peer_invoice(MSAT)[0]}
    api.purse.cluster.pay_invoice(body["invoice"])
    api.client.post("invoice-payments", body)
    assert api.settle() == ["failed"]
    again = api.client.post("invoice-payments", body)
    assert (again["outcome"], again["payment"]["perhaps_paid"]) == (None, True)


def test_an_address_is_fetched_and_paid_once_for_each_key(api):
    first, other, third = api.pay("a"), api.pay("b"), api.pay("c", invoice=api.server.lnurl)
    assert (first.status, other.status, third.status, api.pay("a").status) == (201, 201, 201, 200)
    assert api.settle() == ["confirmed"] * 3
    assert api.pay("a")["payment"]["id"] == first["payment"]["id"]
    for change in ({"amount_msat": 2 * MSAT}, {"invoice": api.server.lnurl}):
        assert api.pay("a", **change).error == (409, "key-reused")
    assert len(api.server.asked) == 6
    events = [event["payment"] for event in api.client.get("events")["events"] if event.get("payment")]
    assert {event["source"] for event in events if event["key"] == "a"} == {api.server.address}


def test_a_stream_to_an_offer_uses_the_workers_connection(api):
    shop = Shop(api.purse.cluster)
    offer, blinded = shop.offer(), shop.network.blinded_invoice(MSAT, api.purse.cluster.now_s)[0]
    texts = [*[offer] * 10, f"bitcoin:?lno={offer}", f"bitcoin:{FRIEND}?lno={offer}", blinded]
    answers = api.served(*({"key": f"k{index}", "invoice": text} for index, text in enumerate(texts)))
    assert [answer.status for answer in answers] == [201] * 13
    assert api.settle() == ["confirmed"] * 13
    assert (api.pay("k0", invoice=offer).status, len(shop.requests)) == (200, 12)


def test_bad_input_stores_nothing_and_leaves_the_key_free(api):
    shop = Shop(api.purse.cluster)
    for change, code in (
        ({"amount_msat": None}, "invalid-amount"),
        ({"amount_msat": 1}, "invalid-amount"),
        ({"invoice": api.server.lnurl[:-1]}, "invalid-lnurl"),
        ({"invoice": shop.offer(expires_s=1)}, "unusable-offer"),
        ({"invoice": shop.offer(2 * MSAT)}, "amounts-differ"),
        ({"invoice": api.purse.cluster.peer_invoice(2 * MSAT)[0]}, "amounts-differ"),
        (
            {"invoice": shop.issuer.invoice(shop.offer(MSAT), now_s=api.purse.cluster.now_s)},
            "invalid-invoice",
        ),
    ):
        assert api.pay("a", **change).error == (422, code)
    shop.reply = lambda request: []
    assert api.served({"key": "a", "invoice": shop.offer()}, step_ms=500)[0].error == (422, "no-invoice")
    assert not api.payments() and api.pay("a").status == 201


def test_a_token_that_may_not_pay_causes_no_fetch(api, monkeypatch):
    full, revoked, savings = api.new_client(max_queued=1), api.new_client(), api.new_client()
    assert api.pay("a", full).status == 201
    revoke_token(api.purse.datadir, revoked.token)
    savings.wallet = "vault"
    for client, code in (
        (full, "too-many-queued"),
        (revoked, "token-revoked"),
        (savings, "no-channel-wallet"),
        (api.new_client("read", "receive"), "missing-scope"),
        (api.new_client(wallet="vault"), "unknown-wallet"),
    ):
        assert api.pay("b", client)["code"] == code
    assert api.pay("a", full).status == 200
    monkeypatch.setattr(
        "assent._client.datadir.held_programs.hold_of", lambda *_: Hold("w", HoldReason.NO_HISTORY)
    )
    assert (api.pay("b")["code"], len(api.server.asked)) == ("programs-held", 2)


@pytest.mark.parametrize(("refusal", "statuses"), [(None, [201, 200]), (SOLD_OUT, [422, 422])])
def test_one_key_twice_at_once_has_one_fetch_and_one_result(api, refusal, statuses):
    api.refusal = refusal
    first, api.refusal = api.stuck("a"), None
    with until_called(Shared, "get"):
        second = api.pool.submit(api.pay, "a")
    assert api.pay("a", api.new_client()).error == api.pay("a", note="b").error == (503, "service-busy")
    api.gate.set()
    assert [first.result().status, second.result().status] == statuses
    assert (len(api.server.asked), len(api.payments())) == (2, statuses.count(201))


@pytest.mark.parametrize("refusal", [None, SOLD_OUT])
def test_a_fetch_ends_with_the_payment_that_a_command_made_under_its_key_meanwhile(api, refusal):
    api.refusal = refusal
    slow = api.stuck("a")
    api.server.make_invoice = lambda msat: api.purse.cluster.peer_invoice(msat)[0]
    api.purse("pay", api.server.address, "21sat", "--key", "a", "--yes")
    api.gate.set()
    assert (slow.result().status, api.settle()) == (200, ["confirmed"])


@pytest.mark.parametrize("limit", ["_MOST_FETCHES", "_MOST_OF_TOKEN", "_MOST_OF_PAYEE"])
def test_fetches_are_bounded_and_a_slow_payee_holds_up_nothing_else(api, monkeypatch, limit):
    monkeypatch.setattr(source_intake, limit, 1)
    monkeypatch.setattr(source_intake, "_TURN_S", 0)
    assert api.pay("old").status == 201 and api.fetching.acquire()
    slow = api.stuck("a")
    assert (api.pay("b").error, api.pay("old").status) == ((503, "service-busy"), 200)
    assert api.pay("c", invoice=api.purse.cluster.peer_invoice(MSAT)[0]).status == 201
    other = {"key": "d", "invoice": Shop(api.purse.cluster).offer(), "client": api.new_client()}
    assert api.served(other)[0].status == (503 if limit == "_MOST_FETCHES" else 201)
    api.gate.set()
    assert (slow.result().status, api.pay("b").status) == (201, 201)
    assert set(api.settle()) == {"confirmed"}


def test_a_revocation_ends_requests_that_fetch_or_wait(api, monkeypatch):
    monkeypatch.setattr(source_intake, "_MOST_OF_PAYEE", 1)
    fetching = api.stuck("a", client := api.new_client())
    with until_called(source_intake.SourceIntake, "_turn"):
        waiting = api.pool.submit(api.pay, "b", client)
    revoke_token(api.purse.datadir, client.token)
    api.gate.set()
    assert fetching.result().error == waiting.result().error == (401, "token-revoked")
    assert (len(api.server.asked), api.payments()) == (2, [])


def test_a_server_cannot_choose_the_amount(api):
    api.server.terms |= {"minSendable": MSAT, "maxSendable": MSAT}
    assert (api.pay("a", amount_msat=None).error[1], api.server.invoices) == ("invalid-amount", [])


def test_an_invoice_waits_for_its_payees_others_but_only_for_a_time(api, monkeypatch):
    slow = api.stuck("a")
    api.server.make_invoice = lambda msat: api.purse.cluster.peer_invoice(msat)[0]
    monkeypatch.setattr(source_intake, "_GROUP_S", 0)
    assert api.pay("b").status == 201

    monkeypatch.setattr(source_intake, "_GROUP_S", PATIENCE_S)
    with until_called(source_intake.SourceIntake, "_await_others"):
        fetched = api.pool.submit(api.pay, "c")
    assert api.pay("d", invoice=api.server.make_invoice(MSAT)).status == 201
    assert {payment["key"] for payment in api.payments()} == {"b", "d"}
    api.gate.set()
    assert (slow.result().status, fetched.result().status) == (201, 201)
    assert api.settle() == ["confirmed"] * 4


def test_a_link_that_the_members_know_as_paid_is_not_queued(api, monkeypatch):
    said = (Forecast("node0", "ask", ("policy-invoice-twice",), False),)
    monkeypatch.setattr("assent._client.payments.commands.remembered.forecast", lambda *_: (said, ""))
    monkeypatch.setattr("cluster.protocol.roster.roster.Roster.has_had_several_clients", True)
    link = f"bitcoin:{FRIEND}?amount=0.00002&lightning={api.purse.cluster.peer_invoice(2_000_000)[0]}"
    reply = api.client.post("payments", {"key": "link", "outputs": [{"address": link, "sats": 2_000}]})
    assert reply.error == (409, "perhaps-paid")


def test_the_members_and_no_stored_report_decide_about_a_freeze(api):
    """This test comes last, since the module's cluster stays frozen."""
    cluster = api.purse.cluster
    assert api.pay("a").status == 201 and api.settle() == ["confirmed"]
    for node in cluster.roster.nodes:
        cluster.answer(node.name, Freeze(cluster.wallet.wallet_id))
    api.purse.serve(lambda wallet: not read_totals(wallet.ledger).sendable_msat)
    assert (api.pay("b").status, api.pay("a").status) == (201, 200)
    assert sorted(api.settle()) == ["confirmed", "failed"]
