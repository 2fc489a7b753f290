"""No reply of the wallet service or the dashboard says more than the state store has confirmed."""

import io
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from types import SimpleNamespace

import pytest
from worlds.counter import Counter
from worlds.http_api import ApiClient, new_token
from worlds.paper_money import PASS, Pocket, a_home
from worlds.served import FRIEND
from worlds.stored_clients import Faults, copy_of, restart, standby_of, take_over, turn_on
from worlds.waiting import eventually

import assent
from assent._client.books.export import Period
from assent._client.keeping import NotKept, is_kept, keep_all, may_drive, must_keep
from assent._client.payments.driving.waiting import has_service
from assent._client.settings.service_config import HttpConfig
from assent._client.store_gate import StoreGate
from assent._client.stored_log.uploader import forget_uploader
from assent._client.syncing.watch import follow_events
from assent._client.takeover.choosing import leave_store
from assent._client.tokens.tokens import revoke_token
from assent.events import ignore
from assent.http.server import serving_http
from assent.service.devices import DeviceRequests
from assent.service.standby import Standby
from assent.service.store_watch import StoreWatch
from assent.ui.history import History
from assent.ui.own_service import OwnService
from assent.ui.passphrase import Owner
from cluster.errors import ClusterError
from cluster.process.control_socket import ControlServer
from cluster.process.party import opened
from cluster.protocol.requests.service import wallet_payloads as wishes
from cluster.protocol.requests.service.phone_requests import open_result

PENDING = 503, "store-pending"
TRANSFER = wishes.DraftTransfer((wishes.Payee(FRIEND, 30_000),), rate_kvb=2_000)


class Writer:
    """A funded client with a store, a token, devices and a dashboard."""

    def __init__(self, root, patch, capsys):
        self.root, self.faults = root, Faults().install(patch)
        self.pocket = pocket = Pocket(a_home(root), patch, capsys)
        pocket.earn(1_000_000, 2_000_000)
        pocket("balance")
        pocket("client", "allow", "payments", *PASS)
        self.counter, self.name = Counter(pocket), pocket.wallet.charter.name
        self.datadir, self.roster = self.counter.datadir, pocket.home.world.roster
        self.keys = pocket.home.world.keys["client"]
        self.token = new_token(self.datadir, self.keys)
        self.devices = DeviceRequests(ignore, self.datadir, self.keys, lambda: self.roster)
        self.dashboard = OwnService(self.datadir, ignore)
        turn_on(self.datadir, self.keys, self.roster.cluster_id, root / "store")
        keep_all(self.datadir)

    @contextmanager
    def serving(self, datadir):
        with serving_http(ignore, datadir, self.keys, HttpConfig(port=0, requests_per_second=9_999)) as port:
            yield ApiClient(port, self.token, self.name)

    @contextmanager
    def hanging(self):
        release = threading.Event()
        self.faults.before_writes.append(release.wait)
        try:
            yield
        finally:
            release.set()

    def depose(self):
        office = standby_of(self.datadir, self.keys, self.root / "office")
        take_over(office, self.keys)
        return office

    def count(self, kind):
        with opened(self.datadir, "client") as party:
            return sum(record.kind == kind for record in party.records)

    def replay(self, question):
        return open_result(self.devices.submit(question).result(), question, self.roster)[1]

    def ask_phone(self, wish):
        return self.replay(self.counter.question(wish))

    def ask_dashboard(self, wish):
        owner = Owner(self.keys, self.keys) if isinstance(wish, wishes.ConfirmDraft) else None
        return self.dashboard.call(self.name, wish, owner)[1]


