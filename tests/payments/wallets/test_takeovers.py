# tier: ci
"""A standby finishes, bumps or cancels every payment, and no other copy of the client pays or calls one unpaid."""

from contextlib import closing, contextmanager
from inspect import GEN_CLOSED, getgeneratorstate
from itertools import count
from unittest.mock import Mock

import pytest
from payments.computer import Crash
from payments.wallets.machines import SAVINGS, SUCCESSOR
from payments.wallets.stored_history import StoredStart
from payments.wallets.stored_machines import HOME, OFFICE
from worlds.channel_members import OTHER
from worlds.repeats import few

import assent
from assent._client.airgap.payments import find_wanted
from assent._client.airgap.watching import CarriedPayment
from assent._client.keeping import NotKept, keep_all
from assent._client.paying import queue_payment
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.intents import make_intent
from assent._client.payments.driving.broadcasting import Broadcaster, FirstBroadcasts
from assent._client.payments.driving.waiting import expects_change
from assent._client.payments.order import Order, output_of
from assent._client.payments.planning.plan import following
from assent._client.psbt.sign_psbt import sign_psbt
from assent._client.settings.service_config import ServiceConfig
from assent._client.stored_log.remote import Remote
from assent._client.stored_log.uploader import forget_uploader
from assent._client.takeover.taking import take_log
from assent.events import ignore
from assent.service.requests import OpenRequests
from assent.service.worker import WalletWorker
from chain.source import NotTaken
from cluster.io.storage.store import Store
from cluster.protocol.messages.spending.signing import Request
from cluster.protocol.records.client.own import BehindSign
from cluster.protocol.records.client.payments import PaymentKind

BALANCE = ["balance", "--wallet", SAVINGS]


@pytest.fixture(scope="module")
def start(tmp_path_factory):
    return StoredStart(tmp_path_factory.mktemp("takeovers"))


@pytest.fixture
def history(start, capsys):
    with start.history(capsys) as made:
        made.take("fund", coins=3)
        yield made


def times_paid(history):
    history.take("mine")
    return [history.oracle.times_paid(bill) for bill in history.oracle.bills]


def after_each_kill(start, capsys, step, queued=0):
    """Yield a history after a takeover, for each point at which the writer can die in `step`."""
    for after in count():
        with start.history(capsys) as history:
            history.take("fund", coins=3)
            for _ in range(queued):
                history.take("pay", by="batch")
            history.take(step, "killed", after)
            if not history.was_killed:
                assert after >= 8
                return
            history.take("take_over")
            yield history


def test_a_key_pays_once_wherever_the_writer_dies(start, capsys):
    for history in after_each_kill(start, capsys, "pay"):
        assert history.take("repeat")["outcome"] in ("paid", "already_paid")
        assert times_paid(history) == [1]


def test_a_batch_pays_once_wherever_the_writer_dies(start, capsys):
    for history in after_each_kill(start, capsys, "serve", queued=2):
        history.take("repeat_all")
        history.take("serve", rounds=40)
        assert times_paid(history) == [1, 1]


def test_a_move_ends_in_one_wallet_wherever_the_writer_dies(start, capsys):
    for history in after_each_kill(start, capsys, "move"):
        assert history.take("move").get("done"), history.story
        wallets = history.cluster.wallets
        assert not history.oracle.coins(wallets[SAVINGS])
        assert (len(wallets), len(history.oracle.coins(wallets[SUCCESSOR]))) == (3, 1)


@pytest.mark.parametrize("loss", ["take_over", "restore"])
def test_a_paid_key_stays_paid(history, loss):
    history.take("pay")
    history.take(loss)
    assert history.take("repeat")["outcome"] == "already_paid"
    assert times_paid(history) == [1]


