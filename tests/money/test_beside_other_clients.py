# tier: all
"""Other clients' payments are shown everywhere, delay nothing urgent, and are not finished unawares."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event

import pytest
from msgspec import msgpack, structs
from worlds.btcd import MINER
from worlds.counter import Counter
from worlds.homely import PASS
from worlds.http_api import ApiClient, new_token
from worlds.paper_money import POLICY
from worlds.paper_queue import QueuePocket
from worlds.spends import RESCUE
from worlds.two_offices import Offices

from assent._client.payments.repeats.other_clients import look_at_other_clients, look_during_rescue
from assent._client.settings.service_config import HttpConfig
from assent.http.server import serving_http
from assent.service.devices import DeviceRequests
from cluster.errors import Waiting
from cluster.features.phone.device.wallet.payment_facts import payment_details
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.client.payments import StopReason, StopRecord
from cluster.protocol.requests.service.phone_requests import Result, read_result
from cluster.protocol.requests.service.wallet_payloads import (
    ConfirmDraft,
    DraftCancel,
    DraftTransfer,
    GetOverview,
    Payee,
    PaymentList,
)
from cluster.signer.node.owner_commands import Answer, Freeze, Thaw
from taproot import Coin, Network, OutPoint, Payment, WalletPath, script_to_address

NOW = ("--wait", "0s")
PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB", *NOW)
LIST = ("payments", "--ask-coordinators", *PASS)
FINISH = ("finish", *PASS, *NOW)


@pytest.fixture
def offices(tmp_path, monkeypatch, capsys) -> Offices:
    return Offices(tmp_path, monkeypatch, capsys)


@pytest.fixture
def waits(monkeypatch) -> list[float]:
    """The own node hangs. This lists how long each question would have waited."""
    waited = []

    def hang(path, request, timeout_s):
        waited.append(timeout_s)
        raise Waiting("no reply", code="timeout")

    monkeypatch.setattr("assent._control.control_call", hang)
    return waited


def batch(offices: Offices):
    return offices.signed(0, 30_000, also=(Payment(offices.pocket.own(5), 7_000),))


def test_a_cancellation_asks_nobody(offices, waits):
    paid = offices.pocket(*PAY)
    assert waits.pop()
    offices.pocket("cancel", paid["txid"], "--fee", "9sat/vB", *NOW)
    assert not waits


def test_a_phones_withdrawal_asks_nobody(offices, waits):
    counter = Counter(offices.pocket)
    drafted = counter(DraftTransfer((Payee(MINER, 30_000),), rate_kvb=2_000))
    payment = counter(ConfirmDraft(drafted.token)).payment
    counter.restart()
    waits.clear()
    assert counter(ConfirmDraft(counter(DraftCancel(payment.id)).token)).payment.status == "withdrawn"
    assert not waits


class SlowQuestion:
    """Stands for a question about the other clients, and returns once the test has `answered` it."""

    def __init__(self) -> None:
        self.asked, self.answered = Event(), Event()
        self.has_timed_out = False

    def __call__(self, *_) -> None:
        self.asked.set()
        self.has_timed_out = not self.answered.wait(15)


def test_a_phones_withdrawal_passes_another_devices_question(offices, monkeypatch):
    counter, question, roster = Counter(offices.pocket), SlowQuestion(), offices.world.roster
    transfer = DraftTransfer((Payee(MINER, 30_000),), rate_kvb=2_000)
    payment = counter(ConfirmDraft(counter(transfer).token)).payment
    monkeypatch.setattr("assent.phone.wallet_service.look_at_other_clients", question)
    offices.pocket("client", "allow", "payments", *PASS)
    devices = DeviceRequests(lambda _: None, counter.datadir, offices.world.keys["client"], lambda: roster)

    def send(wish, who="node1"):
        message = counter.question(wish, who)
        answer = devices._waiting[devices.accept({"errand": message.hex()})]
        return lambda: read_result(answer.result(), message, roster, Result)[1]

    drafted = send(transfer, "node2")
    assert question.asked.wait(15)
    assert send(ConfirmDraft(send(DraftCancel(payment.id))().token))().payment.status == "withdrawn"
    question.answered.set()
    assert drafted() and not question.has_timed_out


@pytest.mark.parametrize("slow", ["intake.glance_at_own_node", "client_access.look_at_other_clients"])
def test_a_programs_cancellation_passes_another_calls_question(offices, monkeypatch, slow):
    offices.pocket("balance")
    datadir, keys, question = DataDir(Path("client"), "regtest"), offices.world.keys["client"], SlowQuestion()
    token, name = new_token(datadir, keys), offices.pocket.wallet.charter.name
    body = {"outputs": [{"address": MINER, "sats": 30_000}], "fee_rate": 2}
    with (
        serving_http(lambda _: None, datadir, keys, HttpConfig(port=0)) as port,
        ThreadPoolExecutor() as pool,
    ):
        api = ApiClient(port, token, name)
        payment_id = api.post("payments", {"key": "20", **body})["payment"]["id"]
        offices.pocket(*PAY, "--key", "20")
        monkeypatch.setattr(f"assent.http.{slow}", question)
        call = ("payments", {"key": "21", **body}) if "intake" in slow else ("previews", body)
        pool.submit(ApiClient(port, token, name).post, *call)
        assert question.asked.wait(15)
        assert api.post(f"payments/{payment_id}/cancel", {"fee_rate": 9})["payment"]["status"] == "cancelling"
        question.answered.set()
    assert not question.has_timed_out


def test_a_rescue_is_sent_before_it_asks_for_a_list(offices):
    spent = []

    def note(envelope):
        if envelope.kind is Kind.ACTIVITY_QUERY:
            spent.append(len(offices.spent()))
        return [envelope]

    offices.world.hook = note
    offices.pocket("rescue", "--to", MINER, "--fee-rate", "2sat/vB", "--timeout", "1s", *PASS)
    assert set(spent) == {2}


@pytest.mark.parametrize("flaw", ["none", "coin", "amount"])
def test_only_a_valid_rival_raises_a_rescues_fee(offices, flaw):
    offices.signed(0, 30_000)
    with offices.opened() as (client, wallet):
        look_at_other_clients(client, wallet)
        [spend] = wallet.ledger.index.listed.load()
        flaws = {"coin": {"outpoints": (*spend.outpoints, (b"x" * 32, 0))}, "amount": {"fee_sats": 50_000}}
        with wallet.book.writing() as db:
            db.execute(
                "UPDATE listed_spend SET body = ?",
                (msgpack.encode(structs.replace(spend, **flaws.get(flaw, {}))),),
            )
    for _ in range(2):  # the repeat finds nothing to change
        offices.pocket("rescue", "--to", MINER, "--fee-rate", "2sat/vB", "--timeout", "1s", *PASS)
    [tx] = (tx for tx in offices.chain.pool.values() if offices.coins[0].outpoint in tx.spends)
    least_sats = 400 + tx.vsize if flaw == "none" else 2 * tx.vsize
    assert 0 <= 100_000 - tx.pays[0][1] - least_sats <= 5


def test_a_rescue_also_outbids_a_rivals_descendant(offices):
    parent = offices.signed(0, 30_000)
    [vout] = (vout for vout, (_, sats) in enumerate(parent.pays) if sats == 69_600)
    offices.coins.append(Coin(OutPoint(parent.txid, vout), 69_600, WalletPath(1, 1)))
    offices.signed(2, 20_000, fee_sats=3_000)
    offices.pocket(*LIST)
    offices.pocket("rescue", "--to", MINER, "--fee-rate", "2sat/vB", "--timeout", "1s", *PASS)
    [tx] = (tx for tx in offices.chain.pool.values() if offices.coins[0].outpoint in tx.spends)
    assert 0 <= 100_000 - tx.pays[0][1] - (3_400 + tx.vsize) <= 5


@pytest.mark.parametrize("is_known", [False, True])
@pytest.mark.parametrize("fees", [[20_000], [20_000, 20_000], [99_650]], ids=["one", "both", "above value"])
def test_a_rescue_that_cannot_outbid_an_unsent_rival_pays_its_own_rate(
    tmp_path, monkeypatch, capsys, fees, is_known
):
    to = script_to_address(RESCUE, Network.REGTEST)
    offices = Offices(
        tmp_path,
        monkeypatch,
        capsys,
        pocket=QueuePocket,
        policy=POLICY + f"rescue: {{to: {to}, fee: 5000sat}}\n",
    )
    world, words = offices.world, ("rescue", "--to", to, "--fee-rate", "2sat/vB", "--timeout", "1s", *PASS)
    for coin, fee_sats in enumerate(fees):
        offices.signed(coin, offices.coins[coin].amount_sats - fee_sats, fee_sats=fee_sats)
    if is_known:
        offices.pocket(*LIST)
    for name in world.node_names:
        world.answer(name, Freeze(offices.pocket.wallet.wallet_id))
    offices.pocket(*words, fails=5)
    for question in world.node("node0").questions(world.now):
        for name in ("node0", "node1"):
            world.answer(name, Answer(question.subject, True))
    offices.pocket(*words)  # the repeat keeps the approvals
    assert sum(tx.pays[0][1] for tx in offices.chain.pool.values()) > 189_000


def test_a_rescue_takes_the_first_list(offices, waits):
    offices.signed(0, 10_000)
    offices.silence("relay")
    with offices.opened() as (client, wallet):
        started_ms = offices.world.now.monotonic_ms
        assert look_during_rescue(client, wallet)
    assert offices.world.now.monotonic_ms - started_ms < 500
    assert not waits


def test_a_rescue_soon_gives_up_on_the_own_node(offices, waits, monkeypatch):
    for module in ("members.roster_stores", "rescue.beside"):
        monkeypatch.setattr(f"assent._client.{module}.node_beside", lambda _: offices.home.datadir)
    monkeypatch.setattr("assent._client.members.known.is_served", lambda _: True)
    offices.pocket("rescue", "--to", MINER, "--fee-rate", "2sat/vB", "--timeout", "1s", *PASS)
    assert (len(offices.spent()), waits) == (2, [1])


def test_an_invented_coin_does_not_keep_it_from_being_cancelled(offices):
    name = offices.signed(0, 30_000).txid[::-1].hex()
    with offices.opened() as (client, wallet):
        look_at_other_clients(client, wallet)
        [spend] = wallet.ledger.index.listed.load()
        wider = structs.replace(spend, outpoints=(*spend.outpoints, (b"x" * 32, 0)))
        with wallet.book.writing() as db:
            db.execute("UPDATE listed_spend SET body = ?", (msgpack.encode(wider),))
    offices.pocket("cancel", name, "--fee", "9sat/vB", *NOW)
    assert offices.spent() == {offices.coins[0].outpoint}


def test_a_hung_node_does_not_stall_each_round(offices, waits):
    with offices.opened() as (client, wallet):
        for _ in range(3):
            look_at_other_clients(client, wallet)
    assert len(waits) == 1


@pytest.mark.parametrize("is_mined", [False, True])
def test_a_bill_in_another_clients_batch_gives_a_warning(offices, monkeypatch, is_mined):
    monkeypatch.setattr("assent._client.payment_state.duplicates._LATELY_MS", 2**50)  # paper blocks are old
    tx, pocket = batch(offices), offices.pocket
    if is_mined:
        offices.chain.confirm(tx)
    assert pocket(*PAY, "--key", "20")["payment"]["equal_elsewhere"] == tx.txid[::-1].hex()
    assert f"same payees and amounts, {tx.txid[::-1].hex()}" in pocket.said


def test_the_overview_shows_it_and_offers_no_button_that_fails(offices):
    tx = offices.signed(0, 30_000)
    with offices.home.running():
        [shown] = Counter(offices.pocket)(GetOverview(20)).payments
    options = payment_details(PaymentList((shown,)), offices.pocket.wallet, (), is_own=True)
    assert (shown.txid, options["can_cancel"], options["can_bump"]) == (tx.txid[::-1].hex(), False, False)


def test_the_http_api_warns_at_once_and_lists_it(offices):
    txid = offices.signed(0, 30_000).txid[::-1].hex()
    offices.pocket("balance")
    datadir, keys = DataDir(Path("client"), "regtest"), offices.world.keys["client"]
    token = new_token(datadir, keys)
    with offices.home.running(), serving_http(lambda _: None, datadir, keys, HttpConfig(port=0)) as port:
        api = ApiClient(port, token, offices.pocket.wallet.charter.name)
        reply = api.post("payments", {"key": "20", "outputs": [{"address": MINER, "sats": 30_000}]})
        assert (reply.status, reply["payment"]["equal_elsewhere"]) == (201, txid)
        [listed] = api.get("payments")["signed_elsewhere"]
        assert api.get(f"payments/{listed['id']}")["payment"]["txid"] == txid


def test_finish_passes_no_freeze(offices):
    name, pocket = offices.signed(0, 30_000).txid[::-1].hex(), offices.pocket
    pocket(*LIST)
    offices.world.answer("node1", Freeze(pocket.wallet.wallet_id))
    assert "frozen at node1" in pocket(*FINISH, name, "--again", fails=4)["error"]["text"]
    offices.world.answer("node1", Thaw(pocket.wallet.wallet_id))
    pocket("label", str(offices.coins[0].outpoint), "--freeze")
    assert "--thaw" in pocket(*FINISH, name, fails=9)["error"]["text"]
    assert not offices.chain.pool


def test_finish_does_not_repeat_a_bill_of_a_batch(offices):
    name = batch(offices).txid[::-1].hex()
    offices.pocket(*PAY, "--key", "19")
    assert offices.pocket(*FINISH, name, fails=4)["error"]["code"] == "perhaps-paid"


def test_finish_does_not_pass_the_refusal_of_an_equal_payment(offices):
    name, pocket = offices.signed(0, 30_000).txid[::-1].hex(), offices.pocket
    pocket(*LIST)
    payment_id = offices.queue("19")
    with offices.opened() as (_, wallet), wallet.ledger.locked():
        wallet.ledger.append([StopRecord(wallet.ledger.now_ms(), payment_id, b"", StopReason.REFUSED, "")])
    assert "was refused" in pocket(*FINISH, name, fails=4)["error"]["text"]


@pytest.mark.parametrize("code", ["perhaps-paid", "not-finishable"])
def test_finish_notices_that_its_client_has_paid_again_or_cancelled(offices, code):
    name, pocket = offices.signed(0, 30_000).txid[::-1].hex(), offices.pocket
    pocket(*LIST)
    if code == "perhaps-paid":
        offices.signed(1, 30_000)
    else:
        offices.signed(0, 0, also=(Payment(pocket.own(5), 50_000),))
    assert pocket(*FINISH, name, fails=4)["error"]["code"] == code
    assert pocket(*FINISH, name, "--again")["outcome"] == "paid"
