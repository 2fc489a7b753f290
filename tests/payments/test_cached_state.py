"""A ledger reuses the state that it loaded, but never after the database, the tip or the time has changed."""

from contextlib import suppress

import pytest
from payments.history import ASK, History
from payments.stand_ins import Setting


@pytest.fixture
def history(tmp_path, monkeypatch):
    made = History(Setting(tmp_path, monkeypatch, is_real=True))
    made.fund()
    made.pay(env=ASK)
    yield made
    made.close()


def has_evidence(wallet):
    [payment] = wallet.ledger.state().payments.values()
    return payment.attempts[0].has_evidence


def test_a_change_by_any_process_is_seen_and_one_that_was_rolled_back_is_not(history):
    [txid], wallet = history.coordinator.requests, history.computers[0].start()
    assert wallet.ledger.state() is wallet.ledger.state()
    with history.computers[0].another_process() as other:
        other.ledger.index.store_evidence(txid, "", has_evidence=True)
    assert has_evidence(wallet)
    with suppress(KeyboardInterrupt), wallet.book.writing():
        wallet.ledger.index.store_evidence(txid, "", has_evidence=False)
        assert not has_evidence(wallet)
        raise KeyboardInterrupt
    assert has_evidence(wallet)
    wallet.ledger.index.store_evidence(txid, "", has_evidence=False)
    assert not has_evidence(wallet)


def test_the_state_has_the_current_time_and_tip(history):
    wallet = history.computers[0].start()
    wallet.sync()
    before = wallet.ledger.state()
    history.wait(1)
    assert wallet.ledger.state().now_ms == before.now_ms + 3_600_000
    wallet.disconnect()
    assert (before.graph.is_current, wallet.ledger.state().graph.is_current) == (True, False)
