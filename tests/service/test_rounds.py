# tier: all
"""A round of the service broadcasts together, loads few coins, and does little for payments that only wait."""

from __future__ import annotations

import time
from unittest import mock

import pytest
from worlds.homely import PASS
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, submission
from worlds.spends import RESCUE

from assent._client.payment_state.database.index import PaymentIndex
from assent._client.payment_state.refused_coins import Objection
from assent._client.payments.driving.driver import Driver
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.payments.programs.queued import draft_next
from assent._client.signing.followed_requests import FollowedRequests
from assent.service.requests import _Link
from chain.source import ChainFault, ChainTx, NoEvidence, NotTaken
from cluster.devices.client import Client
from cluster.io.storage.store import Store
from cluster.io.walletdb.database import WalletDb
from taproot import Network, OutPoint, script_to_address

ASKING = POLICY.replace("then: approve", "then: ask")


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def funded(*coins, policy=POLICY):
        pocket = QueuePocket(a_home(tmp_path, policy=policy), monkeypatch, capsys)
        pocket.earn(*coins)
        pocket("balance")
        return pocket

    return funded


def payee_of(raw):
    return next(
        int.from_bytes(script[2:], "big") for script, _ in ChainTx.read(raw).pays if len(script) == 22
    )


def sign_only(pocket, *numbers):
    pocket.submit(*map(submission, numbers))
    with mock.patch.object(pocket.node, "send", side_effect=ChainFault("away")), pocket.serving():
        pocket.serve(5)
    assert set(pocket.statuses(*numbers)) == {"signed"}


def watch_offers(pocket, faults=None):
    """Return the list that gets the payees of each group. `faults` has what the backend raises for some payees."""
    groups, offer_many, send = [], pocket.node.offer_many, pocket.node.send

    def noting(raws):
        with pocket.program() as (wallet, _):
            state = wallet.ledger.state()
        assert all(state.attempt(ChainTx.read(raw).txid).was_offered for raw in raws), "store before send"
        groups.append(list(map(payee_of, raws)))
        return offer_many(raws)

    def failing(raw):
        if fault := (faults or {}).get(payee_of(raw)):
            raise fault("why")
        send(raw)

    pocket.node.offer_many, pocket.node.send = noting, failing
    return groups


def test_a_round_is_broadcast_together_and_only_a_first_rejection_stops_a_payment(make):
    pocket = make(*[100_000] * 4)
    sign_only(pocket, 1, 2, 3, 4)
    faults = {2: NotTaken, 3: NoEvidence, 4: ChainFault}
    groups = watch_offers(pocket, faults)
    with pocket.serving():
        pocket.serve(5, lambda: groups)
        assert pocket.statuses(1, 2, 3, 4) == ["broadcast", "failed", "signed", "signed"]
        faults |= {3: NotTaken, 4: NotTaken}
        pocket.serve(5, lambda: len(groups) == 2)
    assert groups == [[1, 2, 3, 4], [4, 3]]
    assert pocket.statuses(3, 4) == ["signed", "failed"]


@pytest.mark.parametrize(("fault", "sent"), [(None, [[1, 2], [3]]), (NoEvidence, [[1, 2]])])
def test_a_new_child_waits_for_the_evidence_of_its_parents(make, fault, sent):
    pocket = make(100_000)
    pocket.submit(submission(1), submission(2))
    with pocket.serving():
        assert pocket.serve(20, lambda: pocket.payees() == [1, 2])
    sign_only(pocket, 3)
    pocket.node.pool.clear()
    groups = watch_offers(pocket, {2: fault})
    with pocket.serving():
        pocket.serve(5, lambda: groups)
    assert (groups, pocket.statuses(3)) == (sent, ["signed" if fault else "broadcast"])


def test_an_unexpected_error_with_one_transaction_keeps_back_no_other(make):
    pocket = make(100_000, 100_000)
    sign_only(pocket, 1, 2)
    watch_offers(pocket, {1: ValueError})
    with pocket.serving():
        assert pocket.serve(5, lambda: pocket.payees() == [2])
    assert pocket.troubles()


def spy(owner, name):
    return mock.patch.object(owner, name, autospec=True, side_effect=getattr(owner, name))


MANY_COINS = range(100_000, 250_000, 1_000)


def drafted(pocket, *submissions):
    """Queue payments, draft them in one round, and return the amounts of each one's coins."""
    assert set(pocket.codes(*submissions)) == {"new"}
    with pocket.program() as (wallet, authority):
        wallet.sync()
        ids = [wallet.ledger.index.with_key(given.order.key) for given in submissions]
        assert not draft_next(wallet, authority, ids)
        attempts = [wallet.ledger.index.load(payment_id).attempts[0] for payment_id in ids]
        return [sorted(wallet.book.coin(point).amount_sats for point in a.inputs) for a in attempts]


def test_a_round_finds_coins_for_each_amount_without_loading_all(make):
    pocket = make(*MANY_COINS)
    with spy(WalletDb, "coins") as all_coins, spy(WalletDb, "coins_among") as some:
        drafted(pocket, submission(1, sats=110_000), submission(2, sats=180_000))
        _, loaded = some.call_args.args
    with pocket.program() as (wallet, _):
        amounts = {wallet.book.coin(point).amount_sats for point in loaded}
    assert {111_000, 181_000} <= amounts and len(amounts) < 60
    assert not all_coins.called


