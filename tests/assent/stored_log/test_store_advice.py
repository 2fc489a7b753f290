"""Commands and checks say what has been done without the store, and what the owner has left to do."""

import threading
import time
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from worlds.standbys import Computers
from worlds.stored_clients import take_over

import assent
from assent._client.approver.approver import check_delivered
from assent._client.client_device import client_device
from assent._client.payments.driving.signer import SENDER_REFUSED, awaits_next_key
from assent._client.payments.results.request_ids import PaymentRequest
from assent._client.stored_log.unsettled import Act, ActKind, read_acts, unsettled_lines, write_acts
from assent._client.stored_log.uploader import Uploader
from assent._device.checks import doctor
from assent._device.monitoring import health, readings
from assent._device.stores.client_store_checks import client_store_problems
from assent.cli import people
from assent.events import ignore
from cluster.admin.control.member_requests import ListMembers
from cluster.errors import Refused, Waiting
from cluster.io.storage.datadir import NEXT_KEY
from cluster.io.storage.files import write_private
from cluster.process.party import unseal_seed


@pytest.fixture
def at(tmp_path, monkeypatch, capsys):
    return Computers(tmp_path, monkeypatch, capsys).with_standby()


def findings(datadir):
    return [problem.code for problem in client_store_problems(datadir, ignore)]


@pytest.mark.parametrize("is_command", [True, False])
def test_a_cancellation_reaches_a_slow_store_before_its_process_ends(at, monkeypatch, is_command):
    at.pocket.earn(100_000)
    txid = at.pay("client", "rent")["txid"]
    awaited, create = threading.Event(), Uploader.__init__

    class Noticing(threading.Condition):
        def wait_for(self, predicate, timeout=None):
            if threading.current_thread() is threading.main_thread():
                awaited.set()
            return super().wait_for(predicate, 60)

    def with_noticing(uploader, *given):
        create(uploader, *given)
        uploader._changed = Noticing()

    monkeypatch.setattr(Uploader, "__init__", with_noticing)
    at.faults.before_writes.append(awaited.wait)
    if is_command:
        at("client", "cancel", txid, "--fee", "9sat/vB", "--wait", "0s")
    else:
        with assent.Wallet.open(at.root / "client", passphrase="correct horse") as wallet:
            wallet.cancel(txid)
    assert readings.client_store_of(at.client("client")).lag_records == 0
    at.pocket.node.confirm(*at.pocket.node.pool.values())
    assert not at.take_over("office")["held"]


def test_a_setting_that_a_standby_refused_does_not_count_after_its_takeover(at):
    at("client", "client", "allow", "payments")
    at("office", "client", "allow", "reads", fails="not-writer")
    at.take_over("office")
    assert at("office", "client", "allow")["access"] == "payments"


def test_what_is_in_force_without_the_store_says_so(at):
    at.pocket.earn(100_000)
    at.pocket.fault = Waiting("no approval yet", code="awaiting-approval")
    at.pay("client", "rent", fails="awaiting-approval")
    address = at("client", "receive")["address"]
    at.faults.is_down = True
    assert "stopped here" in at("client", "cancel", "rent", fails="store-pending")["error"]["text"]
    for words in (("client", "allow", "reads"), ("label", address, "rent")):
        assert "only this machine" in at("client", *words, fails="store-pending")["error"]["text"]


def test_a_standbys_revocation_is_unsettled_at_once_and_counts_even_if_cleared(at):
    at("client", "token", "create", "shop", "--scope", "read")
    at("branch", *at.hand_over())
    at("branch", "token", "revoke", "shop", fails="not-writer")
    assert findings(at.client("branch")) == ["state-store-unsettled"]
    assert [act["kind"] for act in at.unsettled("branch", "--clear")] == ["revocation"]
    assert not at.unsettled("branch")
    at.take_over("branch")
    assert not at("branch", "token", "revoke", "shop")["is_new"]


def test_a_new_writer_with_tokens_says_that_its_api_is_off(at):
    at("client", "token", "create", "shop", "--scope", "read")
    at.take_over("office")
    assert "configure --http" in at.said
    assert findings(at.client("office")) == ["http-off"]
    at("office", "service", "configure", "--http", "8455")
    assert findings(at.client("office")) == []


def test_a_stopped_standby_is_healthy_until_its_key_is_replaced(at, monkeypatch):
    node, standby = at.home.datadir, at.home.datadir.beside("client")
    (at.root / "office").rename(standby.root)
    assert client_device(node).startswith("the writer")
    with at.home.running():
        assert "service" not in [reason.role for reason in health([node, standby]).reasons]
        assert not list(doctor._check_service(node, standby, ignore))
    assert not health([standby], needs_service=True).ok
    former = [SimpleNamespace(identity=at.home.world.seats["client"].identity.public.hex())]
    monkeypatch.setattr(readings, "_call", lambda *_: SimpleNamespace(former=former))
    assert [reason.code for reason in health([standby]).reasons] == ["standby-outdated"]
    assert findings(standby) == ["standby-outdated"]
    assert "folder away" in next(client_store_problems(standby, ignore)).do
    (place := standby.beside(NEXT_KEY)).create()
    place.seed_file.touch()
    assert "keep the client's folder" in next(client_store_problems(standby, ignore)).do


