"""The event log tells what happened to each payment and deposit, once, and only when it is true."""

import sqlite3
from unittest.mock import patch

import pytest
from msgspec.structs import replace
from payments.computer import Crash
from payments.history import ASK, Env, History
from payments.oracle import FINAL

from assent._client.addresses.addresses import address_for_key
from assent._client.payment_state.events.event_log import EventApproval, EventDeposit, EventLog, WalletEvent
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.upkeep import refresh
from cluster.errors import ClusterError
from cluster.protocol.requests.service.payment_results import NodeVerdict
from taproot import RECEIVE, WalletPath


class Reader:
    """A program that follows the first client's events."""

    def __init__(self, history: History) -> None:
        self.history, self.cursor = history, None

    @property
    def log(self) -> EventLog:
        return EventLog(self.history.computers[0].start().book)

    def news(self) -> list[WalletEvent]:
        """Sync, and return the events since the last call."""
        self.history.computers[0].start().sync()
        events = self.log.after(self.cursor, 10_000)
        self.cursor = events[-1].cursor if events else self.cursor
        return events

    def refusal(self, cursor: str) -> str:
        with pytest.raises(ClusterError) as caught:
            self.log.after(cursor, 1)
        return caught.value.code

    def types(self) -> list[str]:
        return [event.type for event in self.news()]


@pytest.fixture
def reader(history):
    history.fund(2)
    made = Reader(history)
    assert made.news() == []
    return made


def test_a_payment_is_reported_from_its_draft_to_its_final_result(history, reader):
    paid = history.pay_with_key().payment
    history.blocks()
    history.balance()
    history.blocks(FINAL)
    events = [event for event in reader.news() if event.type != "payment.approval"]
    assert [event.type.removeprefix("payment.") for event in events] == [
        "awaiting_approval",
        "signed",
        "broadcast",
        "confirmed",
        "final",
    ]
    assert {(e.payment.id, e.payment.key, e.payment.txid, e.payment.sats) for e in events} == {
        (paid.id, "key0", paid.txid, 20_000)
    }
    assert {event.wallet for event in events} == {history.setting.wallet.charter.name}
    history.info()
    assert reader.news() == []


def test_a_deposit_is_confirmed_reverted_confirmed_again_and_final(history, reader):
    history.receive()
    [confirmed] = reader.news()
    assert (confirmed.type, confirmed.deposit.confirmations) == ("deposit.confirmed", 1)
    history.replace_deposit(version=3)
    assert reader.types() == ["deposit.reverted"]
    history.reorganise(0, history.deposits[-1][:1])
    assert reader.types() == ["deposit.confirmed"]
    history.blocks(FINAL - 2)
    assert reader.news() == []
    history.blocks()
    [final] = reader.news()
    assert (final.type, final.deposit.confirmations) == ("deposit.final", FINAL)
    assert final.deposit.txid == confirmed.deposit.txid


def test_a_withdrawn_payment_that_is_mined_is_reported(history, reader):
    history.pay(env=ASK)
    history.cancel()
    assert reader.types()[-1] == "payment.withdrawn"
    history.approve()
    history.hostile_block()
    assert reader.types() == ["payment.confirmed", "payment.paid_after_stop"]


def test_a_deposit_names_its_address_with_the_key_and_the_label(history, reader):
    wallet = history.computers[0].start()
    address, _ = address_for_key(wallet.ledger.party, wallet, "order-7", "Ann")
    [paying, *_] = history.bitcoin.deposit(
        wallet.book.wallet.script(WalletPath(RECEIVE, address.index)), 5_000
    )
    history.bitcoin.add_block([paying])
    [event] = reader.news()
    assert event.deposit == EventDeposit(
        paying.txid[::-1].hex(), 0, address.address, address.index, "order-7", "Ann", 5_000, 9, 1, False
    )


def test_a_bump_is_reported_with_its_txid(history, reader):
    history.pay()
    reader.news()
    bumped = history.bump().payment
    assert [(event.type, event.payment.txid) for event in reader.news()] == [
        ("payment.signed", bumped.txid),
        ("payment.broadcast", bumped.txid),
    ]


def test_each_new_answer_is_reported_once_even_if_a_restart_forgets_it(history, reader):
    waiting = history.pay(env=ASK).payment
    asked = reader.news()[-1].payment
    assert (asked.request_id, len(asked.approval.asked)) == (waiting.request_id, 3)
    first, *others = waiting.approvals

    def answer(*verdicts: NodeVerdict) -> list[EventApproval]:
        index = history.computers[0].start().ledger.index
        index.store_verdicts(bytes.fromhex(waiting.txid)[::-1], verdicts, is_delayed=False)
        return [event.payment.approval for event in reader.news()]

    assert answer(replace(first, reach="unreachable", decision=None), *others) == []
    assert answer(first, *others) == []
    assert answer(
        replace(first, decision="approve"), *others, NodeVerdict("cfo", "", "refuse", (), True)
    ) == [EventApproval((first.node,), ("cfo",), tuple(other.node for other in others), ())]