@pytest.mark.parametrize("signed", ["for the coordinator", "for the old writer", "for the store"])
@pytest.mark.parametrize("act", few(["finish", "bump", "cancel"]))
def test_a_standby_goes_on_with_a_signed_payment(history, signed, act):
    if signed == "for the coordinator":
        history.take("pay", kind="asks")
        history.take("answer")
    else:
        fault = ("down", 2) if signed == "for the old writer" else ("lost answer", 3)
        assert history.take("pay", *fault)["outcome"] == "pending"
    assert history.oracle.signed
    assert not history.bitcoin.mempool
    history.take("take_over")
    if act != "finish":
        history.take("change", command=act)
        history.take("answer")
    history.take("serve", rounds=40)
    assert (next(iter(history.oracle.signed)) in history.bitcoin.mempool) == (act == "finish")
    assert times_paid(history) == [act != "cancel"]


@pytest.mark.parametrize("command", ["bump", "cancel"])
def test_a_standby_replaces_a_batch(history, command):
    history.take("pay_batch")
    [sent] = history.bitcoin.mempool
    history.take("take_over")
    batch = history.client.stored("payment")[-1].id.hex()
    history.take("type", words=[command, batch, "--fee", "20sat/vB", "--wait", "0s"])
    [replacement] = history.bitcoin.mempool
    assert replacement != sent
    assert times_paid(history) == [command == "bump"] * 2


def test_a_command_does_not_send_the_unstored_request_of_an_earlier_one(history):
    for _ in range(2):
        assert history.take("pay", fault="down")["outcome"] == "pending"
    assert not history.oracle.requests
    history.take("repeat_all")
    assert times_paid(history) == [1, 1]


def test_a_command_sends_an_earlier_ones_cancellation_without_the_store(history, monkeypatch):
    history.cluster.restart(OTHER)  # the client turns to it when the first does not know the request
    history.take("pay")
    with monkeypatch.context() as patch:
        patch.setattr("assent._client.signing.followed_requests.send_stored", Mock(side_effect=Crash))
        history.take("change", fault="down")
    assert len(history.oracle.requests) == 1
    history.take("pay", fault="down")
    assert len(history.oracle.requests) == 2


def test_a_deposed_writer_requests_nothing(history):
    history.take("pay", by="token")
    history.take("take_over")
    history.take("serve", "elsewhere")
    assert history.take("pay", "elsewhere")["error"]["code"] == "not-writer"
    assert not history.oracle.requests


def test_a_writer_that_is_deposed_while_it_runs_says_pending(history):
    history.take("pay", kind="asks")
    history.change()
    history.client.take_over()
    history.client.turn_to("home")
    answer = history.client.type("cancel", "bill-1")
    assert (answer["outcome"], answer["error"]["code"]) == ("pending", "not-writer")


def keep_stops_from_the_nodes(monkeypatch):
    monkeypatch.setattr(PaymentCommand, "send_stops", lambda command: None)


@pytest.mark.parametrize("reaches_nodes", [True, False])
def test_a_withdrawal_at_a_deposed_writer_is_pending_and_holds_if_the_nodes_get_it(
    history, monkeypatch, reaches_nodes
):
    if not reaches_nodes:
        keep_stops_from_the_nodes(monkeypatch)
    history.take("pay", by="token")
    history.take("take_over")
    answer = history.take("change", "elsewhere")
    assert (answer["outcome"], answer["payment"]["status"]) == ("pending", "cancelling")
    history.take("serve")
    assert times_paid(history) == [not reaches_nodes]


@pytest.mark.parametrize("end", ["withdrawn", "refused", "expired"])
def test_not_paid_is_pending_until_the_store_answers(history, end):
    history.take("pay", kind="asks")
    if end == "withdrawn":
        assert history.take("change", "hangs")["outcome"] == "pending"
    elif end == "refused":
        history.take("answer", yes=False)
    else:
        history.take("wait", hours=25)
    answer = history.take("repeat", "hangs", 1)
    assert answer["outcome"] == "pending"
    assert history.take("repeat")["outcome"] == "not_paid"


