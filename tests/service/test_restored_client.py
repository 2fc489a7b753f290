# tier: all
"""A client that runs from an old copy of its folder is held, and pays nothing twice. Everybody here is honest."""

import io
import re
import shutil
from functools import cache
from pathlib import Path

import pytest
from msgspec.structs import replace
from ui.test_acts import Page
from worlds.homely import PASS
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, script_of, submission
from worlds.spends import RESCUE

from assent._client.hold.notices import held_wallets
from assent._client.payments.results.results import outcome_of
from assent._client.requests import activity
from assent._client.requests.node_activity import NodeActivity, NodeAnswer
from assent._device.monitoring.checks import _service_faults
from assent.cli.commands import run
from assent.cli.inbox.withdrawing import is_withdrawn, withdrawal_text
from assent.service.status import StatusBoard
from chain.source import ChainTx
from cluster.protocol.messages.kinds import Kind
from policy.profile.wording import utc_date
from taproot import Network, Payment, WalletPath, build_psbt, script_to_address

TO = script_to_address(RESCUE, Network.REGTEST)
NOW = ("--fee", "2sat/vB", "--wait", "0s")


def address(number):
    return script_to_address(script_of(number), Network.REGTEST)


class Restorable(QueuePocket):
    def date_blocks_by_the_clock(self):
        """Give each block the time at which it is first read, since a late block makes a match doubtful."""
        self.node.time_at = cache(lambda _height: self.world.now.wall_ms // 1000)

    def queue_and_copy(self, *numbers, **more):
        assert self.codes(*(submission(n, self.shop, **more) for n in numbers)) == ["new"] * len(numbers)
        shutil.copytree("client", "copy")

    def work(self, blocks=6):
        with self.serving():
            self.serve(8)
            self.mine(blocks)

    def restore(self):
        shutil.rmtree("client")
        shutil.move("copy", "client")

    def resume(self, *more, **options):
        return self("service", "resume", "--next-index", "0", "--forget-keys", *more, **options)

    def outcomes(self, *numbers):
        return [outcome_of(self.info(number), was_broadcast=True) for number in numbers]

    def held(self):
        return [(wallet.reason, wallet.payments) for wallet in held_wallets(self.datadir)]

    def faults(self):
        board = StatusBoard(lambda _: None)
        for event in self.events:
            board.report(event)
        return list(_service_faults(board.status([], has_coordinator=None), "regtest"))


def make(tmp_path, monkeypatch, capsys, policy=POLICY):
    pocket = Restorable(a_home(tmp_path, policy=policy), monkeypatch, capsys)
    pocket.date_blocks_by_the_clock()
    pocket.earn(1_000_000)
    pocket("balance")
    pocket.shop = pocket.token()
    return pocket


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    return make(tmp_path, monkeypatch, capsys)


@pytest.mark.parametrize("hours", [0, 24 * 9])
def test_the_queue_is_neither_paid_again_nor_called_unpaid(pocket, hours):
    pocket.queue_and_copy(1, 2, 3)
    pocket.work()
    txids = [pocket.info(number).txid for number in (1, 2, 3)]
    pocket.restore()
    pocket.skip(hours)
    pocket.work()
    assert pocket.payees(mined=True) == [1, 2, 3]
    assert (pocket.outcomes(1, 2, 3), pocket.faults()) == (["pending"] * 3, ["programs-held"])
    assert pocket.codes(submission(1, pocket.shop), submission(4, pocket.shop)) == ["known", "programs-held"]
    assert [p["paid_by"] for p in pocket("service", "resume", "--list")["payments"]] == [[t] for t in txids]

    assert len(pocket.resume("--pay-unmatched")["undecided"]) == 3
    pocket.work(1)
    assert (pocket.outcomes(1, 2, 3), pocket.held()) == (["pending"] * 3, [(None, 3)])
    pocket.resume("--paid", f"w1={txids[1]}", fails=2)
    assert len(pocket.resume("--paid", f"w1={txids[0]}", "--accept-matches")["paid"]) == 3
    assert pocket.story("w1") == ["queued", "confirmed", "final"]

    pocket.datadir.coins_file(pocket.wallet.wallet_id).unlink()
    pocket("balance")
    assert pocket.codes(submission(4, pocket.shop)) == ["new"]
    pocket.work()
    assert [pocket.info(number).txid for number in (1, 2, 3)] == txids
    assert (pocket.payees(mined=True), pocket.held(), pocket.faults()) == ([1, 2, 3, 4], [], [])


def test_a_spend_in_a_block_holds_keys_but_not_the_owner(pocket):
    pocket.queue_and_copy()
    pocket.submit(submission(1, pocket.shop))
    pocket.work()
    pocket.restore()
    pocket("balance")
    assert pocket.codes(submission(1, pocket.shop)) == ["programs-held"]
    assert pocket("receive", "--key", "order", fails=4)["error"]["code"] == "programs-held"
    assert pocket("pay", address(2), "10_000sat", *NOW)["outcome"] == "paid"
    pocket.work()
    assert (pocket.payees(mined=True), pocket.held()) == ([1, 2], [("unrecorded-spend", 0)])


@pytest.mark.parametrize("by", ["terminal", "token"])
def test_a_key_whose_payment_is_in_no_block_yet_is_not_paid_again(pocket, by):
    pocket.earn(900_000)
    pocket.queue_and_copy()
    pay = ("pay", address(1), "10_000sat", *NOW, "--key", "w1")
    pocket(*pay)
    pocket.restore()
    if by == "terminal":
        refused = pocket(*pay, fails=4)
        assert (refused["error"]["code"], refused.get("outcome")) == ("programs-held", None)
    else:
        assert pocket.codes(submission(1, pocket.shop)) == ["new"]
        pocket.work(0)
    assert (pocket.held()[0][0], pocket.count_requests()) == ("unrecorded-request", 0)
    resumed = pocket.resume("--accept-matches", "--pay-unmatched")
    assert resumed["paid"] == resumed["unpaid"] == []
    pocket.work()
    pocket("balance")
    assert pocket.held() == ([(None, 1)] if by == "token" else [])
    assert pocket.payees(mined=True) == [1]


def test_a_payment_that_was_released_before_the_coordinator_was_asked_is_held_again(pocket):
    pocket.queue_and_copy(1)
    pocket("pay", address(2), "10_000sat", *NOW)
    pocket.node.confirm()
    pocket.work(0)
    pocket.restore()
    assert len(pocket.resume("--pay-unmatched")["unpaid"]) == 1
    pocket.work(0)
    assert (pocket.held(), pocket.count_requests()) == ([(None, 1)], 0)


def test_a_payment_whose_bump_was_missed_does_not_fail(pocket, monkeypatch):
    pocket("pay", address(1), "10_000sat", *NOW, "--key", "w1")
    pocket.queue_and_copy()
    txid = pocket("bump", "--fee", "9sat/vB", "--wait", "0s")["txid"]
    pocket.work()
    pocket.restore()
    assert pocket("pay", address(1), "10_000sat", *NOW, "--key", "w1", fails=5)["outcome"] == "pending"
    pocket.work()
    monkeypatch.setattr("sys.stdin", io.StringIO("yes\nyes\n"))
    assert run(["service", "resume", "--next-index", "0", "--datadir", "client"]) == 0
    assert (pocket.info(1).txid, pocket.outcomes(1), pocket.payees(mined=True)) == (
        txid,
        ["already_paid"],
        [1],
    )


def test_a_held_payment_can_be_withdrawn_but_is_not_called_unpaid(pocket):
    pocket.queue_and_copy(1, 2, 3)
    for key in ("w2", "w3"):
        pocket("cancel", key)
    pocket.work()
    pocket.restore()
    assert pocket("cancel", "w1")["outcome"] == "pending"
    assert pocket.outcomes(2, 3) == ["pending"] * 2
    assert pocket.statuses(2, 3) == ["cancelling"] * 2  # the later copy's withdrawals have come back
    pocket.resume()
    assert pocket.codes(submission(1, pocket.shop, key="retry", replaces="w1")) == ["payment-still-open"]
    pocket.resume("--paid", "w1", "--unpaid", "w2", "--unpaid", "w3")
    pocket.work()
    assert (pocket.statuses(1, 2, 3), pocket.payees(mined=True)) == (
        ["confirmed", "withdrawn", "withdrawn"],
        [1],
    )


def test_a_revocation_before_the_first_sync_does_not_leave_a_paid_payment_unpaid(pocket):
    pocket.queue_and_copy(1)
    pocket.work()
    pocket.restore()
    pocket("token", "revoke", "shop")
    pocket("balance")
    assert pocket.outcomes(1) == ["pending"]
    pocket.resume("--accept-matches")
    assert pocket.outcomes(1) == ["already_paid"]


def test_a_psbt_that_this_client_had_signed_holds_nobody(pocket):
    with pocket.program() as (wallet, _):
        coins = [held.coin for held in wallet.book.coins()]
    payments = [Payment(script_of(1), 10_000)]
    psbt = build_psbt(
        pocket.wallet.public, coins=coins, payments=payments, fee_sats=400, change=WalletPath(1, 0)
    )
    Path("bill.psbt").write_bytes(psbt)
    signed = pocket("sign", "bill.psbt", *PASS)
    pocket.node.confirm(ChainTx.read(bytes.fromhex(signed["transaction"])))
    assert ([payment["origin"] for payment in pocket.payments()], pocket.held()) == (["chain"], [])


@pytest.mark.parametrize(("command", "paid"), [("finish", 1), ("cancel", 0)])
def test_a_missed_transaction_that_the_owner_takes_over_pays_only_if_it_is_mined(pocket, command, paid):
    pocket.queue_and_copy(1)
    pocket.work(0)
    txid = pocket.info(1).txid
    pocket.node.pool.clear()
    pocket.restore()
    pocket("payments", "--ask-coordinators", *PASS)
    assert pocket.held() == [("unrecorded-request", 1)]
    pocket(command, txid, "--wait", "0s", *PASS)
    pocket.node.confirm()
    pocket.resume("--paid", "w1", fails=0 if paid else 2)
    assert len(pocket.payees(mined=True)) == pocket.outcomes(1).count("already_paid") == paid


def test_one_spend_does_not_pay_two_equal_bills(pocket):
    pocket.submit(submission(1, pocket.shop, key="twin"))
    pocket.queue_and_copy(1)
    pocket("cancel", "twin")
    pocket.work()
    pocket.restore()
    assert len(pocket.resume("--accept-matches", "--pay-unmatched")["undecided"]) == 2
    pocket.resume("--paid", "w1", "--paid", "twin", fails=2)
    pocket.resume("--paid", "w1")
    assert pocket.resume("--accept-matches", "--pay-unmatched")["undecided"] == [pocket.info("twin").id]


def test_a_missed_batch_pays_its_members_and_is_booked_once(pocket):
    pocket.configure("batch_every: 1s\n")
    pocket.queue_and_copy(1, 2, batch=True)
    pocket.submit(submission(3, pocket.shop, batch=True))
    pocket.work()
    pocket.restore()
    pocket.work()
    pocket.resume("--paid", "w1", fails=2)
    pocket.resume("--accept-matches")
    assert (pocket.outcomes(1, 2), pocket.payees(mined=True)) == (["already_paid"] * 2, [1, 2, 3])
    assert pocket.story("w2")[-2:] == ["confirmed", "final"]
    assert run(["export", "--datadir", "client"]) == 0
    rows = pocket.capsys.readouterr().out.splitlines()
    assert [sum(address(n) in row for row in rows) for n in (1, 2, 3)] == [1, 1, 1]
    assert all(any(address(n) in row and f",w{n}," in row for row in rows) for n in (1, 2))


def test_the_queue_waits_for_a_coordinators_answer_and_a_restart_holds_nobody(pocket):
    pocket.queue_and_copy(1)
    pocket.work(1)
    pocket.submit(submission(2, pocket.shop))
    pocket.world.hook = lambda sent: [] if sent.kind is Kind.ACTIVITY else pocket._divert(sent)
    with pocket.serving():
        pocket.serve(30)
        assert (pocket.statuses(2), pocket.faults()) == (["queued"], ["coordinator-unreachable"])
        pocket.world.hook = pocket._divert
        assert pocket.serve(30, lambda: pocket.payees() == [2])
    assert pocket.held() == pocket.faults() == []


def test_a_quarantine_of_the_node_beside_holds_once(pocket, monkeypatch):
    node = NodeActivity(NodeAnswer.UNPROVEN)
    monkeypatch.setattr("assent._client.requests.lost_requests.ask_own_node", lambda *_, **__: node)
    pocket.queue_and_copy(1)
    with pocket.serving():
        pocket.serve(3)
        node.note_check(pocket.world.now.wall_ms, is_settled=False)
        pocket.serve(15)
    assert (pocket.held(), pocket.payees()) == ([("node-quarantined", 1)], [])
    pocket.resume("--pay-unmatched")
    pocket.work(1)
    assert (pocket.held(), pocket.payees(mined=True)) == ([], [1])


@pytest.mark.parametrize("by", ["terminal", "token", "batch"])
def test_a_rescue_withdraws_queued_payments(tmp_path, monkeypatch, capsys, by):
    small = "  - {name: small, when: {pays_only: anyone, sent_up_to: 50_000sat}, then: approve}\n"
    policy = POLICY.replace("then: approve", "then: ask").replace("tiers:\n", f"tiers:\n{small}")
    pocket = make(
        tmp_path, monkeypatch, capsys, f"{policy}rescue: {{to: {TO}, fee: 500_000sat, then: ask}}\n"
    )
    pocket("pay", address(1), "500_000sat", *NOW, fails=5)
    if by == "terminal":
        pocket("pay", address(2), "10_000sat", *NOW, "--queue", "--key", "w2", fails=5)
    else:
        assert pocket.codes(submission(2, pocket.shop, batch=by == "batch")) == ["new"]
    rescue = ("rescue", "--to", TO, "--fee-rate", "20sat/vB", "--timeout", "1s", *PASS)
    assert run([*rescue, "--datadir", "client"]) == 5
    assert pocket.info(2).id[:12] in capsys.readouterr().err
    for request_id in pocket.questions():
        pocket.answer(request_id)
    assert not pocket(*rescue)["unconfirmed_payments"]
    pocket.work()
    pocket.earn(100_000)  # a late deposit, after the owner has paid the bill from the rescue wallet
    pocket.work()
    assert 2 not in pocket.payees(mined=True)
    assert pocket.statuses(2) == ["withdrawn"]


def test_the_start_check_ends_only_after_the_first_sync_has_held_the_client(pocket):
    pocket.queue_and_copy(1)
    pocket.work()
    pocket.restore()
    pocket.skip(24 * 9)
    pocket.events.clear()
    pocket.world.hook = lambda sent: [] if sent.kind is Kind.ACTIVITY else pocket._divert(sent)
    pocket.work(0)
    board = StatusBoard(lambda _: None)
    board.start_check.expect([pocket.wallet.wallet_id])
    while board.start_check.is_running():
        board.report(pocket.events.pop(0))
    assert board.status([], has_coordinator=None).is_held


def test_the_start_check_does_not_wait_for_ever(pocket):
    check = StatusBoard(lambda _: None).start_check
    check.expect([b"fast", b"slow"])
    check.note_done(b"fast")
    assert check.is_running()
    pocket.world.advance(15_001)
    assert not check.is_running()


@pytest.fixture
def restored(pocket):
    pocket.queue_and_copy(1)
    pocket.work()
    pocket.restore()
    pocket("balance")
    return pocket


def text_of(pocket, *words):
    assert run([*words, "--datadir", "client"]) == 0
    return pocket.capsys.readouterr().out


def pay_a_later_equal_bill(pocket):
    """Let w1 expire, pay an equal bill, and restore the copy in which w1 is still queued."""
    pocket.queue_and_copy(1)
    pocket.skip(25)
    pocket.work()
    assert pocket.statuses(1) == ["failed"]
    txid = pocket("pay", address(1), "10_000sat", *NOW, "--again", "--note", "bill-2 \u00e9")["txid"]
    pocket.work()
    pocket.restore()
    return txid


def test_a_match_that_was_requested_after_the_deadline_stays_undecided(pocket):
    txid = pay_a_later_equal_bill(pocket)
    pocket.work(1)
    assert pocket.resume("--accept-matches", "--pay-unmatched")["undecided"] == [pocket.info(1).id]
    pocket.work()
    assert (pocket.outcomes(1), pocket.payees(mined=True)) == (["pending"], [1])

    review = pocket("service", "resume", "--list")
    [spend], [held] = review["spends"], review["payments"]
    assert (spend["note"], held["late_matches"]) == ("bill-2 \u00e9", [txid])
    assert spend["seen_ms"] > held["deadline_ms"]
    text = text_of(pocket, "service", "resume", "--list")
    assert "note: bill-2 \\xe9" in text
    assert utc_date(spend["seen_ms"]) in text

    pocket.resume(*re.search(r"--unpaid \w+ --again", text)[0].split())
    pocket.work()
    assert (pocket.statuses(1), pocket.payees(mined=True)) == (["failed"], [1])


def test_the_time_of_its_block_makes_a_match_late_if_no_coordinator_was_asked(pocket):
    txid = pay_a_later_equal_bill(pocket)
    review = pocket("service", "resume", "--list")
    [spend], [held] = review["spends"], review["payments"]
    assert (spend["seen_ms"], held["late_matches"]) == (None, [txid])
    assert pocket.resume("--accept-matches")["undecided"] == [pocket.info(1).id]


def test_a_coordinator_that_lists_the_time_zero_makes_no_match_late(pocket, monkeypatch):
    pocket.queue_and_copy(1)
    pocket.work()
    pocket.restore()
    pocket.skip(24 * 9)
    verified = activity.verified

    def at_time_zero(entries, wallet, roster, seen_ms, *more):
        return verified(entries, wallet, roster, dict.fromkeys(seen_ms, 0), *more)

    monkeypatch.setattr(activity, "verified", at_time_zero)
    pocket.work(1)
    review = pocket("service", "resume", "--list")
    [spend], [held] = review["spends"], review["payments"]
    assert spend["seen_ms"] is not None
    assert held["late_matches"] == []


def test_the_owner_can_call_a_late_match_paid(pocket):
    txid = pay_a_later_equal_bill(pocket)
    pocket.work(1)
    pocket.resume(*re.search(r"--paid \w+=\w+", text_of(pocket, "service", "resume", "--list"))[0].split())
    assert pocket.info(1).txid == txid


def test_calling_a_matched_payment_unpaid_needs_again(restored):
    assert "--again" in restored.resume("--unpaid", "w1", fails=2)["error"]["text"]
    restored.work(1)
    assert restored.payees(mined=True) == [1]
    restored.resume("--unpaid", "w1", "--again")
    restored.work(1)
    # The nodes know that the spend was for this very key, so the owner is asked once more.
    assert (restored.payees(mined=True), restored.held()) == ([1], [(None, 1)])
    restored.resume("--unpaid", "w1", "--again")
    restored.work()
    assert restored.payees(mined=True) == [1, 1]


def test_an_old_copy_warns_that_an_address_may_be_taken(restored):
    restored("receive")
    assert "may have given this address" in restored.said
    restored.resume()
    assert restored("receive")["synced"]


def test_a_held_payment_is_shown_as_held(restored, monkeypatch):
    monkeypatch.setattr(
        "assent._client.payments.results.results.IN_DOUBT", "reworded: run assent service resume"
    )
    listed = text_of(restored, "payments")
    assert "held (may be paid)" in listed
    assert "assent service resume" in listed
    assert "expires" not in text_of(restored, "payments", "w1")


def test_withdrawing_a_held_payment_says_that_it_may_be_paid(restored):
    assert "may have paid it already" in text_of(restored, "cancel", "w1", *PASS)


def test_a_refusal_does_not_call_a_held_payment_withdrawn(restored):
    restored("cancel", "w1")
    assert not is_withdrawn(restored.info(1))
    assert "is not withdrawn yet" in (text := withdrawal_text(restored.info(1))) and "may have paid" in text


def test_a_refusal_says_that_a_withdrawn_request_can_still_be_mined(pocket):
    pocket.queue_and_copy(1)
    pocket("cancel", "w1")
    assert is_withdrawn(pocket.info(1)) and "still be mined" not in withdrawal_text(pocket.info(1))
    assert "still be mined" in withdrawal_text(replace(pocket.info(1), final=False))


def test_a_repeated_decision_names_its_one_fault(restored):
    assert "named twice;" in restored.resume("--paid", "w1", "--paid", "w1", fails=2)["error"]["text"]
    restored.resume("--paid", "w1")
    assert "not held, but confirmed" in restored.resume("--paid", "w1", fails=2)["error"]["text"]


def test_the_dashboard_warns_of_an_old_copys_address(restored):
    page = Page(restored.datadir)
    assert page("new-address", wallet="vault")["is_old_copy"]
    restored.resume()
    assert not page("new-address", wallet="vault")["is_old_copy"]


def test_a_bad_txid_is_not_blamed_on_the_id(restored):
    for txid in ("zz", "abc", ""):
        assert f"'{txid}' is not a txid" in restored.resume("--paid", f"w1={txid}", fails=2)["error"]["text"]
    assert restored.resume("--paid", "w9=zz", fails=2)["error"]["code"] == "unknown-payment"


def test_only_ending_a_hold_needs_the_next_index(restored):
    decide = ("service", "resume", "--forget-keys", "--paid", "w1")
    assert "--next-index" in restored(*decide, fails=2)["error"]["text"]
    assert restored.held() == [("unrecorded-spend", 1)]
    restored.resume("--next-index", "7")
    assert "--next-index" not in held_wallets(restored.datadir)[0].advice
    assert (restored(*decide)["next_index"], restored.held()) == (7, [])