def test_a_refresh_that_finds_no_change_writes_nothing(history, reader, monkeypatch):
    history.pay()
    history.pay("fuel", ASK)
    history.receive()
    wallet = history.computers[0].start()
    wallet.sync()
    version = wallet.book.version()
    refresh(wallet.ledger)
    assert wallet.book.version() == version
    monkeypatch.delattr("assent._client.payment_state.events.reporting.payment_updates")
    refresh(wallet.ledger)  # nor does it compare the same state twice


@pytest.mark.parametrize("lag", [2, FINAL + 2])
def test_a_backend_that_is_behind_causes_no_event(history, reader, lag):
    paid = history.pay().payment
    history.blocks()
    history.receive()
    history.blocks(lag - 2)
    reader.news()
    blocks = history.bitcoin.made
    history.bitcoin.made = blocks[:-lag]
    assert reader.news() == []
    assert history.computers[0].start().book.state(bytes.fromhex(paid.txid)[::-1]) != "confirmed"
    history.bitcoin.made = blocks
    assert reader.news() == []


def test_approvers_hear_of_a_payment_while_the_backend_is_behind(history, reader):
    history.bitcoin.made.pop()
    history.followers[0].check = lambda *_: None  # it could not get the books
    history.pay(env=ASK)
    assert reader.types() == ["payment.awaiting_approval", "payment.approval"]


def test_a_command_in_the_middle_of_a_reorg_reports_nothing(history, reader):
    history.pay()
    history.blocks()
    reader.news()
    wallet = history.computers[0].start()
    wallet.book.rewind_to(0)
    refresh(wallet.ledger)
    assert reader.news() == []


@pytest.mark.parametrize("what", ["database", "record log"])
def test_a_new_epoch_starts_with_what_is_not_final(history, reader, what):
    history.pay()
    history.blocks(FINAL)
    recent = history.pay("fuel").payment
    history.blocks()
    history.receive()
    reader.news()
    history.lose(what)
    history.computers[0].start().sync()
    assert reader.refusal(reader.cursor) == "cursor-expired"
    reader.cursor = None
    assert [(event.type, (event.payment or event.deposit).txid) for event in reader.news()] == [
        ("payment.confirmed", recent.txid),
        ("deposit.confirmed", history.deposits[-1][0].txid[::-1].hex()),
    ]


@pytest.mark.parametrize("lost", ["database", "both"])
def test_a_payment_that_an_interrupted_first_sync_reported_gets_its_final_event(history, reader, lost):
    history.pay()
    history.blocks()
    history.lose(lost)
    history.wait(1)
    wallet = history.computers[0].start()
    with patch.object(Reporter, "report_chain", side_effect=Crash), pytest.raises(Crash):
        wallet.sync()
    history.computers[0].stop()
    [confirmed] = reader.log.after(None, 99)
    assert confirmed.type == "payment.confirmed"
    history.blocks(FINAL)
    reader.cursor = confirmed.cursor
    assert [(event.type, event.payment.id) for event in reader.news()] == [
        ("payment.final", confirmed.payment.id)
    ]


def test_a_client_that_crashes_in_its_first_command_finishes_the_events_of_another_clients_payment(history):
    history.fund()
    history.pay(again=True)
    history.serve(Env("refuse", crash=6))
    history.lose("both")
    history.approve_after_withdrawal(then="mined")
    history.pay("fuel", Env(peer="false acceptance", crash=13), who=1, again=True, rate=20_000)
    history.blocks(FINAL, "ignore")
    history.balance(who=1)
    events = EventLog(history.computers[1].start().book).after(None, 99)
    assert [event.type for event in events if event.payment] == ["payment.confirmed", "payment.final"]


def test_a_restored_database_expires_a_reader_that_is_ahead_and_catches_up_one_that_is_not(history, reader):
    history.receive()
    reader.news()
    behind, copy = reader.cursor, sqlite3.connect(":memory:")
    history.computers[0].start().book._db.backup(copy)
    paid = history.pay().payment
    history.blocks(FINAL)
    ahead = [event.cursor for event in reader.news()]
    copy.backup(history.computers[0].start().book._db)
    copy.close()
    history.wait(1)
    reader.cursor = behind
    events = reader.news()
    assert [event.type for event in events] == ["payment.confirmed", "payment.final", "deposit.final"]
    assert events[0].payment.id == paid.id
    assert set(map(reader.refusal, ahead)) == {"cursor-expired"}


def test_cursors_page_through_the_log(history, reader):
    log = reader.log
    start = log.latest()
    history.pay()
    events = reader.news()
    assert log.after(start, 2) + log.after(events[1].cursor, 99) == events
    assert [log.count_after(cursor) for cursor in (None, events[0].cursor, log.latest())] == [3, 2, 0]
    malformed = ("", "7", f"{start}0", f"{start}\n", start[:-1] + "9" * 30)
    assert set(map(reader.refusal, malformed)) == {"invalid-cursor"}
    assert reader.refusal("0" * 16 + events[0].cursor[16:]) == "cursor-expired"


def test_a_deposit_that_moves_to_another_block_is_reverted_and_confirmed(history, reader):
    history.receive()
    [before] = reader.news()
    history.reorganise(2, history.deposits[-1][:1])
    assert [(event.type, event.deposit.height) for event in reader.news()] == [
        ("deposit.reverted", before.deposit.height),
        ("deposit.confirmed", before.deposit.height - 1),
    ]