def test_a_repeated_cancellation_says_that_it_has_ended_only_once_the_store_has_it(history):
    history.take("pay", kind="asks")
    assert "until a repeat says that it has ended" in history.take("change", "hangs")["error"]["text"]
    assert "has already ended" not in history.take("change", "hangs")["error"]["text"]
    assert "has already ended" in history.take("change")["error"]["text"]


@pytest.mark.parametrize("has_keys", [True, False])
def test_a_list_shows_no_stop_that_the_store_lacks(history, has_keys):
    def status():
        if not has_keys:
            forget_uploader(history.client.datadir)
        return history.client.type("payments", "--wallet", SAVINGS)["payments"][0]["status"]

    history.take("pay", by="token")
    history.take("change", "down")
    history.client.faults.is_down = True
    assert status() == "cancelling"
    history.client.faults.is_down = False
    history.take("change")
    assert status() == "withdrawn"


@pytest.mark.parametrize("by", ["token", "terminal"])
def test_a_restored_folder_revives_no_withdrawn_payment(history, by):
    history.take("pay", kind="asks", by=by)
    history.take("back_up")
    history.take("answer")
    assert history.take("change")["outcome"] == "not_paid"
    history.take("restore")
    for step in ("serve", "answer", "serve"):
        history.take(step)
    assert history.take("repeat")["outcome"] == "not_paid"
    assert times_paid(history) == [0]


def test_a_former_writer_is_held_for_a_stop_that_the_next_one_overtook(history, monkeypatch):
    keep_stops_from_the_nodes(monkeypatch)
    history.take("pay", kind="asks", by="batch")
    assert history.take("change", fault="down")["outcome"] == "pending"
    for step in ("take_over", "serve", "take_over", "repeat"):
        history.take(step)
    assert [hold.sign for hold in history.client.stored("client-behind")] == [BehindSign.SET_ASIDE]


def test_a_deposed_writer_with_a_rebuilt_index_sends_nothing_late(history):
    history.take("pay", "lost answer", 3)
    history.client.lose_database()
    history.take("take_over")
    history.take("wait", hours=25)
    history.take("type", "elsewhere", words=BALANCE)
    assert times_paid(history) == [0]


@pytest.mark.parametrize("place", ["writer", "deposed writer", "standby"])
@pytest.mark.parametrize("act", ["rescue", "change", "rebroadcast"])
def test_an_urgent_act_does_not_wait_for_the_store(history, place, act):
    history.take("pay")
    [paid] = history.bitcoin.mempool
    if place != "writer":
        history.take("take_over")
    if place == "standby":
        history.take("begin", "elsewhere")
    fault = "none" if place == "writer" else "elsewhere"
    if act == "rebroadcast":
        history.bitcoin.mempool.clear()
        history.take("mine")
    history.client.hangs = True
    at_first_wait = []
    history.client.meanwhile.append(lambda: at_first_wait.append(set(history.bitcoin.mempool)))
    if act == "rebroadcast":
        history.take("type", fault, words=BALANCE)
    else:
        history.take(act, fault)
    assert history.bitcoin.mempool
    assert (set(history.bitcoin.mempool) == {paid}) == (act == "rebroadcast")
    assert at_first_wait in ([], [set(history.bitcoin.mempool)])
    assert not history.client.waits


def test_the_service_cancels_while_other_payments_wait_for_the_store(history):
    history.take("pay")
    history.take("pay", by="token")
    history.take("change", "killed", 1, pick=1)
    history.take("serve", "hangs")
    assert not history.client.waits
    assert times_paid(history) == [0, 0]
    history.take("serve", rounds=40)
    assert times_paid(history) == [0, 1]


def test_a_bump_that_waits_for_the_store_gives_way_to_a_cancellation(history):
    history.take("pay")
    history.client.meanwhile.append(history.change)
    history.take("change", command="bump")
    assert len(history.oracle.requests) == 2
    assert times_paid(history) == [0]