def test_no_takeover_is_said_to_repeat_what_a_stolen_key_did(at):
    at("client", "token", "create", "shop", "--scope", "read")
    at("branch", *at.hand_over())
    at("branch", "token", "revoke", "shop", fails="not-writer")
    standby = at.client("branch")
    write_acts(
        standby, [*read_acts(standby), Act(ActKind.STOP, "the stolen key cancelled", 0, is_applied=True)]
    )
    assert ["repeats" in line for line in unsettled_lines(standby)] == [False, True, False]


@pytest.mark.parametrize(("receipts", "said"), [([], "the coordinator says"), (["home"], "kept by home")])
def test_a_coordinators_word_does_not_hide_a_nodes_receipt(receipts, said):
    output = Mock()
    view = Mock(
        fault="too-late", is_delivered=True, acknowledged_nodes=lambda: receipts, unconfirmed_nodes=tuple
    )
    people._print_reply(output, Mock(view=view), Mock(name_of=str), Mock(), approve=True)
    assert said in output.styled.call_args.args[0]
    with nullcontext() if receipts else pytest.raises(Refused):
        check_delivered(view, Mock(), approve=True)


def test_a_requests_own_id_is_certain_even_if_only_the_wallet_service_knew_it():
    payment = PaymentRequest("60" * 16, "awaiting_approval", "73" * 16, "doubt")
    doubts = [payment.doubt_about(typed, payment.request_id) for typed in ("73" * 8, "73" * 4, "60" * 8)]
    assert doubts == ["", "doubt", "doubt"]


def beside_node(at, monkeypatch, **members):
    """Move the standby beside the node, which then lists these changes and former members."""
    standby = at.home.datadir.beside("client")
    (at.root / "office").rename(standby.root)
    shown = SimpleNamespace(**{"former": [], "changes": [], **members})
    real = readings._call
    monkeypatch.setattr(
        readings,
        "_call",
        lambda place, asked: shown if isinstance(asked, ListMembers) else real(place, asked),
    )
    return standby, shown


def test_a_takeover_during_a_change_of_key_keeps_payments_open_and_says_when_it_ends(at, monkeypatch):
    change = SimpleNamespace(adds=("client",), removes=("client",))
    standby, shown = beside_node(at, monkeypatch, changes=[change])
    at.take_over("node0")
    assert "proposed on another computer" in at.said
    refusal = Refused("suspended", code="request-suspended")
    refusal.facts = {SENDER_REFUSED: True}
    ledger = Mock(party=Mock(datadir=standby), now_ms=lambda: time.time() * 1000)
    assert awaits_next_key(ledger, Mock(), refusal)
    assert not findings(standby)
    shown.former = [SimpleNamespace(identity=at.home.world.seats["client"].identity.public.hex())]
    assert findings(standby) == ["standby-outdated"]
    at.take_over("node0")
    assert "former key" in at.said
    (place := standby.beside(NEXT_KEY)).seed_file.touch()
    assert place.path.exists() and not findings(standby)


def test_a_takeover_that_is_overtaken_at_once_says_that_it_has_lost(at, monkeypatch):
    def overtake(*_):
        take_over(at.client("client"), at.home.world.keys["client"])

    monkeypatch.setattr("assent._device.stores.takeover.catch_up_wallets", overtake)
    at.take_over("office", fails="takeover-lost")


def test_the_advice_makes_both_sides_of_a_fork_standbys_of_the_new_log(at):
    at("branch", *at.hand_over())
    at.take_over("office")
    at.index("office", "a")
    at("branch", "store", "use", "store")
    at("client", "store", "leave", "--yes")
    at("client", "store", "use", "other")
    for name, code in (("branch", "store-stale"), ("office", "store-ahead")):
        assert "`assent store leave` here" in at(name, "store", "use", "other", fails=code)["error"]["text"]
        at(name, "store", "leave", "--yes")
        assert at(name, "store", "use", "other")["role"] == "standby"


def test_a_recovery_from_the_clients_store_does_not_say_that_the_data_is_gone(at):
    write_private(
        at.root / "words", " ".join(unseal_seed(at.home.datadir, b"correct horse").words()).encode()
    )
    words = "recover", "--words-file", "words", "--from-store", "store"
    text = at("new", *words, fails="state-store-fault")["error"]["text"]
    assert text.startswith("store-empty: ") and "the node's own store" in text and "renew" not in text
