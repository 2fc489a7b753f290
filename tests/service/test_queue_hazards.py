# tier: all
"""A token, busy or stolen, cannot keep the owner from the wallet, and a program is never told a wrong result."""

from __future__ import annotations

import os
import time
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import pytest
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, script_of, submission

from assent._client.datadir.records import wallets_of_client
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.planning.replacing import ReplacementPlanner
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.payments.programs import accepting
from assent._client.payments.programs.accepting import Submission
from assent._client.payments.programs.request_share import RequestShare
from assent._client.payments.programs.token_changes import change_payment
from assent._client.session import ClientSession
from assent._client.tokens.tokens import revoke_token
from assent.events import ignore
from assent.phone.reports import overview
from cluster.errors import ClusterError
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.wallet_relay import MAX_RELAYED_BYTES
from cluster.protocol.records.client.payments import PaymentKind, Role
from cluster.protocol.requests.request_store import Quota
from taproot import Network, script_to_address

ASKING = POLICY.replace("then: approve", "then: ask")


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def funded(*coins, policy=POLICY):
        pocket = QueuePocket(a_home(tmp_path, policy=policy), monkeypatch, capsys)
        pocket.earn(*coins)
        pocket("balance")
        pocket.configure("batch_every: 2s")
        return pocket

    return funded


def pay(pocket, number, *words, fails=0):
    address = script_to_address(script_of(number), Network.REGTEST)
    return pocket("pay", address, "10000sat", "--fee", "3sat/vB", "--wait", "0s", *words, fails=fails)


def allow_failures(pocket, monkeypatch, count):
    """Lower the hourly quota of failed requests, at the nodes and in the client's idea of them."""
    monkeypatch.setattr("assent._client.payments.programs.request_share._QUOTA", Quota(failed=count))
    for name in ("node0", "node1"):
        pocket.world.node(name).signing.tickets.quota = Quota(failed=count)


def test_a_tokens_refused_payments_leave_the_owner_room_at_the_nodes(make, monkeypatch):
    pocket = make(*[1_000_000] * 8)
    allow_failures(pocket, monkeypatch, 4)
    token = pocket.token()
    pocket.submit(*(submission(n, token, rate=100) for n in range(1, 6)))  # below the policies' lowest rate
    with pocket.serving():
        pocket.serve(10)
        assert pay(pocket, 9)["outcome"] == "paid"
        assert pocket.statuses(1, 2, 3, 4, 5) == ["failed"] * 2 + ["queued"] * 3
        assert "unsigned" in pocket.info(3).explanation
        assert "too-many-unsigned" in pocket.troubles()
        pocket.skip(hours=1.1)
        pocket.serve(10)
    assert pocket.statuses(3, 4, 5) == ["failed"] * 2 + ["queued"]


def test_signed_payments_do_not_count_against_a_token_but_its_unsigned_bumps_do(make, monkeypatch):
    pocket = make(*[1_000_000] * 4)
    allow_failures(pocket, monkeypatch, 4)
    token = pocket.token()
    [*_, last] = pocket.submit(*(submission(n, token) for n in (1, 2, 3)))
    with pocket.serving():
        assert pocket.serve(20, lambda: len(pocket.payees()) == 3)
    with pocket.program() as (wallet, authority):
        wallet.sync()
        bump = partial(ReplacementPlanner, wallet, bytes.fromhex(last.payment.id), Role.BUMP)
        change_payment(bump(Fee(9_000)), authority, token)
        change_payment(bump(Fee(10_000)), authority, token)
        with pytest.raises(ClusterError) as refusal:
            change_payment(bump(Fee(11_000)), authority, token)
        other = SimpleNamespace(book=SimpleNamespace(rows=lambda *_: []), wallet_id=bytes(32))
        other.party, other.now_ms = wallet.ledger.party, wallet.ledger.now_ms
        assert not RequestShare(other).has_room(token.id), "the quota is the client's, whatever the wallet"
    assert (refusal.value.code, len(pocket.info(3).attempts)) == ("too-many-unsigned", 3)


def test_revoking_a_token_leaves_the_owners_cancellation_of_its_payment(make):
    pocket = make(50_000, policy=ASKING)
    token = pocket.token()
    pocket.submit(submission(1, token))
    with pocket.serving():
        assert pocket.serve(10, pocket.questions)
        pocket.answer(pocket.questions()[0])
        assert pocket.serve(10, pocket.payees)
        pocket("cancel", "w1", "--wait", "0s", fails=5)
        revoke_token(pocket.datadir, token.name)
        pocket.serve(3)
        [question] = pocket.questions()
        pocket.answer(question)
        assert pocket.serve(10, lambda: not pocket.payees())


