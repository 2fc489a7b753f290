# tier: all
"""Open payments go on after the client has changed its key. Another party's key stands in for the old one."""

import os
from contextlib import contextmanager
from dataclasses import replace

import pytest
from msgspec import structs
from worlds.btcd import MINER
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, submission

from assent._client.payments.authority import Authority
from assent._client.payments.driving.renewing import reissue_instructions
from assent._client.payments.planning.batches import form_batches
from assent._client.tokens.tokens import reissue_tokens, revoke_token
from assent._device.directory.locating import NEXT_KEY
from assent._device.renewal.client_key import pass_on_everything, pass_on_history
from assent.cli.commands import run
from cluster.process.party import opened
from cluster.protocol.records.client.payments import RenewedRecord
from cluster.signer.node.owner_commands import Suspend

NOW = ("--wait", "0s")
PAY = ("pay", MINER, "30_000sat", "--fee", "2sat/vB", "--key", "rent", *NOW)


@pytest.fixture
def pocket(tmp_path, monkeypatch, capsys):
    home = a_home(tmp_path, policy=POLICY.replace("then: approve", "then: ask"))
    made = QueuePocket(home, monkeypatch, capsys)
    made.earn(*[1_000_000] * 4)
    made("balance")
    return made


@contextmanager
def signing_as(pocket, seat="node0"):
    real, identity = Authority.of, pocket.world.seats[seat].identity
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Authority, "of", lambda *args: replace(real(*args), identity=identity))
        yield


def token_of_both_keys(pocket):
    token = pocket.token()
    with opened(pocket.datadir) as party:
        reissue_tokens(party, pocket.world.keys["node0"])
    return token


def change_over(pocket):
    """Return how many instructions were signed again."""
    with opened(pocket.datadir) as party:
        party.part = structs.replace(party.part, identity=pocket.world.seats["node0"].identity.public)
        height = party.store.height
        reissue_instructions(party, pocket.world.keys["client"])
        return party.store.height - height


def approve_until(pocket, is_done):
    with pocket.serving():
        assert pocket.serve(60, lambda: [*map(pocket.answer, pocket.questions())] == [] and is_done())


def test_a_repeated_command_goes_on(pocket):
    with signing_as(pocket):
        pocket(*PAY, fails=5)
    assert [change_over(pocket), change_over(pocket)] == [1, 0]
    assert pocket(*PAY, fails=5)["error"]["code"] == "awaiting-approval"


@pytest.mark.parametrize("loses_database", [False, True])
def test_queued_payments_and_batches_are_paid_once(pocket, loses_database):
    pocket.configure("batch_every: 1s")
    token = token_of_both_keys(pocket)
    with signing_as(pocket):
        pocket.submit(submission(1, token), *(submission(n, token, batch=True) for n in (2, 3, 4)))
        with pocket.program() as (wallet, authority):
            assert form_batches(wallet.ledger, authority, 0, 10) == 1
        pocket.submit(submission(5, token, batch=True))
    assert change_over(pocket) == 6
    for file in pocket.datadir.path.glob("coins-*") if loses_database else ():
        file.unlink()
    assert pocket.codes(submission(1, token)) == ["known"]
    pocket("cancel", pocket.info(3).id, *NOW)
    approve_until(pocket, lambda: pocket.payees() == [1, 2, 4, 5])


@pytest.mark.parametrize("command", ["bump", "cancel"])
def test_a_replacement_goes_on_and_its_payment_is_unchanged(pocket, command):
    with signing_as(pocket):
        pocket(*PAY, fails=5)
        approve_until(pocket, lambda: pocket.info("rent").status == "broadcast")
        pocket(command, "--fee", "9sat/vB", *NOW, fails=5)
    before, [first] = pocket.info("rent"), pocket.node.pool
    assert change_over(pocket) == (2 if command == "bump" else 1)
    assert pocket.info("rent") == before
    approve_until(pocket, lambda: first not in pocket.node.pool)


def test_nothing_forged_or_stopped_is_signed_again(pocket):
    with signing_as(pocket):
        pocket(*PAY, fails=5)
        pocket("cancel", *NOW)
    with signing_as(pocket, "node1"):
        pocket.submit(submission(1))
    assert change_over(pocket) == 0


