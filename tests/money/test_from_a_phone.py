"""A phone's requests to the first device's wallet: only allowed payers pay, once, and exactly what was typed."""

import os
import time

import pytest
from worlds.btcd import MINER
from worlds.paper_money import Pocket, a_home
from worlds.phones import STRANGER as NOBODY
from worlds.spends import STRANGER

from assent._client.payment import read_payment, sign_and_broadcast
from assent.events import ignore
from assent.phone.wallet_service import PhoneWalletService, open_wallet
from chain.source import ChainFault
from cluster.errors import (
    AuthenticationError,
    ChainError,
    Misbehaviour,
    PeerError,
    Refused,
    UsageError,
    Waiting,
)
from cluster.messages.kinds import NO_ID, Request
from cluster.phone.typed import Typed
from cluster.requests.phone_requests import (
    DraftPayment,
    GetBalance,
    Holdings,
    Pay,
    PaymentAccepted,
    PaymentDraft,
    PhoneRequest,
    read_result,
    write_phone_request,
    write_result,
)
from cluster.requests.subject import describe
from cluster.storage.datadir import DataDir
from taproot import Coin, Network, OutPoint, Payment, WalletPath, build_psbt


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


class Counter:
    def __init__(self, pocket):
        self.pocket, self.world = pocket, pocket.home.world
        datadir = DataDir(pocket.home.datadir.root.with_name("client"), "regtest")
        self.wallet_service = PhoneWalletService(
            ignore, datadir, self.world.keys["client"], self.world.roster
        )

    def question(self, wish, who="node1"):
        identity = self.world.seats[who].identity if who else NOBODY
        return write_phone_request(
            PhoneRequest(self.pocket.wallet.wallet_id, os.urandom(16), wish), identity, self.world.roster
        )

    def __call__(self, wish, who="node1"):
        question, kind = (
            self.question(wish, who),
            {GetBalance: Holdings, DraftPayment: PaymentDraft, Pay: PaymentAccepted}[type(wish)],
        )
        return read_result(self.wallet_service.answer(question), question, self.world.roster, kind)[1]

    def carries(self):
        with open_wallet(
            ignore, self.wallet_service.datadir, self.wallet_service.keys, self.pocket.wallet.wallet_id
        ) as (
            client,
            found,
        ):
            for begun in found.payments.unfinished():
                client.party.enter()
                sign_and_broadcast(client, found, begun, read_payment(client, found, begun.psbt, ""), 1)


