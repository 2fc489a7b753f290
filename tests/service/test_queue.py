# tier: all
"""Programs' payments are accepted without the network, and the service pays each key once."""

from __future__ import annotations

from dataclasses import replace

import pytest
from msgspec import structs
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, script_of, submission

from assent._client.payment_state.rules.model import Status
from assent._client.payments.programs.accepting import accept, check_owner
from assent._client.payments.results.counting import count_payments
from assent._client.tokens.tokens import revoke_token
from cluster.errors import Refused
from cluster.protocol.records.client.payments import QueuedRecord
from taproot import Network, script_to_address

ASKING = POLICY.replace("then: approve", "then: ask")


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def funded(*coins, policy=POLICY, settings="batch_every: 5s"):
        pocket = QueuePocket(a_home(tmp_path, policy=policy), monkeypatch, capsys)
        pocket.earn(*coins)
        pocket("balance")
        pocket.configure(settings)
        return pocket

    return funded


def batched(*numbers, token=None):
    return [submission(number, token, batch=True) for number in numbers]


def counts(pocket):
    with pocket.program() as (wallet, _):
        return {status: count for status, count in count_payments(wallet).by_status.items() if count}


def test_each_key_is_paid_once_and_one_coin_serves_them_all(make):
    pocket = make(1_000_000)
    codes = pocket.codes(
        submission(1), submission(2), submission(1), submission(1, sats=11_000), submission(3)
    )
    assert codes == ["new", "new", "known", "key-reused", "new"]
    assert (pocket.statuses(1, 2, 3), counts(pocket)) == (["queued"] * 3, {"queued": 3})
    with pocket.serving():
        assert pocket.serve(60, lambda: len(pocket.payees()) == 3)
        pocket.mine()
        pocket.mine(5)
        assert pocket.codes(submission(2)) == ["known"]
        assert not pocket.worker.has_work()
    assert (pocket.payees(mined=True), pocket.count_requests(), pocket.troubles()) == ([1, 2, 3], 3, [])
    story = [kind for kind in pocket.story("w3") if kind != "approval"]
    assert story == ["queued", "awaiting_approval", "signed", "broadcast", "confirmed", "final"]


def test_what_cannot_be_drafted_is_refused_and_stores_nothing(make):
    pocket = make(50_000, 50_000)
    [frozen, _] = pocket("coins")["coins"]
    pocket("label", frozen["coin"], "--freeze")
    refused = [
        submission(1, sats=60_000),
        submission(2, sats=293),
        submission(3, rate=-1),
        submission(4, leaf="heirs"),
        submission(5, replaces="w0"),
    ]
    codes = ["insufficient-funds", "dust-output", "invalid-payment", "invalid-payment", "unknown-payment"]
    assert (pocket.codes(*refused), pocket.payments()) == (codes, [])
    assert pocket.codes(submission(6, sats=30_000), submission(7, sats=30_000)) == [
        "new",
        "insufficient-funds",
    ]
    assert pocket.codes(submission(7, sats=30_000)) == ["insufficient-funds"]


def test_a_payment_that_lacks_coins_says_why_holds_up_no_other_and_expires(make):
    pocket = make(50_000, 20_000)
    pocket.submit(submission(1, sats=45_000), submission(2))
    large = max(pocket("coins")["coins"], key=lambda coin: coin["sats"])
    pocket("label", large["coin"], "--freeze")
    with pocket.serving():
        assert pocket.serve(20, pocket.payees)
        assert "is frozen" in pocket.info(1).explanation
        pocket.skip(hours=25)
        pocket.serve(3)
    late = pocket.info(1)
    assert (late.status, late.reason, late.final, pocket.payees()) == ("failed", "expired", True, [2])
    assert ("is frozen" in late.explanation, pocket.story("w1")) == (True, ["queued", "failed", "final"])


def test_a_long_chain_of_change_waits_for_a_block(make, monkeypatch):
    monkeypatch.setattr("assent._client.payments.drafting.coins.MAX_ANCESTORS", 2)
    pocket = make(1_000_000)
    pocket.submit(*map(submission, range(1, 6)))
    with pocket.serving():
        pocket.serve(15)
        assert pocket.payees() == [1, 2, 3]
        pocket.mine()
        assert pocket.serve(15, lambda: pocket.payees() == [4, 5])


