"""A phone's requests to the first device's wallet: only allowed payers pay, once, and exactly what was typed."""

import time

import pytest
from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.counter import Counter
from worlds.paper_money import Pocket, a_home
from worlds.spends import STRANGER

from chain.source import ChainFault
from cluster.errors import (
    AlreadyPaid,
    AuthenticationError,
    ClusterError,
    Misbehaviour,
    PeerError,
    Refused,
    StateError,
    UsageError,
    Waiting,
)
from cluster.features.phone.device.wallet.typed import Typed
from cluster.protocol.messages.kinds import NO_ID, Request
from cluster.protocol.requests.service.phone_requests import read_result, write_result
from cluster.protocol.requests.service.wallet_payloads import (
    ConfirmDraft,
    DraftCancel,
    DraftTransfer,
    GetOverview,
    GetPayments,
    GetToken,
    Overview,
    Payee,
    TakeAddress,
)
from cluster.protocol.requests.subject import describe
from taproot import Coin, Network, OutPoint, Payment, WalletPath, build_psbt


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def counter(home, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(100_000, 100_000, 100_000)
    return Counter(pocket)


RENT = DraftTransfer((Payee(MINER, 5_000),))
TRANSFER = DraftTransfer((Payee(MINER, 5_000, "Landlord"),), note="January")


def code_of(counter, wish, who="node1"):
    with pytest.raises(ClusterError) as raised:
        counter(wish, who)
    return raised.value.code


def start(counter, wish=TRANSFER, who="node1"):
    return counter(ConfirmDraft(counter(wish, who).token), who).payment


def test_a_payment_from_a_phone_is_made_once(counter):
    first = counter(RENT)
    assert len(counter(GetOverview(10)).history) == 3, "a draft is no payment"
    counter(ConfirmDraft(first.token))
    assert counter(GetOverview(10)).payments[0].status == "awaiting_approval"
    counter(ConfirmDraft(first.token))
    assert len(counter(GetPayments("", 10)).payments) == 1
    assert counter(RENT).psbt == first.psbt
    counter.carries()
    assert not counter(RENT).psbt, "it is on its way"


def test_a_draft_is_void_once_a_command_began_a_payment(counter):
    drawn = counter(RENT)
    counter.pocket.fault = Waiting("for an owner")
    counter.pocket("pay", MINER, "5_000sat", fails=Waiting.exit_code)
    with pytest.raises(ClusterError, match="has changed"):
        counter(ConfirmDraft(drawn.token))
    assert counter(TRANSFER).payment.origin == "terminal", "a repeat follows that payment"


def test_the_gateway_can_neither_pay_nor_answer(counter):
    for who in ("", "coord"):
        with pytest.raises(AuthenticationError):
            counter(RENT, who)
    with pytest.raises(ClusterError, match="has expired"):
        counter(ConfirmDraft(counter(RENT).token), "node2")
    question, roster = counter.question(GetOverview(10)), counter.world.roster
    older = counter.wallet_service.answer(counter.question(GetOverview(10)))
    made_up = write_result(counter(GetOverview(10)), question, counter.world.seats["coord"].identity)
    for answer in (older, made_up, b""):
        with pytest.raises(PeerError):
            read_result(answer, question, roster, Overview)


def test_only_the_named_payers_pay(counter):
    counter.wallet_service.payers = ["node2"]
    assert counter(RENT, "node2").psbt
    assert counter(GetOverview(10)).balance.ready_sats == 300_000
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
    counter(ConfirmDraft(counter(RENT).token))
    txid = counter.pocket("pay", MINER, "5_000sat")["txid"]
    counter.pocket.node.confirm()
    assert counter.pocket("pay", MINER, "5_000sat")["txid"] == txid


def test_a_dry_run_does_not_go_on_with_a_payment(counter):
    counter(ConfirmDraft(counter(RENT).token))
    counter.pocket("pay", MINER, "5_000sat", "--dry-run", fails=UsageError.exit_code)
    assert not counter.pocket.node.pool


def test_what_is_being_cancelled_is_not_sent_in_passing(counter, monkeypatch):
    def lost(raw):
        raise ChainFault("no answer")

    pocket = counter.pocket
    counter(ConfirmDraft(counter(RENT).token))
    with monkeypatch.context() as patch:
        patch.setattr(pocket.node, "send", lost)
        counter.carries()
    pocket.fault = Waiting("for an owner")
    pocket("cancel", "--fee", "20sat/vB", fails=Waiting.exit_code)
    pocket("history")
    assert not pocket.node.pool


def test_an_unanswered_payment_can_be_typed_again_days_later(counter, monkeypatch):
    counter(ConfirmDraft(counter(RENT).token))
    clock = time.time
    monkeypatch.setattr(time, "time", lambda: clock() + 3 * 86_400)
    counter(ConfirmDraft(counter(RENT).token))
    counter.carries()
    assert len(counter.pocket.node.pool) == 1


def test_a_gateway_that_repeats_a_request_gets_no_refusal_to_show(counter):
    question = counter.question(ConfirmDraft(counter(RENT).token))
    assert counter.wallet_service.answer(question) == counter.wallet_service.answer(question)


def test_a_payment_keeps_its_names_note_key_and_origin(counter):
    started = start(counter, replace(TRANSFER, key="rent-1", rate_kvb=3_000))
    stored = counter.pocket("payments", "rent-1")["payment"]
    assert (stored["id"], stored["origin"], stored["device"]) == (started.id, "device", "node1")
    assert (stored["note"], stored["outputs"][0]["name"], stored["attempts"][0]["rate_kvb"]) == (
        "January",
        "Landlord",
        3_000,
    )
    overview = counter(GetOverview(10))
    assert (overview.balance.available_sats, overview.balance.reserved_sats) == (200_000, 100_000)
    assert [payment.status for payment in overview.payments] == ["awaiting_approval"]
    counter.carries()
    overview = counter(GetOverview(10))
    assert (overview.payments, overview.history[0].height, overview.history[0].payment) == (
        (),
        None,
        started.id,
    )


def test_an_unknown_balance_is_an_error(home, monkeypatch, capsys):
    counter = Counter(Pocket(home, monkeypatch, capsys))
    counter.pocket.node.away = True
    assert code_of(counter, GetOverview(0)) == "never-synced"


@pytest.mark.parametrize("restarts", [False, True])
def test_a_replayed_confirmation_neither_pays_again_nor_is_refused(counter, restarts):
    confirm = counter.question(ConfirmDraft(counter(replace(TRANSFER, again=True)).token))
    first = counter.answer(confirm).payment
    counter.carries()
    counter.pocket.node.confirm()
    if restarts:
        counter.restart()
    assert counter.answer(confirm).payment.id == first.id
    assert len(counter(GetPayments("", 10)).payments) == 1


@pytest.mark.parametrize("restarts", [False, True])
def test_a_replayed_cancellation_stops_no_later_payment(counter, restarts):
    first, draft = start(counter), counter.question(DraftCancel(""))
    confirm = counter.question(ConfirmDraft(counter.answer(draft).token))
    assert counter.answer(confirm).payment.status == "withdrawn"
    second = start(counter)
    if restarts:
        counter.restart()
    for question in (draft, confirm):
        counter.wallet_service.answer(question)
    statuses = {payment.id: payment.status for payment in counter(GetPayments("", 10)).payments}
    assert statuses == {first.id: "withdrawn", second.id: "awaiting_approval"}


def test_a_confirmation_that_was_refused_cannot_succeed_later(counter):
    coins = [coin["coin"] for coin in counter.pocket("coins")["coins"]]
    confirm = ConfirmDraft(counter(TRANSFER).token)
    for option in ("--freeze", "--thaw"):
        for coin in coins:
            counter.pocket("label", coin, option)
        with pytest.raises(ClusterError):
            counter(confirm)
    assert counter(GetPayments("", 10)).payments == ()


@pytest.mark.parametrize("was_accepted", [False, True])
def test_a_passing_fault_gives_no_signed_refusal_of_a_confirmation(counter, monkeypatch, was_accepted):
    def busy(*arguments):
        raise StateError("the data directory is in use", code="datadir-in-use")

    confirm = counter.question(ConfirmDraft(counter(TRANSFER).token))
    if was_accepted:
        counter.answer(confirm)
    with monkeypatch.context() as patch:
        patch.setattr("assent._client.syncing.state.SyncedWallet.sync", busy)
        with pytest.raises(StateError):
            counter.wallet_service.answer(confirm)
    assert counter.answer(confirm).payment.status == "awaiting_approval"


def test_a_draft_expires(counter, monkeypatch):
    token, clock = counter(TRANSFER).token, time.time
    monkeypatch.setattr(time, "time", lambda: clock() + 601)
    assert code_of(counter, ConfirmDraft(token)) == "stale-draft"


def test_a_refused_confirmation_names_the_payment_that_was_already_paid(counter):
    paid = start(counter)
    counter.carries()
    for _ in range(6):
        counter.pocket.node.confirm()
    second = counter(ConfirmDraft(counter(replace(TRANSFER, again=True)).token)).payment
    repeat = counter(TRANSFER)
    counter.pocket("cancel", second.id)
    with pytest.raises(AlreadyPaid) as refusal:
        counter(ConfirmDraft(repeat.token))
    assert (repeat.payment.id, refusal.value.facts["payment"].id) == (second.id, paid.id)


def test_a_signed_payment_is_cancelled_by_a_transaction(counter):
    started = start(counter)
    counter.carries()
    drafted = counter(DraftCancel(started.id))
    assert not describe(
        counter.pocket.wallet, Request(drafted.psbt, "", NO_ID, None, ""), NO_ID
    ).spend.sent_sats
    assert counter(ConfirmDraft(drafted.token)).payment.status == "cancelling"
    counter.carries()
    counter.pocket.node.confirm()
    assert counter(GetPayments(started.id, sync=True)).payments[0].status == "cancelled"


def test_a_device_changes_only_its_own_payments(counter):
    other = start(counter, who="node2")
    assert code_of(counter, DraftCancel(other.id)) == "not-own-payment"
    assert code_of(counter, replace(TRANSFER, rate_kvb=50_000)) == "not-own-payment"
    assert code_of(counter, DraftCancel("")) == "no-unconfirmed-payment"
    counter.wallet_service.payers = ["node1"]
    assert code_of(counter, DraftCancel(other.id), "node2") == "not-a-payer"


def test_a_sole_owners_device_withdraws_only_plain_unsigned_payments_of_the_others(counter, monkeypatch):
    monkeypatch.setattr(
        "assent._client.payments.driving.refused_here._node_allows", lambda wallet, txid: True
    )
    for wish in (
        DraftTransfer((Payee(MINER, 0),), everything=True),
        replace(RENT, key="move-0123456789ab-1"),
    ):
        kept = start(counter, wish, "node2")
        assert code_of(counter, DraftCancel(kept.id)) == "not-own-payment"
        start(counter, DraftCancel(kept.id), "node2")
    plain = start(counter, DraftTransfer((Payee(MINER, 6_000),)), "node2")
    assert code_of(counter, DraftCancel(plain.id, on_chain=True)) == "not-own-payment"
    assert start(counter, DraftCancel(plain.id)).status == "withdrawn"
    signed = start(counter, DraftTransfer((Payee(MINER, 7_000),)), "node2")
    drafted = counter(DraftCancel(signed.id))
    counter.carries()
    assert code_of(counter, ConfirmDraft(drafted.token)) in ("not-own-payment", "stale-draft")
    assert code_of(counter, DraftCancel(signed.id)) == "not-own-payment"


def test_a_suspended_device_may_only_look_and_an_unreadable_node_stops_everybody(counter):
    own, drafted = start(counter), counter(RENT)
    counter.wallet_service.barred = lambda: {counter.world.seats["node1"].identity.public}
    for wish in (TRANSFER, DraftCancel(own.id), ConfirmDraft(drafted.token)):
        assert code_of(counter, wish) == "member-suspended"
    assert counter(GetOverview(10))

    def unreadable():
        raise StateError("the node cannot say", code="invalid-record")

    counter.wallet_service.barred = unreadable
    assert code_of(counter, DraftCancel(own.id), "node2") == "invalid-record"


def test_a_device_has_a_limited_number_of_unsigned_payments(counter, monkeypatch):
    monkeypatch.setattr("assent.phone.instructions.MAX_OPEN", 1)
    start(counter)
    another = DraftTransfer((Payee(MINER, 6_000),))
    assert code_of(counter, another) == "too-many-payments"
    assert counter(another, "node2").psbt


@pytest.mark.parametrize("gives_up_by", ["cancel", "another fee"])
def test_a_device_cannot_use_up_the_clients_quota_of_failed_requests(counter, monkeypatch, gives_up_by):
    monkeypatch.setattr("assent.phone.allowance.MAX_UNSIGNED_PER_HOUR", 2)
    start(counter, DraftTransfer((Payee(MINER, 7_000),)))
    counter.carries()
    for rate_kvb in (2_000, 3_000):
        started = start(
            counter, TRANSFER if gives_up_by == "cancel" else replace(TRANSFER, rate_kvb=rate_kvb)
        )
        if gives_up_by == "cancel":
            start(counter, DraftCancel(started.id))
    third = replace(TRANSFER, rate_kvb=4_000)
    assert code_of(counter, ConfirmDraft(counter(third).token)) == "too-many-payments"
    start(counter, DraftTransfer((Payee(MINER, 6_000),)), "node2")
    start(counter, DraftCancel(""), "node2")
    if gives_up_by != "cancel":
        assert start(counter, DraftCancel("")).status == "withdrawn"
    clock = time.time
    monkeypatch.setattr(time, "time", lambda: clock() + 3_601)
    assert start(counter, third).status == "awaiting_approval"


@pytest.mark.parametrize(
    ("wish", "code"),
    [
        (DraftTransfer(()), "no-payee"),
        (DraftTransfer((Payee(MINER, 1),)), "dust-output"),
        (DraftTransfer((Payee("nobody", 5_000),)), "invalid-address"),
        (DraftTransfer((Payee(MINER, 0),) * 2, everything=True), "no-payee"),
        (DraftTransfer((Payee(MINER, 900_000),)), "insufficient-funds"),
        (replace(TRANSFER, key=""), "invalid-key"),
    ],
)
def test_an_invalid_payment_is_refused_with_its_code(counter, wish, code):
    assert code_of(counter, wish) == code


def test_no_address_is_handed_out_twice_and_a_replay_takes_none(counter):
    counter.wallet_service.payers = []
    take = counter.question(TakeAddress(counter(GetToken()).token, "salary"))
    first = counter.answer(take).index
    assert first >= 3, "the chain shows the first three as paid"
    assert counter.answer(take).index == first
    counter.restart()
    counter.wallet_service.answer(take)
    assert counter.pocket("receive")["index"] == first + 1
    assert counter(TakeAddress(counter(GetToken()).token)).index == first + 2


def test_a_new_fee_estimate_does_not_void_a_draft(counter):
    drafted = counter(TRANSFER)
    counter.pocket.node.paid = 9.0
    assert counter(ConfirmDraft(drafted.token)).payment.attempts[0].rate_kvb == 1_000


def test_devices_leave_the_last_addresses_to_the_first_device(counter):
    counter.pocket("balance")
    counter.pocket("address", "--index", "901")
    assert counter(TakeAddress(counter(GetToken()).token)).index == 902
    assert code_of(counter, TakeAddress(counter(GetToken()).token)) == "index-beyond-gap"
    assert counter.pocket("receive")["index"] == 903