def test_a_key_cannot_hide_another_payments_id(make):
    pocket = make(50_000)
    token = pocket.token()
    [theft] = pocket.submit(submission(1, token))
    keys = theft.payment.id, theft.payment.id[:12], "0123456789abcdef"
    assert pocket.codes(*(submission(2, token, key=key) for key in keys)) == ["invalid-key"] * 2 + ["new"]


def test_a_program_retries_only_what_it_names_in_full_and_never_a_whole_batch(make):
    pocket = make(100_000)
    pocket.submit(submission(1, batch=True), submission(2, batch=True))
    with pocket.serving():
        assert pocket.serve(20, pocket.payees)
        pocket.mine()
    paid = pocket.info(1)
    names = paid.txid[:4], paid.id[:4], paid.txid, paid.batch, paid.id
    codes = ["unknown-payment"] * 2 + ["invalid-payment"] * 2 + ["already-paid"]
    assert pocket.codes(*(submission(3, replaces=name) for name in names)) == codes


def test_a_stopped_retry_is_not_final_while_the_payment_that_it_retries_can_be_mined(make):
    pocket = make(50_000, policy=ASKING)
    pocket.submit(submission(1))
    with pocket.serving():
        assert pocket.serve(10, pocket.questions)
    pocket("cancel", "w1")
    pocket.submit(submission(1, key="retry", replaces="w1"))
    assert pocket("cancel", "retry")["payment"]["final"] is False
    assert "final" not in pocket.story("retry")
    pocket("cancel", "w1", "--on-chain", "--wait", "0s", fails=5)
    with pocket.serving():
        pocket.serve(3)
        pocket.answer(pocket.questions()[-1])
        assert pocket.serve(10, lambda: pocket.node.pool)
        pocket.mine(6)
    assert pocket.story("retry")[-2:] == ["withdrawn", "final"]


def test_without_an_id_bump_and_cancel_leave_a_programs_payments_alone(make):
    pocket = make(1_000_000, 1_000_000)
    pay(pocket, 9)
    token = pocket.token()
    pocket.submit(submission(1, token, batch=True), submission(2, token, batch=True))
    with pocket.serving():
        assert pocket.serve(20, lambda: len(pocket.payees()) == 3)
    pocket.submit(submission(3, token))
    assert pocket("bump", "--fee", "9sat/vB", "--wait", "0s")["payment"]["origin"] == "terminal"
    pocket("cancel", "--wait", "0s")
    assert (pocket.payees(), pocket.statuses(3)) == ([1, 2], ["queued"])


def test_the_owner_confirms_once_although_a_token_pays_during_each_prompt(make):
    pocket = make(*[1_000_000] * 6)
    order, prompts = Order(PaymentKind.PAY, (output_of(script_of(9), 10_000),), Fee(2_000)), []

    def confirm():
        prompts.append(len(prompts) + 1)
        assert len(prompts) < 3
        pocket.submit(submission(prompts[-1]))
        assert pocket.serve(10, lambda: prompts[-1] in pocket.payees())

    with pocket.serving(), pocket.program() as (wallet, _):
        with wallet.ledger.locked():
            party = wallet.ledger.party
            client = ClientSession(ignore, party, pocket.world.keys["client"], wallets_of_client(party))
        wallet.sync()
        plan = PaymentCommand(wallet, lambda: client, confirm).instruct(PaymentPlanner(wallet, order))
    assert (prompts, plan.is_new) == ([1], True)


def test_a_device_can_see_a_wallet_whose_queued_payments_are_long(make):
    def named(number, outputs):
        payees = (output_of(script_of(number), 1_000, "x" * 255),) * outputs
        return Submission(replace(submission(number).order, outputs=payees), token)

    pocket = make(*[5_000_000] * 3, policy=ASKING)
    token = pocket.token()
    pocket.submit(*(named(number, 1) for number in (1, 2, 3, 4)))
    with pocket.serving():
        pocket.serve(2)
    assert len(pocket.info(4).explanation) > 500
    assert pocket.codes(named(5, 2_000), named(6, 2_000)) == ["new"] * 2
    with pocket.program() as (wallet, _):
        shown = overview(wallet, "phone", 10)
    assert (len(shown.payments), len(encode(shown)) < MAX_RELAYED_BYTES) == (5, True)


def test_slow_submissions_leave_the_clients_lock_to_a_waiting_command(make, monkeypatch):
    pocket, pauses = make(50_000), []

    def slowly(order):
        pocket.world.advance(1_500)
        os.utime(pocket.datadir.lock_file, (0, pocket.world.now.wall_ms // 1000))  # as a waiting command does

    def pause(seconds):
        pocket.datadir.lock().release()
        pauses.append(seconds > 0.05)

    monkeypatch.setattr(accepting, "check_outputs", slowly)
    monkeypatch.setattr(time, "sleep", pause)
    assert (pocket.codes(*map(submission, (1, 2, 3))), pauses) == (["new"] * 3, [True] * 2)