@pytest.mark.parametrize("sats", [20_000, 110_000, 110_790, 248_500, 300_000, 5_000_000])
def test_a_round_takes_the_coins_that_a_dry_run_shows(make, sats):
    pocket, given = make(*MANY_COINS), submission(1, sats=sats)
    with pocket.program() as (wallet, _):
        for held in wallet.book.coins():
            amount_sats, is_frozen = held.coin.amount_sats, held.coin.amount_sats < 110_000
            wallet.labels.put(
                "output", str(held.coin.outpoint), f"{amount_sats % 7}", spendable=not is_frozen
            )
        wallet.sync()
        inputs = PaymentPlanner(wallet, given.order)().attempt.inputs
        shown = sorted(wallet.book.coin(OutPoint(*point)).amount_sats for point in inputs)
    assert drafted(pocket, given) == [shown]


@pytest.mark.parametrize("payee", [1, 2], ids=["retry", "another payment"])
def test_the_coin_of_a_stopped_payment_is_loaded_whatever_its_amount(make, payee):
    pocket = make(175_500)
    assert drafted(pocket, submission(1)) == [[175_500]]
    pocket("cancel")
    pocket.earn(*MANY_COINS)
    assert drafted(pocket, submission(payee, key="second")) == [[175_500]]


def test_a_refused_coin_is_not_spent_while_a_coin_outside_the_shortlist_would_do(make):
    pocket = make(*MANY_COINS)
    with pocket.program() as (wallet, _):
        others = (held.coin.outpoint for held in wallet.book.coins() if held.coin.amount_sats != 175_000)
        wallet.ledger.refused.store(dict.fromkeys(others, Objection.POSSIBLE))
    assert drafted(pocket, submission(1)) == [[175_000]]


def test_waiting_payments_are_not_read_again_until_something_changes(make):
    pocket = make(*[100_000] * 3, policy=ASKING)
    pocket.submit(*map(submission, (1, 2, 3)))
    with pocket.serving():
        pocket.serve(10)
        with spy(PaymentIndex, "load") as load, spy(FollowedRequests, "_news_of") as news:
            pocket.serve(10)
        assert (load.call_count, news.call_count) == (0, 0)
        pocket.worker.step()
        assert pocket.worker.rests_until() > time.monotonic()
        pocket.answer(pocket.questions()[0], yes=False)
        with mock.patch("assent.service.requests.wake_log_watches") as wake:
            for _ in range(4):
                pocket._requests._call(pocket._requests._poll)
        assert wake.called
        pocket.serve(2)
    assert sorted(pocket.statuses(1, 2, 3)) == ["awaiting_approval", "awaiting_approval", "failed"]


def test_after_a_restart_a_broadcast_does_not_wait_for_the_requests_to_be_resumed(make, monkeypatch):
    pocket = make(*[100_000] * 8, policy=ASKING)
    pocket.submit(*map(submission, range(1, 9)))
    with mock.patch.object(pocket.node, "send", side_effect=ChainFault("away")), pocket.serving():
        assert pocket.serve(10, lambda: len(pocket.questions()) == 8)
        pocket.answer(pocket.questions()[-1])
        pocket.serve(3)
    monkeypatch.setattr("assent._client.payments.driving.rounds._MOST_REQUESTS", 2)
    with pocket.serving():
        pocket.worker.step()
    assert len(pocket.payees()) == 1


def test_after_a_restart_a_rescue_is_resumed_before_other_payments(make):
    to = script_to_address(RESCUE, Network.REGTEST)
    pocket = make(100_000, 100_000, policy=f"{ASKING}rescue: {{to: {to}, fee: 50_000sat, then: ask}}\n")
    pocket("rescue", "--to", to, "--fee-rate", "5sat/vB", "--timeout", "1s", *PASS, fails=5)
    pocket.earn(100_000, 100_000)
    drafted(pocket, submission(1), submission(2))
    with pocket.serving(), spy(_Link, "send") as send:
        pocket.worker.step()
    first, *others = (call.args[1][0].subject.spend.outputs[0].script_pubkey for call in send.call_args_list)
    assert first == RESCUE and others


def test_queued_requests_share_a_commit_and_their_verdicts_need_no_psbt(make):
    pocket = make(*[100_000] * 3, policy=ASKING)
    drafted(pocket, *map(submission, (1, 2, 3)))
    with pocket.serving(), spy(Store, "append") as append, spy(Driver, "request") as request:
        assert pocket.serve(10, lambda: all(pocket.info(number).approvals for number in (1, 2, 3)))
    assert ["request"] * 3 in [[record.kind for record in call.args[1]] for call in append.call_args_list]
    assert request.call_count == 3


def test_a_slow_request_ends_the_round_although_others_could_share_its_commit(make):
    pocket = make(*[100_000] * 3, policy=ASKING)
    drafted(pocket, *map(submission, (1, 2, 3)))
    request = Driver.request

    def slow(*args):
        request(*args)
        time.sleep(1.5)  # the clock is simulated

    with pocket.serving(), mock.patch.object(Driver, "request", slow):
        pocket.worker.step()
        assert pocket.count_requests() == 1
        assert pocket.serve(10, lambda: len(pocket.questions()) == 3)


def test_a_request_that_cannot_be_made_keeps_back_no_other_and_none_is_sent_unstored(make):
    pocket = make(*[100_000] * 3, policy=ASKING)
    drafted(pocket, submission(1), submission(2, sats=22_222), submission(3))
    ask_for = Client.ask_for

    def failing(client, subject, *args, **options):
        if subject.spend.sent_sats == 22_222:
            raise ValueError("too large")
        return ask_for(client, subject, *args, **options)

    with pocket.serving(), mock.patch.object(Client, "ask_for", failing):
        pocket.serve(10)
    assert len(pocket.questions()) == pocket.count_requests() == 2
    assert pocket.troubles()