@pytest.mark.parametrize("act", ["change", "rescue"])
@pytest.mark.parametrize("fault", ["none", "down"])
def test_only_an_urgent_act_that_the_store_never_saw_holds_the_new_writer(history, act, fault):
    history.take("pay")
    history.take("pay", by="token")
    history.take(act, fault, **({"pick": 1} if act == "change" else {"replaces_payments": True}))
    for step in ("take_over", "deposit", "serve", "begin"):
        history.take(step)
    assert bool(history.client.stored("client-behind")) == (fault == "down")
    assert times_paid(history) == [0, (act, fault) == ("change", "none")]


def test_no_bundle_intent_or_queued_payment_leaves_without_the_store(history, monkeypatch):
    request_id = history.take("pay", kind="asks")["payment"]["request_id"]
    assert find_wanted(history.client.datadir, request_id)
    history.client.hangs = True
    with pytest.raises(NotKept):
        find_wanted(history.client.datadir, request_id)
    payee = history.oracle.bills[0].script, 9_000
    monkeypatch.setattr("assent._client.paying.has_service", lambda wallet: True)
    with history.client.opened(SAVINGS) as (client, wallet):
        with pytest.raises(NotKept):
            make_intent(client, wallet, history.deposit(), [payee], max_fee_sats=1_000, life_s=60)
        order = Order(PaymentKind.PAY, (output_of(*payee),), key="queued")
        with pytest.raises(NotKept):
            queue_payment(PaymentCommand(wallet, lambda: client), order, batch=False)


def test_a_signed_psbt_leaves_only_once_the_store_has_it(history):
    history.take("pay")
    [attempt] = history.client.stored("payment-attempt")

    def sign():
        with history.client.opened(SAVINGS) as (client, _):
            return sign_psbt(
                client, SAVINGS, Request(attempt.psbt, "mine", bytes(32)), timeout_s=9, life_s=60
            )

    history.client.faults.before_writes.append(lambda: setattr(history.client, "hangs", True))
    for _ in range(2):
        with pytest.raises(NotKept):
            sign()
    history.client.hangs = False
    assert sign().signatures.final


@contextmanager
def service_with_three_requests(history):
    """Yield a worker and its connection, whose requests wait for an upload."""
    for _ in range(3):
        history.take("pay", by="token")
    requests = OpenRequests(ignore, history.client.datadir, history.client.keys)
    with history.client.opened(SAVINGS) as (client, wallet):
        worker = WalletWorker(client, wallet, requests, ServiceConfig())
        for _ in range(3):
            worker.step()
        history.cluster.run(ms=100)
        requests._poll()  # the coordinator's greeting
        assert len(requests.news(wallet.ledger.wallet_id)) == 3
        assert not history.oracle.requests
        yield worker, requests
        requests.reconnect()


def test_the_services_payments_share_two_writes_and_each_write_wakes_it(history, monkeypatch):
    client, woken = history.client, []
    monkeypatch.setattr("assent.service.worker.wake_log_watches", woken.append)
    with service_with_three_requests(history) as (worker, requests):
        before = client.faults.writes
        client.upload()
        assert len(history.oracle.requests) == 3
        history.cluster.run(ms=500)
        requests._poll()
        worker.has_work()
        worker.step()
        assert not (history.bitcoin.mempool or woken)
        client.upload()
        assert woken
        worker.step()
        assert (len(history.bitcoin.mempool), client.faults.writes - before) == (3, 2)


def test_a_payment_that_is_withdrawn_while_the_store_hangs_is_never_requested(history):
    with service_with_three_requests(history) as (worker, _):
        history.client.hangs = True
        history.change()
        worker.has_work()
        worker.step()
        history.client.hangs = False
        history.cluster.run(ms=1_000)
        history.client.upload()
        assert len(history.oracle.requests) == 2


def test_a_rebuilt_index_revives_no_payment_that_the_writer_withdrew(history):
    history.take("pay", "down", 2)
    assert history.oracle.signed
    history.client.lose_database()
    history.take("take_over")
    assert history.take("change")["outcome"] == "not_paid"
    history.take("type", "elsewhere", words=BALANCE)
    assert times_paid(history) == [0]


