"""NIP-47's methods on a cluster in memory. The test's thread runs the event loop, the worker and the clock in turn."""

import asyncio
import csv
import io
import json
import os
import sqlite3
import threading
import time
from hashlib import sha256

import pytest
from money.test_channel_money import LARGE_MSAT, is_idle, written
from worlds.channel_client import Purse, lay_down
from worlds.served import FRIEND
from worlds.stored_clients import Faults, turn_on
from worlds.stripped import strip
from worlds.waiting import PATIENCE_S
from worlds.whole_export import entries_of

from assent._client.channels.accounting import history
from assent._client.channels.stored_capacity import read_totals
from assent._client.payment_state.ledger import Ledger
from assent._client.stored_log.uploader import forget_uploader
from assent._client.tokens.connections import AppLimits, Connections, create_connection
from assent._client.tokens.tokens import TokenOrder, revoke_token
from assent.http.nwc import paying, transactions
from assent.http.nwc.methods import Methods
from cluster.admin.signing.request_details import requester_says
from cluster.errors import StateError
from cluster.process.party import opened
from cluster.process.settings.config_edit import store_state_store
from cluster.protocol.keys.seed import Seed
from cluster.protocol.records.client.payments import ChannelResultRecord
from cluster.protocol.records.client.tokens import Scope
from cluster.signer.node.owner_commands import Answer, Freeze
from lightning.invoices import read_payable

CHANNELS = ("--wallet", "channels")


class Apps:
    """A service's methods, and `app`, a connection with all scopes."""

    def __init__(self, purse):
        self.purse, self.cluster, self.logged, self.notified, self.known = purse, purse.cluster, [], [], []
        self.app = self.connect()
        self.start()

    def connect(self, *scopes, daily_sats=1_000_000, **terms):
        scopes = [Scope(scope) for scope in scopes or ("read", "receive", "pay")]
        order = TokenOrder(f"app-{len(self.known)}", scopes, "channels", **terms)
        with opened(self.purse.datadir, "client") as party:
            create_connection(party, self.purse.keys, order, AppLimits(daily_sats), "ws://127.0.0.1/nwc")
        live = Connections(self.purse.datadir, self.purse.keys).live().values()
        self.known += [each for each in live if each.record.name == order.name]
        return self.known[-1]

    def start(self):
        def notify(connection, plain):
            self.notified.append((connection, *json.loads(plain).values()))

        self.methods = Methods(self.logged.append, self.purse.datadir, self.purse.keys)
        self.runner, self.thread = asyncio.Runner(), self.methods._wallets.thread
        self.loop = self.runner.get_loop()
        self.watching = self.loop.create_task(self.methods.watch(lambda: self.known, notify))
        self.idle()

    def stop(self):
        assert not self.watching.done()
        self.runner.close()
        self.methods.close()

    def restart(self):
        self.stop()
        self.start()

    def idle(self):
        """Let every request go as far as it can while no time passes."""
        for _ in range(12):
            self.loop.run_until_complete(self.thread.run(lambda: None))

    def send(self, method, app=None, event=None, **params):
        plain = json.dumps({"method": method, "params": params}).encode()
        return self.loop.create_task(self.methods.answer(app or self.app, event or os.urandom(32), plain))

    def outcome(self, task):
        """Return a request's result, its error's code, or None for silence."""
        self.idle()
        if not task.done() or task.result() is None:
            return None
        assert len(task.result()) <= 65_535
        reply = json.loads(task.result())
        return reply["error"]["code"] if "error" in reply else reply["result"]

    def call(self, method, **params):
        task = self.send(method, **params)
        if method == "make_invoice":
            self.loop.run_until_complete(task)
        return self.outcome(task)

    def pay(self, invoice, **params):
        return self.call("pay_invoice", invoice=invoice, **params)

    def paid(self, invoice, **params):
        task = self.send("pay_invoice", invoice=invoice, **params)
        self.serve()
        return self.outcome(task)

    def serve(self, until=is_idle):
        self.idle()
        self.purse.serve(until)
        self.cluster.run(ms=200)
        self.idle()

    def hold(self, invoice, **params):
        self.cluster.peer.network.is_holding = True
        task = self.send("pay_invoice", invoice=invoice, **params)
        self.serve(lambda _: self.cluster.peer.network.held)
        return task

    def receive(self, made):
        self.cluster.peer.pay(made["invoice"], self.cluster.blocks.tip + 147, made["amount"])
        self.serve(lambda it: it.ledger.index.invoices.with_hash(bytes.fromhex(made["payment_hash"])).paid)

    def is_pending(self, invoice, **params):
        shown = self.call("lookup_invoice", invoice=invoice, **params)
        is_far = shown["expires_at"] > time.time() + 300 * 86_400
        return shown["state"] == "pending" and is_far and not shown.keys() & {"preimage", "settled_at"}

    def listed(self, **params):
        return self.call("list_transactions", **params)["transactions"]

    def payments(self):
        return self.purse("payments", *CHANNELS)["payments"]


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("nwc-methods")
    with pytest.MonkeyPatch.context() as patch:
        return lay_down(root, patch), root