def test_a_token_has_limits_on_unsigned_and_on_queued_payments(make):
    pocket = make(*[50_000] * 6, policy=ASKING)
    token, other = pocket.token(max_unsigned=2, max_queued=3), pocket.token("other")
    assert pocket.codes(*(submission(n, token) for n in range(1, 5))) == ["new"] * 3 + ["too-many-queued"]
    pocket.submit(submission(9, other))
    with pocket.serving():
        pocket.serve(5)
        assert pocket.statuses(1, 2, 3, 9) == ["awaiting_approval"] * 2 + ["queued", "awaiting_approval"]
        assert pocket.codes(*(submission(n, token) for n in range(4, 7))) == ["new"] * 2 + ["too-many-queued"]
        pocket.answer(bytes.fromhex(pocket.info(1).request_id))
        pocket.serve(5)
    assert pocket.statuses(1, 3, 4) == ["broadcast", "awaiting_approval", "queued"]


def test_revoking_a_token_withdraws_what_is_unsigned_and_a_new_token_retries_it(make):
    pocket = make(*[50_000] * 4, policy=ASKING)
    token = pocket.token(max_unsigned=2)
    pocket.submit(*(submission(n, token) for n in (1, 2, 3, 4)), *batched(5, token=token))
    with pocket.serving():
        pocket.serve(2)
        pocket.answer(bytes.fromhex(pocket.info(1).request_id))
        pocket.serve(8)
        late = bytes.fromhex(pocket.info(2).request_id)
        pocket.answer(late)  # signed by the nodes, but not yet delivered
        revoke_token(pocket.datadir, token.name)
        pocket.serve(10)
        assert pocket.statuses(1, 2, 3, 4, 5) == ["broadcast"] + ["withdrawn"] * 4
        assert (pocket.payees(), pocket.questions(), pocket.story("w5")[-2:]) == (
            [1],
            [],
            ["withdrawn", "final"],
        )
        assert pocket.codes(submission(6, token)) == ["token-revoked"]
        assert pocket.codes(submission(2, pocket.token("new"), key="again", replaces="w2")) == ["new"]


def test_a_token_cannot_touch_or_retry_another_ones_payment(make):
    pocket = make(50_000)
    token, other = pocket.token(), pocket.token("other")
    [accepted] = pocket.submit(submission(1, token))
    with pocket.program() as (wallet, _):
        check_owner(wallet, token, bytes.fromhex(accepted.payment.id))
        with pytest.raises(Refused) as refusal:
            check_owner(wallet, other, bytes.fromhex(accepted.payment.id))
    assert (refusal.value.code, pocket("cancel", "w1")["payment"]["final"]) == ("not-your-payment", True)
    retries = submission(2, other, replaces="w1"), submission(3, token, replaces="w1")
    assert pocket.codes(*retries, submission(4, token, replaces="w1")) == [
        "not-your-payment",
        "new",
        "payment-still-open",
    ]


@pytest.mark.parametrize("batch", [False, True])
def test_a_queued_payment_without_the_clients_signature_is_never_requested(make, batch):
    pocket = make(50_000, 50_000)
    with pocket.program() as (wallet, authority):
        thief = replace(authority, identity=pocket.world.seats["node0"].identity)
        accept(wallet, thief, [submission(1, batch=batch)])
    pocket.submit(submission(2, batch=batch))
    with pocket.serving():
        pocket.serve(20)
    assert (pocket.payees(), pocket.count_requests()) == ([2], 1)


def test_a_batch_is_one_transaction_and_each_member_has_its_own_status(make):
    pocket = make(1_000_000, 1_000_000, 1_000_000, settings="batch_every: 20s\nbatch_size: 3")
    pocket.submit(*batched(1, 2, 3, 4), submission(5, batch=True, rate=9_000))
    with pocket.serving():
        pocket.serve(10)
        assert (pocket.payees(), len(pocket.node.pool)) == ([1, 2, 3], 1), "a full batch does not wait"
        assert counts(pocket) == {"broadcast": 3, "queued": 2}
        pocket.serve(15)
        assert (pocket.payees(), len(pocket.node.pool)) == ([1, 2, 3, 4, 5], 3), "other fee terms go apart"
        pocket.mine()
        pocket.mine(5)
    one, two = pocket.info(1), pocket.info(2)
    assert (one.txid, one.batch, one.final, one.outputs[0].sats) == (two.txid, two.batch, True, 10_000)
    assert (one.id != two.id, pocket.info(one.batch).members) == (True, 3)
    assert pocket.story("w2") == ["queued", "awaiting_approval", "signed", "broadcast", "confirmed", "final"]


