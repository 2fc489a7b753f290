"""A client needs only its log to go on, and no other file outranks a log that has replaced its own."""

import pytest
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, submission
from worlds.served import FRIEND, STRANGER
from worlds.stripped import copy_of, count_records, replace_log, reset, restore_all_but_log, strip

from assent._client.deliveries.store import DeliveryStore, Postponed
from assent._client.payment_state.database.unrecorded import records_of_facts
from assent._client.payment_state.events.event_log import EventLog
from assent._client.payment_state.ledger import Ledger
from assent._client.takeover.completing import complete_log
from assent._client.tokens.tokens import revoke_token
from cluster.errors import StateError
from cluster.process.party import Party, opened
from cluster.protocol.requests.service.payment_results import NodeVerdict

ANN, BEN = (NodeVerdict(name, "online", "approve", (), approver=True) for name in ("ann", "ben"))


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def made(then="ask"):
        home = a_home(tmp_path, policy=POLICY.replace("then: approve", f"then: {then}"))
        pocket = QueuePocket(home, monkeypatch, capsys)
        pocket.earn(500_000)
        pocket("balance")
        return pocket

    return made


def requested(pocket):
    pocket.submit(submission(1))
    with pocket.serving():
        pocket.serve(5)
    return pocket


def attempt(pocket):
    with pocket.program() as (wallet, _):
        return wallet.ledger.index.load(wallet.ledger.index.with_key("w1")).attempts[-1]


def complete(pocket):
    with opened(pocket.datadir) as party:
        complete_log(party, pocket.world.keys["client"])
        assert party.left is None


def test_a_stripped_client_knows_who_approved(make):
    pocket = requested(make())
    with pocket.serving():
        pocket.serve(2)
        pocket.answer(pocket.questions()[0])
        assert pocket.serve(10, pocket.payees)
    strip(pocket.datadir)
    assert [it.node for it in pocket.info(1).approvals if it.decision == "approve"] == ["node0", "node1"]


def test_a_stripped_client_pays_when_a_delay_of_days_ends(make):
    pocket = requested(make("{wait: {delay: 2d}}"))
    strip(pocket.datadir)
    pocket.skip(hours=48.1)
    with pocket.serving():
        assert pocket.serve(30, pocket.payees)


def test_automatic_approvals_share_a_later_commit(make, monkeypatch):
    commits, append = [], Party.append

    def counted(party, records):
        commits.append({record.kind for record in records})
        append(party, records)

    monkeypatch.setattr(Party, "append", counted)
    pocket = requested(make("approve"))
    pocket.submit(submission(2))
    verdicts = attempt(pocket).verdicts
    assert verdicts and {"payment-answers"} not in commits
    strip(pocket.datadir)
    assert attempt(pocket).verdicts == verdicts
    with opened(pocket.datadir) as party:
        assert "payment-answers" not in {record.kind for record in party.standing}


def test_an_answer_that_comes_while_a_record_is_written_is_kept(make):
    pocket = requested(make())
    txid = attempt(pocket).txid
    with pocket.program() as (wallet, _):
        ledger = wallet.ledger
        ledger.index.store_verdicts(txid, [ANN], is_delayed=False)
        records = records_of_facts(wallet.book, 0)
        ledger.index.store_verdicts(txid, [ANN, BEN], is_delayed=False)
        ledger.party.append_records(*records, wallet_id=ledger.wallet_id)
        ledger.record_facts()
    strip(pocket.datadir)
    assert attempt(pocket).verdicts == (ANN, BEN)


def test_what_release_14_stored_is_recorded_once_and_never_over_newer_records(make):
    pocket = requested(make())
    txid = attempt(pocket).txid
    with pocket.program() as (wallet, _):
        wallet.ledger.index.store_verdicts(txid, [ANN], is_delayed=True)
        wallet.book.rows("DROP TABLE unrecorded_fact")
    old, before = copy_of(pocket.datadir), count_records(pocket.datadir, "payment-answers")
    pocket("balance")
    strip(pocket.datadir)
    assert (attempt(pocket).verdicts, attempt(pocket).is_delayed) == ((ANN,), True)
    assert count_records(pocket.datadir, "payment-answers") == before + 1
    with pocket.program() as (wallet, _):
        wallet.ledger.index.store_verdicts(txid, [ANN, BEN], is_delayed=False)
    complete(pocket)
    restore_all_but_log(pocket.datadir, old)
    assert attempt(pocket).verdicts == (ANN, BEN)


def test_old_files_revive_nothing_and_events_start_anew(make):
    pocket = make("approve")
    token = pocket.token()
    pocket.submit(submission(1, token), submission(2), submission(3))
    last = pocket.logged()[-1]
    with pocket.program() as (wallet, _):
        DeliveryStore(wallet.book, "hook", 0).postpone([Postponed(last, 0, 0)])
    old = copy_of(pocket.datadir)
    revoke_token(pocket.datadir, "shop")
    pocket("cancel", "w2")
    restore_all_but_log(pocket.datadir, old)
    with pocket.program() as (wallet, _):
        assert DeliveryStore(wallet.book, "hook", 0).next_due(1) is None
        with pytest.raises(StateError) as expired:
            EventLog(wallet.book).after(last.cursor, 1)
    assert expired.value.code == "cursor-expired"
    with pocket.serving():
        pocket.serve(5)
    assert (pocket.payees(), pocket.statuses(1, 2)) == ([3], ["withdrawn"] * 2)
    assert "broadcast" in pocket.story("w3")
    assert pocket.codes(submission(4, token)) == ["token-revoked"]


def test_old_books_are_not_exported_to_a_receiver_that_catches_up(make):
    pocket = make()
    reset(pocket.datadir)
    pocket.node.away = True
    assert pocket("export", "--out", "books.csv", fails=9)["error"]["code"] in (
        "never-synced",
        "scan-unfinished",
    )


def test_the_labels_of_a_fork_are_set_aside_even_after_a_crash(make, monkeypatch):
    pocket = make()
    pocket("label", FRIEND, "Ada")
    stored = copy_of(pocket.datadir)
    pocket("label", STRANGER, "Acme")
    with monkeypatch.context() as patch:
        patch.setattr(Ledger, "catch_up", lambda _: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            replace_log(pocket.datadir, stored)
    reset(pocket.datadir)
    assert len(pocket("labels")["labels"]) == count_records(pocket.datadir, "label") == 1
    [aside] = pocket.datadir.path.glob("*.labels.*.old")
    pocket("labels", "--take", str(aside))
    assert len(pocket("labels")["labels"]) == 2


def test_a_revocation_that_the_store_never_got_still_withdraws_the_tokens_payments(make):
    pocket = make("approve")
    pocket.submit(submission(1, pocket.token()))
    stored = copy_of(pocket.datadir)
    revoke_token(pocket.datadir, "shop")
    replace_log(pocket.datadir, stored)
    complete(pocket)
    strip(pocket.datadir)
    assert pocket.statuses(1) == ["withdrawn"]