@pytest.fixture
def cluster(made):
    made[0].peer.release()
    return made[0]


@pytest.fixture
def apps(made, cluster, monkeypatch, capsys):
    sleep, purse = time.sleep, Purse(*made, monkeypatch, capsys)
    monkeypatch.setattr(time, "sleep", sleep)  # a wait for the client's lock must not run the cluster
    yield (running := Apps(purse))
    running.stop()


def receipt(preimage, fee_msat=0):
    return {"preimage": preimage.hex(), "fees_paid": fee_msat}


def test_an_app_pays_is_paid_and_is_notified_and_no_other_app_sees_it(apps, cluster):
    other, payee = apps.connect(), cluster.peer.network.node()
    cluster.peer.network.link(cluster.peer.node_id, payee, cluster.graph)
    text, preimage = cluster.peer_invoice(2_000_500, payee, note="tea")
    assert apps.call("get_balance") == "INTERNAL"
    assert apps.paid(f"lightning:{text.upper()}", amount=2_000_500.0, metadata={}) == receipt(preimage, 1_200)
    apps.receive(made := apps.call("make_invoice", amount=1_500_001, description="cake"))
    assert (made["state"], made.keys() & {"preimage", "settled_at"}) == ("pending", set())
    received, sent = apps.listed()
    assert (received["amount"], sent["amount"], sent["description"]) == (1_500_001, 2_000_500, "tea")
    assert apps.notified == [
        (apps.app, "payment_sent", sent | {"expires_at": apps.notified[0][2]["expires_at"]}),
        (apps.app, "payment_received", received),
    ]
    assert apps.call("get_balance")["balance"] > 0
    apps.purse.lose_database()
    for shown in (received, sent):
        assert sha256(bytes.fromhex(shown["preimage"])).hexdigest() == shown["payment_hash"]
        assert (shown["state"], shown["settled_at"] >= shown["created_at"]) == ("settled", True)
        for name in ("payment_hash", "invoice"):
            assert apps.call("lookup_invoice", **{name: shown[name].upper()}) == shown
            assert apps.call("lookup_invoice", app=other, **{name: shown[name]}) == "NOT_FOUND"
    assert (apps.listed(), apps.listed(app=other, unpaid=True)) == ([received, sent], [])
    twin = written(cluster, payment_hash=bytes.fromhex(made["payment_hash"]), msat=10**9)
    assert apps.call("lookup_invoice", invoice=twin) == "NOT_FOUND"
    assert (apps.pay(text), apps.pay(text, app=other)) == (receipt(preimage, 1_200), "PAYMENT_FAILED")
    assert len(apps.payments()) == 1


def test_notifications_go_on_after_the_database_is_rebuilt(apps, cluster):
    for count in (1, 2):
        apps.paid(cluster.peer_invoice(5_000)[0])
        cluster.run(ms=6_000)
        apps.idle()
        assert len(apps.notified) == count
        apps.purse.lose_database()