def test_batches_and_keys_survive_a_lost_wallet_database(make):
    pocket = make(1_000_000)
    pocket.submit(*batched(1, 2))
    with pocket.serving():
        assert pocket.serve(20, pocket.payees)
        pocket.mine()
    pocket.submit(*batched(3))
    for file in pocket.datadir.path.glob("coins-*"):
        file.unlink()
    with pocket.serving():
        pocket.serve(20)
    assert pocket.codes(*batched(1, 2, 3)) == ["known"] * 3
    assert (pocket.statuses(1, 2, 3), pocket.payees()) == (["confirmed", "confirmed", "broadcast"], [3])


def withdraw_one_of_three(pocket):
    """Withdraw member 2 of a batch that the nodes then sign all the same. Return that transaction."""
    pocket.submit(*batched(1, 2, 3))
    assert pocket.serve(20, pocket.questions)
    with pocket.program() as (wallet, _):
        [batch] = wallet.ledger.state().holders()
    pocket.answer(pocket.questions()[0])
    assert pocket("cancel", "w2")["payment"]["status"] == "withdrawn"
    assert pocket.serve(20, lambda: pocket.info(1).request_id and pocket.questions())
    with pocket.program() as (wallet, _):
        [signed] = wallet.ledger.index.load(batch.id).attempts
    assert signed.raw
    return signed.raw


def test_withdrawing_a_member_redrafts_the_rest_so_that_only_one_batch_can_be_mined(make):
    pocket = make(*[100_000] * 8, policy=ASKING)
    with pocket.serving():
        old = withdraw_one_of_three(pocket)
        assert counts(pocket) == {"awaiting_approval": 2, "withdrawn": 1}
        pocket.answer(pocket.questions()[0])
        assert pocket.serve(10, pocket.payees)
        assert (pocket.payees(), pocket.info(2).final) == ([1, 3], False)
        pocket.mine()
        with pytest.raises(Exception, match="already spent"):
            pocket.node.send(old)
        pocket.mine(5)
    assert [(pocket.info(n).status, pocket.info(n).final) for n in (1, 2)] == [
        ("confirmed", True),
        ("withdrawn", True),
    ]
    assert pocket.story("w2")[-2:] == ["withdrawn", "final"]


def test_if_the_old_batch_is_mined_after_all_nobody_is_paid_twice(make):
    pocket = make(*[100_000] * 8, policy=ASKING)
    with pocket.serving():
        old = withdraw_one_of_three(pocket)
        assert pocket.codes(submission(2, key="retry", batch=True, replaces="w2")) == ["new"]
        pocket.serve(10)
        pocket.node.send(old)
        pocket.mine()
        assert (pocket.questions(), pocket.statuses(1, 2, 3)) == ([], ["confirmed"] * 3)
        pocket.mine(5)
    assert (pocket.payees(mined=True), pocket.info("retry").reason) == ([1, 2, 3], "duplicate")
    assert pocket.story("w1")[-2:] == ["confirmed", "final"]
    assert pocket.story("w2")[-3:] == ["confirmed", "paid_after_stop", "final"]


def test_a_forged_batch_cannot_make_a_withdrawal_pay_its_members_again(make):
    pocket = make(1_000_000)
    pocket.submit(*batched(1, 2))
    with pocket.serving():
        assert pocket.serve(20, pocket.payees)
    [bait] = pocket.submit(*batched(3))
    with pocket.program() as (wallet, _):
        real = wallet.ledger.index.load(bytes.fromhex(pocket.info(1).batch))
        members = (*real.members, bytes.fromhex(bait.payment.id))
        forged = QueuedRecord(0, bytes(16), b"", 0, False, members, None)
        wallet.ledger.append([structs.replace(real.record, id=bytes(16)), forged])
    assert pocket("cancel", "w3", fails=3)["error"]["code"] == "instruction-missing"


def test_a_signed_batch_is_bumped_or_cancelled_only_as_a_whole(make):
    pocket = make(1_000_000)
    pocket.submit(*batched(1, 2))
    with pocket.serving():
        assert pocket.serve(20, pocket.payees)
    before = pocket.info(1)
    assert pocket("cancel", "w1", fails=2)["error"]["code"] == "cancel-whole-batch"
    pocket("bump", "w1", "--fee", "9sat/vB", "--wait", "0s")
    assert (pocket.payees(), pocket.info(2).txid != before.txid) == ([1, 2], True)
    pocket("cancel", before.batch, "--wait", "0s")
    assert (pocket.payees(), pocket.statuses(1, 2)) == ([], ["cancelling"] * 2)
    with pocket.serving():
        pocket.mine(6)
    assert pocket.story("w2")[-3:] == ["cancelling", "cancelled", "final"]


