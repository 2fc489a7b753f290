"""The event log tells what happened to each payment and deposit, once, and only when it is true."""

import pytest
from payments.history import ASK, History
from payments.oracle import FINAL

from assent._client.payment_state.event_log import EventLog, WalletEvent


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