def test_each_method_needs_its_own_scope(apps, cluster):
    needs = {
        "get_balance": "read",
        "list_transactions": "read",
        "make_invoice": "receive",
        "pay_invoice": "pay",
    }
    params = {"invoice": cluster.peer_invoice(5_000)[0], "amount": 5_000}
    for method, scope in needs.items():
        app = apps.connect(*{"read", "receive", "pay"} - {scope})
        assert apps.call(method, app=app, **params) == "RESTRICTED"
        allowed = {"get_info", "lookup_invoice", *(name for name in needs if needs[name] != scope)}
        assert set(apps.call("get_info", app=app)["methods"]) == allowed
    assert apps.call("pay_keysend", **params) == apps.call("close") == "NOT_IMPLEMENTED"
    assert apps.payments() == apps.purse("invoice", "list")["invoices"] == []


def test_bad_parameters_and_anything_but_an_invoice_store_nothing(apps, cluster):
    old, foreign = written(cluster, made_s=cluster.now_s - 4_000), written(cluster, "signet")
    for text in (
        old,
        foreign,
        FRIEND,
        f"bitcoin:{FRIEND}",
        "a@127.0.0.1",
        "lno1qq",
        "ln\ud83d",
        None,
        5,
        [],
        "x" * 60_000,
    ):
        assert apps.pay(text) == "PAYMENT_FAILED", text
    assert apps.pay(written(cluster), amount=4_999) == "PAYMENT_FAILED"
    for amount in (None, 0, -1, 1.5, 10**30, "many", True, float("nan"), "\ud83d"):
        assert apps.call("make_invoice", amount=amount) == "OTHER", amount
    for params in ({"expiry": -1}, {"expiry": 10**9}, {"description_hash": "ab"}, {"description": 5}):
        assert apps.call("make_invoice", amount=5_000, **params) == "OTHER"
    for params in ({}, {"payment_hash": "ab"}, {"invoice": "ln"}):
        assert apps.call("lookup_invoice", **params) == "OTHER"
    for params in ({"limit": -1}, {"offset": 10_001}, {"until": 2**64}, {"type": "both"}):
        assert apps.call("list_transactions", **params) == "OTHER"
    for plain in (b"", b"\xff", b"[]", b"{}", b'{"method":1}', b'{"method":"x","params":1}', b"[" * 60_000):
        assert apps.loop.run_until_complete(apps.methods.answer(apps.app, bytes(32), plain)) is None
    assert apps.payments() == apps.listed(unpaid=True) == apps.logged == []


def test_invoices_are_made_as_apps_ask_for_them(apps):
    digest = sha256(b"x" * 9_000).hexdigest()
    for params, words, life_s in (
        ({"description": "", "description_hash": None, "expiry": None}, "", 3_600),
        ({"description": "a\r\nb", "description_hash": "", "expiry": 5, "metadata": {}}, "a\r\nb", 60),
        ({"description": "é" * 400, "expiry": 900.0}, "é" * 319, 900),
        ({"description": "half \ud83d", "expiry": 0}, "half ?", 3_600),
        ({"description": "x" * 9_000, "description_hash": digest}, "", 3_600),
    ):
        made = apps.call("make_invoice", event=(event := os.urandom(32)), amount=5_001, **params)
        read = read_payable(made["invoice"], "regtest")
        assert (read.invoice.words, made["expires_at"] - made["created_at"]) == (words, life_s)
        assert (read.invoice.amount_msat, None in made.values()) == (5_001, False)
        assert apps.call("make_invoice", event=event, amount=5_001, **params) == made
    assert read.description_hash.hex() == made["description_hash"] == digest
    apps.purse("invoice", "cancel", made["payment_hash"])
    assert apps.listed(unpaid=True)[0]["state"] == "expired"


def test_an_app_gets_no_invoice_of_a_wallet_with_a_stolen_share(apps, monkeypatch):
    monkeypatch.setattr("assent.http.nwc.methods.theft_warning", lambda _: "stolen")
    assert (apps.call("make_invoice", amount=5_000), apps.listed(unpaid=True)) == ("RESTRICTED", [])


def test_an_app_gets_no_invoice_whose_payment_would_fail(apps):
    assert (apps.call("make_invoice", amount=10**12), apps.listed(unpaid=True)) == ("OTHER", [])