@pytest.fixture
def counter(home, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(100_000, 100_000, 100_000)
    return Counter(pocket)


RENT = DraftPayment(MINER, 5_000, 6)


@pytest.mark.slow
def test_a_payment_from_a_phone_is_made_once(counter):
    first = counter(RENT)
    assert len(counter(GetBalance()).history) == 3, "a draft is no payment"
    counter(Pay(first.token))
    assert counter(GetBalance()).history[0].state == "asked"
    with pytest.raises(Refused, match="try again"):
        counter(Pay(first.token))
    assert counter(RENT).psbt == first.psbt
    counter.carries()
    with pytest.raises(Refused, match="on its way"):
        counter(RENT)
    [txid] = counter.pocket.node.pool
    counter.pocket.node.confirm()
    assert (first.paid_s, counter(RENT).paid_s > 0) == (0, True)
    assert counter.pocket("pay", MINER, "5_000sat")["txid"] != txid[::-1].hex(), "next month's is another one"


def test_a_draft_is_void_once_a_command_began_a_payment(counter):
    drawn = counter(RENT)
    counter.pocket.fault = Waiting("for an owner")
    counter.pocket("pay", MINER, "5_000sat", fails=Waiting.exit_code)
    with pytest.raises(Refused, match="has changed"):
        counter(Pay(drawn.token))
    with pytest.raises(Refused, match="already started on the device that ran `assent start`"):
        counter(RENT)


def test_the_gateway_can_neither_pay_nor_answer(counter):
    for who in ("", "coord"):
        with pytest.raises(AuthenticationError):
            counter(RENT, who)
    with pytest.raises(Refused):
        counter(Pay(counter(RENT).token), "node2")
    question, roster = counter.question(GetBalance()), counter.world.roster
    older = counter.wallet_service.answer(counter.question(GetBalance()))
    made_up = write_result(counter(GetBalance()), question, counter.world.seats["coord"].identity)
    for answer in (older, made_up, b""):
        with pytest.raises(PeerError):
            read_result(answer, question, roster, Holdings)


def test_only_the_named_payers_pay(counter):
    counter.wallet_service.payers = ["node2"]
    assert counter(RENT, "node2").psbt
    assert counter(GetBalance()).ready_sats == 300_000
    with pytest.raises(Refused, match="may not pay"):
        counter(RENT)


def test_a_phone_agrees_only_to_what_was_typed(home):
    typed = Typed.read(f"bitcoin:{MINER}?amount=0.00005", "", Network.REGTEST)

    def check(*paid):
        coins = [Coin(OutPoint(b"c" * 32, 0), 100_000, WalletPath(0, 0))]
        psbt = build_psbt(
            home.wallet.public, coins=coins, payments=paid, fee_sats=300, change=WalletPath(1, 0)
        )
        typed.check(describe(home.wallet, Request(psbt, "", NO_ID, None, ""), NO_ID).spend)

    right = Payment(typed.script, 5_000)
    check(right)
    for paid in (
        [Payment(typed.script, 5_001)],
        [Payment(STRANGER, 5_000)],
        [right, right],
        [right, Payment(STRANGER, 600)],
    ):
        with pytest.raises(Misbehaviour):
            check(*paid)


@pytest.mark.parametrize(
    ("to", "amount"),
    [(MINER, ""), (MINER, "1,500btc"), (MINER, "0sat"), (MINER, "-1sat"), ("", "1sat"), ("\ud800", "1sat")],
)
def test_what_is_typed_wrongly_is_said(to, amount):
    with pytest.raises(UsageError):
        Typed.read(to, amount, Network.REGTEST)


def test_a_command_that_took_up_a_typed_payment_does_not_pay_again(counter):
    counter(Pay(counter(RENT).token))
    txid = counter.pocket("pay", MINER, "5_000sat")["txid"]
    counter.pocket.node.confirm()
    assert counter.pocket("pay", MINER, "5_000sat")["txid"] == txid


def test_a_dry_run_does_not_go_on_with_a_payment(counter):
    counter(Pay(counter(RENT).token))
    counter.pocket("pay", MINER, "5_000sat", "--dry-run", fails=UsageError.exit_code)
    assert not counter.pocket.node.pool


def test_what_is_being_cancelled_is_not_sent_in_passing(counter, monkeypatch):
    def lost(raw):
        raise ChainFault("no answer")

    pocket = counter.pocket
    counter(Pay(counter(RENT).token))
    with monkeypatch.context() as patch:
        patch.setattr(pocket.node, "send", lost)
        with pytest.raises(ChainError):
            counter.carries()
    pocket.fault = Waiting("for an owner")
    pocket("cancel", "--fee", "20sat/vB", fails=Waiting.exit_code)
    pocket("history")
    assert not pocket.node.pool


def test_an_unanswered_payment_can_be_typed_again_days_later(counter, monkeypatch):
    counter(Pay(counter(RENT).token))
    clock = time.time
    monkeypatch.setattr(time, "time", lambda: clock() + 3 * 86_400)
    counter(Pay(counter(RENT).token))
    counter.carries()
    assert len(counter.pocket.node.pool) == 1


def test_a_gateway_that_repeats_an_phone_request_gets_no_refusal_to_show(counter):
    question = counter.question(Pay(counter(RENT).token))
    assert counter.wallet_service.answer(question) == counter.wallet_service.answer(question)