def test_a_deposed_writer_finishes_no_payment_that_the_writer_withdrew(history):
    history.take("take_over")
    history.take("pay", kind="asks")
    history.take("answer")
    assert history.take("change")["outcome"] == "not_paid"
    [txid] = history.oracle.signed
    answer = history.take(
        "type",
        "elsewhere",
        words=["finish", txid[::-1].hex(), "--wallet", SAVINGS, "--again", "--wait", "0s"],
    )
    assert answer["error"]["code"] in ("not-writer", "log-replaced")
    assert times_paid(history) == [0]


@pytest.mark.parametrize("place", ["writer", "standby"])
def test_a_rescue_takes_the_change_of_an_old_payment_without_the_store(history, place):
    history.take("pay")
    history.take("take_over")
    history.take("begin", "elsewhere")
    history.take("wait", hours=25)
    history.take("rescue", "hangs" if place == "writer" else "elsewhere")
    assert not history.client.waits
    assert set(history.bitcoin.mempool) == set(history.oracle.signed)
    assert times_paid(history) == [1]
    assert not history.oracle.coins(history.cluster.wallets[SAVINGS])


def test_a_rescue_takes_the_coins_of_payments_that_wait_for_the_store(history):
    history.take("pay", "down", 2)
    history.take("pay", "down")
    history.take("rescue", "hangs")
    assert not history.client.waits
    assert times_paid(history) == [0, 0]
    assert not history.oracle.coins(history.cluster.wallets[SAVINGS])


def test_only_the_new_writer_sends_an_old_payment_again_without_the_store(history):
    history.take("pay")
    history.take("take_over")
    history.take("begin", "elsewhere")
    history.take("wait", hours=25)
    history.bitcoin.mempool.clear()
    history.take("type", "elsewhere", words=BALANCE)
    assert not history.bitcoin.mempool
    history.take("type", "hangs", words=BALANCE)
    assert history.bitcoin.mempool


def update_standby(client):
    """Let the standby take the store's log, as `store use` does there."""
    client.turn_to(OFFICE)
    client.restart()
    with closing(Remote.open(client.datadir, client.keys)) as remote:
        take_log(remote, ignore)
    client.turn_to(HOME)
    client.restart()


def reject_after_a_backup(history, monkeypatch):
    assert history.oracle.signed and not history.bitcoin.mempool
    keep_all(history.client.datadir)
    history.take("back_up")
    with monkeypatch.context() as patch:
        patch.setattr(history.bitcoin, "send", Mock(side_effect=NotTaken("scriptpubkey")))
        assert history.take("repeat")["outcome"] == "not_paid"


@pytest.mark.parametrize("copy", ["standby", "restored", "restored after a takeover"])
def test_an_old_copy_sends_no_payment_whose_first_broadcast_was_rejected(history, monkeypatch, copy):
    client = history.client
    if copy == "restored after a takeover":
        history.take("pay", kind="asks")
        history.take("wait", hours=1)
        history.take("take_over")
        history.take("answer")
        with monkeypatch.context() as patch:
            patch.setattr(Broadcaster, "_begin", Mock(side_effect=NotKept("down", code="store-pending")))
            history.take("repeat")
    else:
        history.take("pay", "lost answer", 3)
        update_standby(client)
    reject_after_a_backup(history, monkeypatch)
    if copy == "standby":
        client.turn_to(OFFICE)
    else:
        client.restore()
        client.lose_database()
    client.restart()
    client.type(*BALANCE)
    assert not history.bitcoin.mempool


@pytest.mark.parametrize("copy", ["standby", "writer without its index"])
def test_a_rescue_takes_the_coins_of_a_payment_that_this_copy_may_not_send(history, copy):
    client = history.client
    history.take("pay", "lost answer", 3)
    if copy == "standby":
        update_standby(client)
        client.turn_to(OFFICE)
    else:
        keep_all(client.datadir)
        client.lose_database()
    client.restart()
    history.take("rescue", "down")
    assert times_paid(history) == [0]
    assert not history.oracle.coins(history.cluster.wallets[SAVINGS])