def test_a_refused_batch_fails_its_members_and_an_equal_retry_conflicts_with_it(make):
    pocket = make(*[100_000] * 8, policy=ASKING)
    pocket.submit(*batched(1, 2))
    with pocket.serving():
        assert pocket.serve(20, pocket.questions)
        pocket.answer(pocket.questions()[0], yes=False)
        pocket.serve(5)
        assert [pocket.info(n).reason for n in (1, 2)] == ["refused"] * 2
        [retry] = pocket.submit(submission(1, key="retry", batch=True))
        assert pocket.serve(4, pocket.questions), "it does not wait for a batch"
    with pocket.program() as (wallet, _):
        state = wallet.ledger.state()
    old, new = (state.payments[bytes.fromhex(i)] for i in (pocket.info(1).batch, retry.payment.id))
    assert (retry.payment.replaces, bool(old.attempts[0].inputs & new.attempts[0].inputs)) == (
        pocket.info(1).id,
        True,
    )


@pytest.mark.parametrize("batch", [False, True])
def test_a_command_that_repeats_a_queued_payment_follows_it(make, batch):
    pocket = make(1_000_000)
    pocket.submit(submission(1, batch=batch))
    pay = (
        "pay",
        script_to_address(script_of(1), Network.REGTEST),
        "10000sat",
        "--fee",
        "3sat/vB",
        "--wait",
        "0s",
    )
    first = pocket(*pay, fails=5 if batch else 0)
    assert (first["outcome"], first["payment"]["key"]) == ("pending" if batch else "paid", "w1")
    assert pocket("history")
    with pocket.serving():
        pocket.serve(20)
    again = pocket(*pay)
    assert (again["outcome"], again["sent_sats"], pocket.payees()) == ("already_paid", 10_000, [1])


def test_a_broadcast_payment_is_sent_again_after_a_block_and_a_reorg(make):
    pocket = make(1_000_000)
    pocket.submit(submission(1))
    with pocket.serving():
        assert pocket.serve(20, pocket.payees)
        pocket.serve(2)
        pocket.node.pool.clear()
        pocket.mine()
        assert pocket.payees() == [1]
        pocket.mine()
        del pocket.node.made[-1]
        pocket.mine(2)
        assert (pocket.payees(), pocket.info(1).status) == ([1], Status.BROADCAST)


def with_max_outputs(most, policy=POLICY):
    return policy.replace("limits:", f"baseline: {{max_outputs: {most}}}\nlimits:")


def test_a_batch_with_too_many_outputs_is_split_and_every_part_conflicts_with_it(make):
    pocket = make(*[200_000] * 8, policy=with_max_outputs(3))
    pocket.submit(*batched(*range(1, 8)))
    with pocket.serving():
        assert pocket.serve(90, lambda: len(pocket.payees()) == 7)
        assert counts(pocket) == {"broadcast": 7}
        requests = pocket.count_requests()
        pocket.submit(*batched(8, 9, 10, 11))
        assert pocket.serve(30, lambda: len(pocket.payees()) == 11)
        assert pocket.count_requests() == requests + 2, "later batches fit at once"
    with pocket.program() as (wallet, _):
        state = wallet.ledger.state()
    parts = [batch for batch in state.holders() if batch.record.replaces]
    assert len(parts) == 4
    for part in parts:
        [refused, *_] = state.line(part)[-1].attempts
        assert state.graph.conflicting(refused.txid, part.attempts[0].inputs)
    assert pocket.payees() == list(range(1, 12))
    assert not any("failed" in pocket.story(f"w{number}") for number in range(1, 12))


def test_a_batch_that_also_pays_too_much_is_not_split(make):
    policy = with_max_outputs(3).replace("sent: unlimited", "sent: 25_000sat")
    pocket = make(1_000_000, policy=policy)
    pocket.submit(*batched(1, 2, 3, 4))
    with pocket.serving():
        pocket.serve(20)
    assert (pocket.statuses(1, 2, 3, 4), pocket.count_requests()) == (["failed"] * 4, 1)


def test_a_stopped_payment_names_its_retry_but_not_another_bill(make):
    pocket = make(1_000_000)
    pocket.submit(submission(1), submission(2))
    pocket("cancel", "w1")
    pocket("cancel", "w2")
    retry, _ = pocket.submit(submission(1, key="retry", replaces="w1"), submission(2, key="next month"))
    assert (pocket.info(1).retried_by, pocket.info(2).retried_by) == (retry.payment.id, None)