@pytest.fixture
def writer(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(OwnService, "_drive", lambda *_: None)
    writer = Writer(tmp_path, monkeypatch, capsys)
    yield writer
    forget_uploader(writer.datadir)


@pytest.fixture
def api(writer):
    with writer.serving(writer.datadir) as api:
        yield api


@pytest.fixture(params=["phone", "dashboard"])
def ask(writer, request):
    return getattr(writer, f"ask_{request.param}")


@contextmanager
def fails(*codes):
    with pytest.raises(ClusterError) as raised:
        yield
    assert raised.value.code in codes


def test_a_program_gets_no_acknowledgement_until_the_store_is_back(writer, api):
    writer.faults.is_down = True
    answers = [api.pay("bill"), api.pay("bill"), api.post("addresses", {"key": "ann"})]
    answers += map(api.get, ("payments", "events", "export.csv"))
    assert [answer.error for answer in answers] == [PENDING] * 6
    assert str(writer.root) not in answers[0]["message"]
    assert api.get("balance").status == 200
    writer.faults.is_down = False
    payment = api.pay("bill")["payment"]
    with writer.serving(writer.depose()) as office:
        repeat = office.pay("bill")
    assert (repeat.status, repeat["payment"]["id"]) == (200, payment["id"])


def test_not_paid_and_no_such_key_need_a_fresh_answer(writer, api):
    withdrawn = api.pay("old")["payment"]["id"]
    assert api.post(f"payments/{withdrawn}/cancel", {})["outcome"] == "not_paid"
    api.pay("open")
    writer.faults.is_down = True
    assert api.pay("open").status == 200
    answers = [api.pay("old"), api.pay("dust", 1), api.get("payments", key="none"), api.get("events")]
    answers += (api.get(f"payments/{name}") for name in (withdrawn, "0" * 32))
    assert [answer.error for answer in answers] == [PENDING] * 6
    writer.faults.is_down = False
    writer.depose()
    for answer in (api.get("payments", key="none"), api.post("addresses", {"key": "ann"}), api.get("coins")):
        assert answer.error == (503, "not-writer")


def test_requests_share_writes_and_a_withdrawal_acts_while_the_store_hangs(writer, api):
    first, writes = api.pay("first")["payment"]["id"], writer.faults.writes
    with ThreadPoolExecutor(13) as pool, writer.hanging():
        calls = [pool.submit(api.pay, f"bill-{number}") for number in range(12)]
        calls.append(pool.submit(api.post, f"payments/{first}/cancel", {}))
        eventually(lambda: (writer.count("payment"), writer.count("payment-stop")) == (13, 1))
        assert api.get("balance").status == 200
        assert not any(call.done() for call in calls)
    assert [call.result().status for call in calls] == [201] * 12 + [200]
    assert writer.faults.writes - writes <= 4


def test_a_restored_folder_does_not_revive_a_token(writer, api):
    copy = copy_of(writer.datadir, writer.keys, writer.root / "copy")
    revoke_token(writer.datadir, writer.token)
    writer.faults.is_down = True
    assert api.get("/v1/wallets").error == PENDING
    with writer.serving(copy) as restored:
        assert restored.get("/v1/wallets").error == PENDING
        writer.faults.is_down = False
        assert api.get("/v1/wallets").error == (401, "token-revoked")
        assert restored.get("/v1/wallets").status == 503


def test_a_confirmation_has_no_outcome_until_it_is_kept(writer, ask):
    confirmation = wishes.ConfirmDraft(ask(TRANSFER).token)
    writer.faults.is_down = True
    with fails("store-pending", "outcome-unknown"):
        ask(confirmation)
    writer.faults.is_down = False
    payment = ask(confirmation).payment
    writer.faults.is_down = True
    with fails("store-pending", "outcome-unknown"):
        ask(wishes.ConfirmDraft(ask(wishes.DraftCancel(payment.id)).token))
    assert (writer.count("payment"), writer.count("payment-stop")) == (1, 1)
    assert ask(wishes.GetPayments(payment.id)).payments[0].status == "cancelling"
    writer.faults.is_down = False
    eventually(lambda: ask(wishes.GetPayments(payment.id)).payments[0].status == "withdrawn")
    writer.depose()
    for wish in (wishes.GetPayments("0" * 32), wishes.GetPrice()):
        with fails("not-writer"):
            ask(wish)


def test_a_cancellation_is_answered_without_the_store(writer, ask):
    payment = ask(wishes.ConfirmDraft(ask(TRANSFER).token)).payment
    writer.counter.carries()
    writer.faults.is_down = True
    restart(writer.datadir, writer.keys)
    assert ask(wishes.GetPayments(payment.id)).payments[0].status == "broadcast"
    assert ask(wishes.ConfirmDraft(ask(wishes.DraftCancel(payment.id)).token)).payment.status == "cancelling"


def test_an_owner_learns_without_the_store_why_a_cancellation_cannot_be_drafted(writer):
    payment = writer.ask_phone(wishes.ConfirmDraft(writer.ask_phone(TRANSFER).token)).payment
    writer.counter.carries()
    writer.faults.is_down = True
    too_cheap = wishes.DraftCancel(payment.id, rate_kvb=2_000)
    assert writer.ask_phone(too_cheap).code == "replacement-fee-too-low"
    with fails("replacement-fee-too-low"):
        writer.ask_dashboard(too_cheap)
    with fails("store-pending"):
        writer.ask_phone(wishes.DraftCancel("0" * 32))


def test_a_deposed_writer_does_not_deny_a_key_that_its_successor_may_pay(writer):
    with assent.Wallet.open(writer.datadir.root) as wallet:
        with fails("unknown-payment"):
            wallet.payment("bill", sync=False)
        writer.depose()
        with fails("not-writer"):
            wallet.payment("bill", sync=False)
    assert writer.pocket("payments", "bill", fails=5)["error"]["code"] == "not-writer"


def test_an_export_shows_no_withdrawal_that_the_store_lacks(writer, api):
    payment, file = api.pay("bill")["payment"]["id"], io.StringIO()
    writer.faults.is_down = True
    api.post(f"payments/{payment}/cancel", {})
    with assent.Wallet.open(writer.datadir.root) as wallet:
        wallet.export(file)
        with fails("store-pending"):
            wallet.export(file, with_unpaid=True)
        assert "withdrawn" not in file.getvalue()
        assert writer.pocket("export", "--all", "--out", "a.csv", fails=5)["error"]["code"] == "store-pending"
        writer.faults.is_down = False
        wallet.export(file, with_unpaid=True)
    assert "withdrawn" in file.getvalue()


def test_an_address_waits_also_in_a_replay_and_holds_up_no_other_request(writer):
    question = writer.counter.question(wishes.TakeAddress(writer.ask_phone(wishes.GetToken()).token))
    with writer.hanging():
        answers = [writer.devices.submit(question), writer.devices.submit(question)]
        assert writer.ask_phone(TRANSFER).psbt
        assert not any(answer.done() for answer in answers)
    assert answers[0].result() == answers[1].result()


def test_the_dashboard_keeps_labels_and_drops_the_drafts_of_a_replaced_log(writer):
    address, _ = writer.dashboard.address(writer.name, None)
    draft = writer.ask_dashboard(TRANSFER)
    writer.faults.is_down = True
    with fails("store-pending"):
        writer.dashboard.label_address(writer.name, address, "rent")
    writer.faults.is_down = False
    writer.depose()
    take_over(writer.datadir, writer.keys)
    with fails("stale-draft"):
        writer.ask_dashboard(wishes.ConfirmDraft(draft.token))
    assert writer.dashboard.address(writer.name, None)[0] != address


def test_watching_yields_no_event_that_is_not_kept(writer, api):
    writer.faults.is_down = True
    api.pay("bill")
    with writer.dashboard._opened(writer.name) as wallet:
        with fails("store-pending"):
            next(follow_events(wallet, None, None, threading.Event()))
        writer.faults.is_down = False
        assert "payment.queued" in [e.type for e in follow_events(wallet, None, None, threading.Event())]


def test_a_command_leaves_no_work_to_the_service_of_a_deposed_writer(writer):
    socket = ControlServer(writer.datadir.control_socket, dict)
    with closing(socket), writer.dashboard._opened(writer.name) as wallet:
        assert has_service(wallet)
        writer.depose()
        with fails("not-writer"):
            keep_all(writer.datadir, fresh=True)
        assert not has_service(wallet)


def test_the_history_needs_no_store_but_then_calls_no_payment_stopped(writer, api):
    def unpaid():
        pages = [it.page(writer.name, object(), "", "unpaid", always, 0) for it in (own, relayed)]
        return [entry["status"] for page in pages for entry in page["entries"]]

    always, own = Period(None, None), History(writer.dashboard)
    relayed = History(SimpleNamespace(call=lambda _, wish: (b"", writer.ask_phone(wish))))
    payment = api.pay("bill")["payment"]["id"]
    writer.faults.is_down = True
    api.post(f"payments/{payment}/cancel", {})
    assert unpaid() == ["cancelling"] * 2
    assert "deposit" in own.export(writer.name, always, with_unpaid=False)
    with fails("store-pending"):
        own.export(writer.name, always, with_unpaid=True)
    writer.faults.is_down = False
    assert unpaid() == ["withdrawn"] * 2
    writer.depose()
    with fails("not-writer"):
        unpaid()


def test_a_lookup_acknowledges_no_payment_that_the_store_lacks(writer, api):
    writer.faults.is_down = True
    api.pay("bill")
    assert writer.pocket("payments", "bill", fails=5)["error"]["code"] == "store-pending"
    assert "state store" in writer.pocket("payments")["payments"][0]["explanation"]
    writer.faults.is_down = False
    assert writer.pocket("payments", "bill")["payment"]["status"] == "queued"


def test_nothing_counts_as_stored_once_the_folder_is_moved_away(writer):
    datadir, gate = writer.datadir, StoreGate(writer.datadir)
    datadir.root.rename(writer.root / "aside")
    assert not is_kept(datadir, 1) and not may_drive(datadir)
    assert isinstance(gate.kept().exception(), NotKept)
    with pytest.raises(NotKept):
        keep_all(datadir)


@pytest.mark.parametrize("lost", [1, 3])
@pytest.mark.parametrize("omitted", ["", "*.mark"])
def test_a_log_restored_under_the_service_acknowledges_nothing(writer, api, omitted, lost):
    folder, backup = writer.datadir.path, writer.root / "backup"
    shutil.copytree(folder, backup, ignore=shutil.ignore_patterns(omitted, "coins-*", "headers*"))
    for number in range(lost):
        assert api.pay(f"bill-{number}").status == 201
    shutil.copytree(backup, folder, dirs_exist_ok=True)
    writer.faults.is_down = True
    assert api.pay("bill-0").status == 503


def test_leaving_the_store_frees_other_processes_and_restarts_a_service(writer):
    office = standby_of(writer.datadir, writer.keys, writer.root / "office")
    StoreWatch(office)
    standby = Standby(ignore, office, writer.keys)
    assert standby.step()
    leave_store(office)
    assert must_keep(office) and not standby.step()
    leave_store(writer.datadir)
    assert not must_keep(writer.datadir)


def test_a_new_writer_refuses_nothing_for_lack_of_coins_until_it_has_scanned(writer):
    writer.depose()
    writer.pocket.earn(9_000_000)
    take_over(writer.datadir, writer.keys)
    with writer.serving(writer.datadir) as api:
        assert api.pay("small").status == 201
        assert api.pay("large", 5_000_000).error == (503, "scan-unfinished")
        writer.pocket("balance")
        assert api.pay("large", 5_000_000).status == 201
        assert api.pay("too-large", 50_000_000).error == (422, "insufficient-funds")