def test_a_hash_never_means_both_an_invoice_and_a_payment(apps, cluster):
    apps.receive(made := apps.call("make_invoice", amount=1_500_000))
    for text in (written(cluster, payment_hash=bytes.fromhex(made["payment_hash"])), made["invoice"]):
        refusal, shown = apps.pay(text), apps.call("lookup_invoice", payment_hash=made["payment_hash"])
        assert (refusal, shown["type"], shown["state"]) == ("PAYMENT_FAILED", "incoming", "settled")
    assert apps.listed(unpaid=True) == [shown]


def test_an_invoice_is_not_expired_while_it_may_prove_to_be_paid(apps, cluster, monkeypatch):
    paid, _ = (apps.call("make_invoice", amount=1_500_000, expiry=60) for _ in range(2))
    cluster.peer.pay(paid["invoice"], cluster.blocks.tip + 147, paid["amount"])
    cluster.run(ms=3_000)
    monkeypatch.setattr(Ledger, "now_ms", lambda _: cluster.now.wall_ms + 3 * 86_400_000)
    assert [each["state"] for each in apps.listed(unpaid=True)] == ["pending", "pending"]
    apps.serve(lambda it: not it.ledger.index.invoices.watched(0, 1))
    assert [each["state"] for each in apps.listed(unpaid=True)] == ["expired", "settled"]


def test_lists_are_filtered_and_their_pages_fit_an_event(apps, cluster):
    apps.paid(cluster.peer_invoice(5_000)[0])
    cluster.run(ms=1_000)
    asked = [apps.send("make_invoice", amount=5_000, description="\1" * 639) for _ in range(16)]
    apps.loop.run_until_complete(asyncio.wait(asked))
    first = apps.listed(unpaid=True, limit=500, type=None)
    *invoices, sent = first + apps.listed(unpaid=True, offset=len(first))
    assert len(first) < len({each["payment_hash"] for each in invoices}) == 16
    at = {"from": sent["created_at"], "until": sent["created_at"]}
    assert (
        apps.listed() == apps.listed(unpaid=True, type="outgoing") == apps.listed(unpaid=True, **at) == [sent]
    )
    assert apps.listed(type="incoming") == apps.listed(**{"from": sent["created_at"] + 1}) == []
    assert apps.listed(unpaid=True, limit=2, offset=3) == invoices[3:5]


def test_an_invoice_whose_text_was_deleted_is_not_listed(apps):
    apps.call("make_invoice", amount=5_000)
    with apps.purse.opened() as (_, wallet), wallet.book.writing() as db:
        history._delete_copies(db, [wallet.ledger.index.invoices.newest(1)[0].record])
    assert apps.listed(unpaid=True) == []


def test_a_page_costs_no_more_with_a_long_history(apps):
    with apps.purse.opened() as (_, wallet), wallet.book.writing() as db:
        rows = ((os.urandom(32), n % 2, b"app", n, n < 100) for n in range(20_000))
        db.executemany("INSERT INTO app_transaction VALUES (?, ?, ?, NULL, ?, ?)", rows)
        steps = []
        db.set_progress_handler(lambda: steps.append(1), 100)
        for kinds in ((0, 1, 2, 3), (1, 1, 3, 3)):
            assert len(db.execute(transactions._PAGE, (b"app", *kinds, 0, 2**60, 20, 0)).fetchall()) == 20
        assert len(steps) < 50


