# tier: all
"""A held batch that a later copy of the client has paid in parts is decided payment by payment."""

import pytest
from service.test_restored_client import address, make
from worlds.homely import PASS
from worlds.paper_queue import submission

from assent._client.payments.planning.batches import form_batches, part_of_batch
from assent._client.payments.results.listing import find_payment
from assent.cli.commands import run
from cluster.protocol.records.client.payments import StopReason, StopRecord


def batched(tmp_path, monkeypatch, capsys, *, is_signed=False):
    """Return a client whose copy has one batch of the payments 1 to 4."""
    pocket = make(tmp_path, monkeypatch, capsys)
    pocket.submit(*(submission(number, pocket.shop, batch=True) for number in (1, 2, 3, 4)))
    with pocket.program() as (wallet, authority):
        assert form_batches(wallet.ledger, authority, 0, 100) == 1
    if is_signed:
        pocket.work(0)
        assert pocket.payees() == [1, 2, 3, 4]
    pocket.queue_and_copy()
    return pocket


def pay_in_parts(pocket, *parts, blocks=6):
    """Let a later copy replace the batch by smaller ones, as after a refusal for its size. Then restore the old one."""
    with pocket.program() as (wallet, authority), wallet.ledger.locked():
        ledger = wallet.ledger
        batch = ledger.index.load(bytes.fromhex(find_payment(wallet, "w1").batch))
        for part in parts:
            members = [ledger.index.load(batch.members[number - 1]) for number in part]
            ledger.append(part_of_batch(authority, batch, members, ledger.now_ms()))
        ledger.append([StopRecord(ledger.now_ms(), batch.id, b"", StopReason.REFUSED, "")])
    pocket.work(blocks)
    unconfirmed = list(pocket.node.pool.values())
    pocket.restore()
    pocket.work(0)
    return unconfirmed


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    pocket = batched(tmp_path, monkeypatch, capsys)
    pay_in_parts(pocket, [1], [2])
    return pocket


def listed(pocket):
    return {it["key"]: len(it["paid_by"]) for it in pocket("service", "resume", "--list")["payments"]}


def test_each_part_is_decided_alone_and_paid_once(pocket):
    assert listed(pocket) == {"w1": 1, "w2": 1, "w3": 0, "w4": 0}
    pocket.resume("--paid", "w3", *PASS, fails=2)
    pocket.resume("--unpaid", "w1", *PASS, fails=2)
    resumed = pocket.resume("--paid", "w1", "--unpaid", "w3", *PASS)
    assert [len(resumed[end]) for end in ("paid", "unpaid", "undecided")] == [1, 1, 2]
    pocket.work()
    assert pocket.outcomes(1, 2, 3, 4) == ["already_paid", "pending", "already_paid", "pending"]
    assert (pocket.payees(mined=True), listed(pocket)) == ([1, 2, 3], {"w2": 1, "w4": 0})

    pocket.datadir.coins_file(pocket.wallet.wallet_id).unlink()
    pocket("balance")
    pocket.resume("--accept-matches", "--pay-unmatched", *PASS)
    pocket.work()
    assert (pocket.outcomes(1, 2, 3, 4), pocket.held()) == (["already_paid"] * 4, [])
    assert pocket.payees(mined=True) == [1, 2, 3, 4]
    assert all(pocket.info(number).final for number in (1, 2, 3, 4))
    assert run(["export", "--datadir", "client"]) == 0
    rows = pocket.capsys.readouterr().out.splitlines()
    assert [[f",w{n}," in row for row in rows if address(n) in row] for n in (1, 2, 3, 4)] == [[True]] * 4


def test_no_part_is_reported_as_stopped_while_the_batch_is_split(pocket):
    pocket.resume("--accept-matches", "--pay-unmatched", *PASS)
    pocket.work()
    for key in ("w1", "w2", "w3", "w4"):
        assert pocket.story(key)[-2:] == ["confirmed", "final"]
        assert not {"withdrawn", "failed", "cancelled"} & set(pocket.story(key))


def test_a_batch_that_was_paid_in_several_spends_needs_no_passphrase(tmp_path, monkeypatch, capsys):
    pocket = batched(tmp_path, monkeypatch, capsys)
    pay_in_parts(pocket, [1, 2], [3, 4])
    assert len(pocket.resume("--paid", pocket.info(1).batch)["paid"]) == 4
    pocket.work()
    assert (pocket.outcomes(1, 2, 3, 4), pocket.payees(mined=True)) == (["already_paid"] * 4, [1, 2, 3, 4])


def test_the_rest_of_a_cancelled_batch_is_not_paid_nor_called_unpaid_undecided(pocket):
    pocket("cancel", pocket.info(1).batch)
    pocket.resume("--paid", "w1", "--unpaid", "w3", *PASS)
    pocket.work()
    assert pocket.statuses(1, 2, 3, 4) == ["confirmed", "cancelling", "withdrawn", "cancelling"]
    pocket.resume("--paid", "w2", "--unpaid", "w4", *PASS)
    pocket.work()
    assert pocket.statuses(1, 2, 3, 4) == ["confirmed", "confirmed", "withdrawn", "withdrawn"]
    assert (pocket.payees(mined=True), pocket.held()) == ([1, 2], [])


def test_a_part_that_was_cancelled_on_the_old_copy_is_decided_apart_from_the_others(pocket):
    pocket("cancel", "w1")
    assert listed(pocket) == {"w1": 1, "w2": 1, "w3": 0, "w4": 0}
    pocket.resume("--accept-matches", "--pay-unmatched", *PASS)
    pocket.work()
    assert (pocket.statuses(1, 2, 3, 4), pocket.payees(mined=True)) == (["confirmed"] * 4, [1, 2, 3, 4])


def test_a_signed_batch_is_split_only_once_it_cannot_be_mined(tmp_path, monkeypatch, capsys):
    pocket = batched(tmp_path, monkeypatch, capsys, is_signed=True)
    pocket.node.pool.clear()
    [part] = pay_in_parts(pocket, [1, 2], blocks=0)
    assert list(listed(pocket)) == [None]
    assert "is a part of batch" in pocket.resume("--unpaid", "w3", *PASS, fails=2)["error"]["text"]
    pocket.node.pool.clear()
    pocket.node.confirm(part)
    assert "decide both at once" in pocket.resume("--paid", "w1", *PASS, fails=2)["error"]["text"]
    pocket.resume("--paid", "w1", "--paid", "w2", "--pay-unmatched", *PASS)
    pocket.work()
    pocket.work()
    assert (pocket.statuses(1, 2, 3, 4), pocket.payees(mined=True)) == (["confirmed"] * 4, [1, 2, 3, 4])