def test_a_rebuilt_index_searches_the_log_once_for_a_payment_and_leaves_no_cursor(history, monkeypatch):
    for _ in range(2):
        history.take("pay")
    history.client.lose_database()
    searches, real = [], Store.heights_backwards
    with history.client.opened(SAVINGS) as (_, wallet):
        state, firsts = wallet.ledger.state(), FirstBroadcasts(wallet.ledger)
        monkeypatch.setattr(
            Store, "heights_backwards", lambda *given: searches.append(real(*given)) or searches[-1]
        )
        assert [firsts.needs_store(p, p.attempts[-1]) for p in [*state.holders()] * 3] == [True] * 6
    assert [getgeneratorstate(search) for search in searches] == [GEN_CLOSED] * 3


@pytest.mark.parametrize("command", ["bump", "cancel"])
def test_a_replacement_ends_as_asked_wherever_the_writer_dies(start, capsys, command):
    for after in count():
        with start.history(capsys) as history:
            history.take("fund", coins=3)
            history.take("pay")
            history.take("change", "killed", after, command=command)
            if not history.was_killed:
                assert after >= 3
                return
            history.take("take_over")
            history.take("change", command=command, rate=40)
            history.take("repeat")
            assert times_paid(history) == [command == "bump"], history.story


def test_no_round_trip_begins_for_a_request_that_waits_for_the_store(history):
    history.take("pay", kind="asks")
    [attempt] = history.client.stored("payment-attempt")
    history.client.restart()
    history.client.hangs = True
    with history.client.opened(SAVINGS) as (client, wallet):
        wallet.sync()
        command = PaymentCommand(wallet, lambda: client, payment_id=attempt.payments[0])
        with pytest.raises(NotKept):
            CarriedPayment(command, following(wallet, command.payment_id, attempt.txid)).request()


def test_a_second_command_expects_the_change_of_one_that_waits_for_the_store(history):
    seen = []

    def look():
        with history.client.opened(SAVINGS) as (_, wallet):
            seen.append(expects_change(wallet, is_patient=False))

    history.client.meanwhile += [look] * 3
    history.take("pay")
    assert seen == [False, True, True]
    assert not list(history.client.datadir.path.glob("payment-*.lock"))


def test_a_command_expects_a_slow_services_change_for_as_long_as_another_commands(history, monkeypatch):
    history.take("pay", fault="down")
    monkeypatch.setattr("assent._client.payments.driving.waiting.has_service", lambda _: True)
    for is_expected in (True, False):
        history.cluster.run(ms=35_000)
        with history.client.opened(SAVINGS) as (_, wallet):
            assert expects_change(wallet, is_patient=False) == is_expected


def test_a_command_does_not_wait_for_change_that_waits_for_a_silent_store(start, capsys, monkeypatch):
    with start.history(capsys) as history:
        history.take("fund", coins=1)
        history.take("pay", fault="down")
        for module in ("driving.waiting", "commands.command"):
            monkeypatch.setattr(f"assent._client.payments.{module}.has_service", lambda _: True)
        pauses = Mock(side_effect=lambda _: history.cluster.run(ms=2_000))
        monkeypatch.setattr("assent._client.payments.commands.command.pause_watching", pauses)
        assert history.take("pay", fault="down")["error"]["code"] == "store-pending"
        assert pauses.call_count <= 1


def test_a_program_is_not_shown_a_payment_that_the_store_lacks(history):
    history.take("pay", by="token")
    history.take("pay", "down", by="token")
    history.client.hangs = True
    wallet = assent.Wallet.open(history.client.datadir.root, name=SAVINGS)
    assert wallet.payment("bill-1").status == "queued"
    assert ["state store" in (info.explanation or "") for info in wallet.payments()] == [False, True]
    with pytest.raises(NotKept) as raised:
        wallet.payment("bill-2")
    assert raised.value.outcome == "pending"
    history.client.hangs = False
    assert "state store" not in (wallet.payment("bill-2").explanation or "")