def test_a_live_htlc_is_not_failed_by_a_timeout_an_expiry_a_limit_or_a_second_request(apps, cluster):
    other, apps.app = apps.app, apps.connect(daily_sats=10, life_s=60)
    text, preimage = cluster.peer_invoice(5_000, life_s=60)
    first, same = apps.hold(text), {"payment_hash": sha256(preimage).digest()}
    assert apps.pay(cluster.peer_invoice(5_000)[0]) == "QUOTA_EXCEEDED"
    assert apps.pay(text, app=other) == "PAYMENT_FAILED"
    cluster.run(ms=65_000)
    assert apps.outcome(first) is None
    apps.restart()
    assert first.cancelled()
    repeats = [
        {"invoice": text},
        {"invoice": text, "amount": "all"},
        {"invoice": written(cluster, msat=9_000_000, **same)},
        {"invoice": written(cluster, "signet", **same)},
    ]
    tasks = [apps.send("pay_invoice", **params) for params in repeats]
    assert [apps.outcome(task) for task in tasks] == [None] * 4
    assert all(apps.is_pending(params["invoice"]) for params in repeats)
    revoke_token(apps.purse.datadir, apps.app.record.name)
    assert (apps.pay(text), apps.is_pending(text), apps.listed()) == (None, True, [])
    cluster.peer.release()
    apps.serve()
    assert [apps.outcome(task) for task in tasks] == [receipt(preimage)] * 4
    assert [apps.pay(**params) for params in repeats] == [receipt(preimage)] * 4
    assert len(apps.payments()) == 1


def test_a_payment_that_waits_for_a_person_is_pending_until_the_answer(apps, cluster):
    text, preimage = cluster.peer_invoice(LARGE_MSAT)
    task = apps.send("pay_invoice", invoice=text)
    apps.serve(lambda it: any(row.progress == "undecided" for row in it.ledger.index.channels.requested()))
    cluster.run(ms=35_000)
    assert (apps.outcome(task), apps.pay(text), apps.is_pending(text)) == (None, None, True)
    [asked] = apps.payments()
    apps.call("make_invoice", amount=5_000)
    for kind in ("outgoing", "incoming"):
        listed = apps.listed(**{f"unpaid_{kind}": True})
        assert [(each["type"], each["state"]) for each in listed] == [(kind, "pending")]
    assert apps.listed() == apps.listed(type="incoming", unpaid_outgoing=True) == []
    ticket = cluster.node(cluster.node_names[0]).ticket(bytes.fromhex(asked["request_id"]))
    assert requester_says(ticket.subject).origin == "app app-0"
    for name in cluster.node_names:
        cluster.answer(name, Answer(bytes.fromhex(asked["request_id"]), True))
    apps.serve()
    assert apps.outcome(task) == receipt(preimage)


def test_a_lost_htlc_stays_pending_and_a_receipt_does_not_wait_long_for_its_fee(apps, cluster):
    text, preimage = cluster.peer_invoice(5_000)
    task = apps.hold(text)
    with apps.purse.opened() as (_, wallet):
        [row] = wallet.ledger.index.channels.requested()
    for secret, sent_msat in ((b"", 5_000), (preimage, None)):
        with apps.purse.opened() as (_, wallet):
            ids = wallet.ledger.now_ms(), row.payment, row.request_id
            wallet.ledger.append([ChannelResultRecord(*ids, secret, sent_msat, False, "")])
        assert (apps.pay(text), apps.is_pending(text)) == (None, not secret)
    cluster.run(ms=3_100)
    assert apps.outcome(task) == {"preimage": preimage.hex()}


@pytest.mark.parametrize("method", ["pay_invoice", "lookup_invoice"])
def test_no_error_is_sent_while_a_later_request_is_about_to_store_the_payment(
    apps, cluster, monkeypatch, method
):
    text, read = cluster.peer_invoice(5_000)[0], paying.own_payment

    async def pay():
        apps.send("pay_invoice", invoice=text)

    def overtaken(*args):
        monkeypatch.setattr(paying, "own_payment", read)
        asyncio.run_coroutine_threadsafe(pay(), apps.loop).result(PATIENCE_S)
        return read(*args)

    monkeypatch.setattr(paying, "own_payment", overtaken)
    outcome = apps.call(method, invoice=text, amount=1)
    assert outcome is None if method == "pay_invoice" else outcome["state"] == "pending"
    assert len(apps.payments()) == 1