def test_only_the_owner_renews_the_cancellation_of_a_revoked_tokens_payment(pocket, monkeypatch):
    token = token_of_both_keys(pocket)
    with signing_as(pocket):
        pocket.submit(submission(1, token))
        approve_until(pocket, lambda: pocket.statuses(1) == ["broadcast"])
        cancel = ("cancel", pocket.info(1).id, "--fee", "9sat/vB", *NOW)
        pocket(*cancel, fails=5)
        pocket.submit(submission(2, token))
    revoke_token(pocket.datadir, "shop")
    assert change_over(pocket) == 0
    assert pocket(*cancel, fails=3)["error"]["code"] == "instruction-missing"
    old_key = pocket.world.seats["node0"].identity.public
    monkeypatch.setattr("assent._client.payments.planning.plan.earlier_keys", lambda *_: [old_key])
    assert pocket(*cancel, fails=5)["error"]["code"] == "awaiting-approval"


def test_an_attempt_without_an_instruction_gets_none(pocket):
    payment_id = bytes.fromhex(pocket(*PAY, fails=5)["payment"]["id"])
    with pocket.program() as (wallet, _):
        record = wallet.ledger.index.load(payment_id).attempts[0].record
        held = structs.replace(record, instruction=None)
        wallet.ledger.append([held, RenewedRecord(0, payment_id, record.txid, record.instruction)])
        assert wallet.ledger.index.load(payment_id).attempts[0].record == held
    assert change_over(pocket) == 0


def test_after_a_theft_only_the_owner_lets_a_payment_go_on(pocket):
    with signing_as(pocket):
        pocket(*PAY, fails=5)
        pocket.submit(submission(1))
    with opened(pocket.datadir) as party:
        party.part = structs.replace(party.part, identity=pocket.world.seats["node0"].identity.public)
        pass_on_history(party, pocket.world.keys["node0"], pocket.world.keys["client"])
    assert pocket.codes(submission(2)) == ["programs-held"]
    unpaid = [word for name in ("rent", 1) for word in ("--unpaid", pocket.info(name).id)]
    resume = ["service", "resume", "--next-index", "0", "--forget-keys", *unpaid]
    assert run([*resume, "--datadir", str(pocket.datadir.root)]) == 0
    assert pocket(*PAY, fails=5)["error"]["code"] == "awaiting-approval"
    approve_until(pocket, lambda: pocket.info("rent").status == "broadcast")
    assert 1 not in pocket.payees()
    pocket("cancel", pocket.info(1).id, *NOW)
    assert pocket.statuses(1) == ["withdrawn"]


def suspend_client(pocket):
    for name in ("node0", "node1"):
        pocket.world.answer(name, Suspend(pocket.world.seats["client"].identity.public))


def plan_next_key(pocket, days_ago=0):
    (place := pocket.datadir.beside(NEXT_KEY)).create()
    place.seed_file.touch()
    at_s = pocket.world.now.wall_ms / 1000 - days_ago * 86_400
    pocket.datadir.next_key_date_file.touch()
    os.utime(pocket.datadir.next_key_date_file, (at_s, at_s))


def test_a_payment_outlasts_the_suspension_of_a_key_that_is_being_replaced(pocket):
    pocket(*PAY, fails=5)
    plan_next_key(pocket)
    suspend_client(pocket)
    assert pocket(*PAY, fails=5)["error"]["code"] == "member-pending"
    with pocket.serving():
        pocket.serve(20, lambda: False)
    with opened(pocket.datadir) as party:
        assert sum(record.kind == "request" for record in party.records) <= 2
        pass_on_everything(party, pocket.world.keys["client"], pocket.world.keys["client"])
    for name in ("node0", "node1"):
        pocket.world.node(name).judge.suspensions.keys.clear()
    approve_until(pocket, lambda: pocket.info("rent").status == "broadcast")


@pytest.mark.parametrize("is_rejected", [False, True])
def test_a_rejection_or_a_suspension_without_a_next_key_ends_a_payment(pocket, is_rejected):
    pocket(*PAY, fails=5)
    if is_rejected:
        plan_next_key(pocket)
        pocket.answer(pocket.questions()[0], yes=False)
    suspend_client(pocket)
    assert pocket(*PAY, fails=4)["error"]["code"] == "refused-by-nodes"


def test_a_payment_goes_on_without_a_restart_when_the_change_of_key_is_given_up(pocket):
    pocket(*PAY, fails=5)
    plan_next_key(pocket, days_ago=14)
    suspend_client(pocket)
    with pocket.serving():
        assert pocket.serve(10, lambda: "member-pending" in pocket.troubles())
        for name in ("node0", "node1"):
            pocket.world.node(name).judge.suspensions.keys.clear()
        assert not pocket.questions()
        pocket.skip(hours=0.1)
        assert pocket.serve(20, pocket.questions)


def test_a_next_key_from_long_ago_keeps_no_payment_open(pocket):
    pocket(*PAY, fails=5)
    plan_next_key(pocket, days_ago=22)
    suspend_client(pocket)
    with pocket.serving():
        assert pocket.serve(10, lambda: pocket.info("rent").status == "failed")