def test_a_commit_that_outlasts_its_request_is_never_reported_as_failed(apps, cluster, monkeypatch):
    text, accept, entered, gate = (
        cluster.peer_invoice(5_000)[0],
        paying.accept,
        threading.Event(),
        threading.Event(),
    )
    monkeypatch.setattr(
        paying, "accept", lambda *args: entered.set() or (gate.wait(PATIENCE_S) and accept(*args))
    )
    tasks = [apps.send(name, invoice=text) for name in ("pay_invoice", "pay_invoice", "lookup_invoice")]
    apps.loop.run_until_complete(asyncio.sleep(0))
    assert entered.wait(PATIENCE_S)
    cluster.run(ms=31_000)
    apps.loop.run_until_complete(asyncio.wait(tasks))
    gate.set()
    assert ([apps.outcome(task) for task in tasks], apps.is_pending(text)) == ([None, None, "INTERNAL"], True)


@pytest.mark.parametrize(
    "error", [KeyError("secret"), sqlite3.OperationalError("locked"), StateError("busy")]
)
def test_an_error_after_the_commit_is_never_reported_as_failed(apps, cluster, monkeypatch, error):
    def fail(*_, **__):
        raise error

    text, preimage = cluster.peer_invoice(5_000)
    with monkeypatch.context() as patch:
        patch.setattr("assent._client.payment_state.database.tables._index_payment", fail)
        assert (apps.pay(text), apps.pay(text), apps.call("lookup_invoice", invoice=text)) == (
            None,
            None,
            "INTERNAL",
        )
    assert apps.logged and "secret" not in repr(apps.logged)
    assert (apps.is_pending(text), apps.paid(text), len(apps.payments())) == (True, receipt(preimage), 1)


def test_a_payment_that_is_stored_but_not_indexed_is_found(apps, cluster, monkeypatch):
    text = cluster.peer_invoice(5_000)[0]
    with monkeypatch.context() as patch:
        patch.setattr(Ledger, "_catch_up", lambda *_: None)
        with pytest.raises(KeyError):
            apps.purse.queue({"k": text}, apps.app.record)
    assert apps.is_pending(text)


def test_a_failure_is_retried_by_a_new_event_but_never_by_a_replayed_one(apps, cluster):
    apps.app, events = apps.connect(daily_sats=10), [os.urandom(32) for _ in range(3)]
    (text, preimage), refused = cluster.peer_invoice(5_000), cluster.peer_invoice(5_000)[0]
    tasks = [apps.hold(text, event=events[0]), apps.send("pay_invoice", invoice=text, event=events[1])]
    assert apps.pay(refused, event=events[2]) == "QUOTA_EXCEEDED"
    cluster.peer.release(fail=True)
    known = cluster.peer.network.invoices.pop(sha256(preimage).digest())
    apps.serve()
    cluster.peer.network.invoices[sha256(preimage).digest()] = known
    assert ([apps.outcome(task) for task in tasks], apps.notified) == (["PAYMENT_FAILED"] * 2, [])
    [failed] = apps.listed(unpaid=True)
    assert (failed["state"], failed["expires_at"] <= time.time()) == ("failed", True)
    apps.stop()
    strip(apps.purse.datadir)
    apps.start()
    for invoice, event in zip((text, text, refused), events, strict=True):
        assert apps.pay(invoice, event=event) == "PAYMENT_FAILED"
    assert [payment["key"] for payment in apps.payments()] == [f"nwc:{events[0].hex()}"]
    assert (apps.pay(text), apps.pay(text, event=events[0]), apps.is_pending(text)) == (None, None, True)
    apps.serve()
    assert apps.pay(text, event=events[0]) == receipt(preimage)
    assert [each["state"] for each in apps.listed(unpaid=True)] == ["settled"]


def test_a_lack_of_funds_and_a_full_queue_have_their_codes(apps, cluster, monkeypatch):
    monkeypatch.setattr("assent._client.channels.payments.proofs.trouble_of", lambda _: "in other words")
    apps.app = apps.connect(daily_sats=10**8, max_queued=1)
    task = apps.send("pay_invoice", invoice=cluster.peer_invoice(5_000_000_000)[0])
    assert apps.pay(cluster.peer_invoice(5_000)[0]) == "RATE_LIMITED"
    apps.serve()
    assert apps.outcome(task) == "INSUFFICIENT_BALANCE"


def test_an_apps_text_stays_text(apps, cluster):
    text = "=1+1\x1b[2J\nforged\u202e<img src=x>[bold]"
    apps.paid(cluster.peer_invoice(2_000_000, note=text)[0])
    apps.receive(made := apps.call("make_invoice", amount=1_500_000, description=text))
    assert [each["description"] for each in apps.listed()] == [text, text]
    assert (apps.call(text), apps.pay(text), apps.logged) == ("NOT_IMPLEMENTED", "PAYMENT_FAILED", [])
    for words in (
        ["history"], ["payments"], ["payments", apps.payments()[0]["id"]],
        ["invoice", "list"], ["invoice", "status", made["payment_hash"]],
    ):  # fmt: skip
        printed = apps.purse.printed(*words, *CHANNELS)
        assert "=1+1" in printed and not any(bad in printed for bad in ("\x1b", "\nforged", "\u202e")), (
            printed
        )
    rows = csv.reader(io.StringIO(books := apps.purse.printed("export", *CHANNELS).lstrip("\ufeff")))
    assert sum("<img src=x>" in entry.note for entry in entries_of(books)) == 2  # the dashboard's rows
    cells = [cell for row in rows for cell in row if "=1+1" in cell]
    assert len(cells) >= 2 and not any(cell.startswith("=") or "\x1b" in cell for cell in cells), cells


def test_an_app_pays_an_invoice_without_an_amount_once_and_within_its_daily_sum(apps, cluster):
    text, payment_hash = cluster.peer.network.invoice_without_amount(cluster.now_s)
    for amount in (None, 0, -1, 1.5, True, "many", 10**30):
        assert apps.pay(text, amount=amount) == "PAYMENT_FAILED", amount
    assert apps.pay(text, amount=1_000_000_001) == "QUOTA_EXCEEDED"
    first = apps.paid(text, amount=4_321)
    assert first["preimage"]
    assert apps.pay(text, amount="4321") == apps.pay(text) == first
    for amount in (9_000, "4320", "many"):
        assert apps.pay(text, amount=amount) == "PAYMENT_FAILED", amount
    assert (
        [each["amount"] for each in apps.listed()] == [cluster.peer.network.received[payment_hash]] == [4_321]
    )


def test_a_freeze_fails_new_payments_but_not_a_live_one(apps, cluster):
    text, preimage = cluster.peer_invoice(5_000)
    task = apps.hold(text)
    for node in cluster.roster.nodes:
        cluster.answer(node.name, Freeze(cluster.wallet.wallet_id))
    apps.serve(lambda wallet: (totals := read_totals(wallet.ledger)) and not totals.sendable_msat)
    assert (apps.outcome(task), apps.pay(text), apps.is_pending(text)) == (None, None, True)
    cluster.peer.release()
    assert apps.paid(cluster.peer_invoice(5_000)[0]) == "PAYMENT_FAILED"
    assert apps.outcome(task) == receipt(preimage)


def test_an_app_gets_no_invoice_and_no_refusal_while_the_store_is_down(apps, cluster, tmp_path, monkeypatch):
    def answer(task):
        apps.loop.run_until_complete(task)
        return apps.outcome(task)

    datadir, faults = apps.purse.datadir, Faults().install(monkeypatch)
    monkeypatch.setattr("assent.http.nwc.paying._STORE_RETRY_S", 0)
    made = apps.call("make_invoice", amount=1_000)
    turn_on(datadir, Seed(bytes(range(32))).keys("regtest"), cluster.roster.cluster_id, tmp_path / "store")
    try:
        assert answer(apps.send("lookup_invoice", payment_hash="00" * 32)) == "NOT_FOUND"
        faults.is_down = True
        assert answer(apps.send("lookup_invoice", payment_hash="00" * 32)) == "INTERNAL"
        refused = apps.send("pay_invoice", invoice=made["invoice"])
        assert answer(apps.send("list_transactions")) == "INTERNAL"
        assert answer(apps.send("make_invoice", amount=2_000)) == "INTERNAL"
        assert not refused.done()
        faults.is_down = False
        assert answer(refused) == "PAYMENT_FAILED"
    finally:
        store_state_store(datadir, None)
        datadir.store_role_file.unlink()
        forget_uploader(datadir)
