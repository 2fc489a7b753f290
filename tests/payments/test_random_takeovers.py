"""The invariants hold in random histories in which a standby takes over, and no key pays twice."""

import pytest
from hypothesis import strategies as st
from payments.history import Env
from payments.stand_ins import Setting
from payments.takeovers import TakeoverHistory
from payments.test_random_histories import HISTORIES, Programs, _later_rule, _rule, search

_FAULT = st.sampled_from(["down", "lost answers", "none"])


class Takeovers(Programs):
    """The programs' client has a state store, so it never loses its whole log."""

    history_type = TakeoverHistory
    store_1, store_2, store_3 = (_rule("store", fault=_FAULT) for _ in range(3))
    take_over_1, take_over_2, take_over_3 = (_later_rule("take_over") for _ in range(3))
    back_up = _later_rule("back_up")
    restore = _later_rule("restore")
    lose = _later_rule("lose")
    receive = _rule("receive", who=st.just(1))


@pytest.mark.patient
def test_the_invariants_hold_with_takeovers(tmp_path, monkeypatch):
    totals = search(Setting(tmp_path, monkeypatch), HISTORIES // 3, Takeovers)
    assert {"taken over", "restored", "store: down", "store: lost answers", "batch"} <= totals.keys()


def test_the_oracle_finds_a_missing_gate_of_requests(tmp_path, monkeypatch):
    history = TakeoverHistory(Setting(tmp_path, monkeypatch))
    history.fund(coins=2)
    history.queue()
    history.store("down")
    history.work(rounds=3)
    history.back_up()
    monkeypatch.setattr("assent._client.signing.followed_requests.is_kept", lambda *_: True)
    with pytest.raises(AssertionError, match=r"^I10 an old copy"):
        history.restore()


def _drop_parent_and_child(history: TakeoverHistory) -> None:
    """Let the network forget a payment that a rebuilt index has never sent, and its child, which has evidence."""
    history.fund()
    history.queue_and_work()
    history.blocks()
    history.lose("database")
    history.work()
    history.queue_and_work()
    history.reorganise(1, [])
    history.blocks(1, "forget")


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_rebroadcast_or_cancellation_does_not_wait_with_its_parent(tmp_path, monkeypatch, is_cancelled):
    history = TakeoverHistory(Setting(tmp_path, monkeypatch))
    _drop_parent_and_child(history)
    history.store("down")
    history.revoke(program=1)  # a record that the store lacks
    if is_cancelled:
        history.change("cancel")
    history.work()
    assert "sent while its parent waits for the store" in history.reached
    history.quiet_week()
    assert [payment.stop for payment in history.oracles[0].own()] == ["", "cancel" if is_cancelled else ""]


def test_a_queued_retry_of_a_payment_that_is_mined_late_fails_once_the_queue_moves(tmp_path, monkeypatch):
    history = TakeoverHistory(Setting(tmp_path, monkeypatch))
    history.fund(coins=2)
    history.queue_and_work(env=Env(peer="false rejection"))
    history.retry()
    history.hostile_block(greedy=True)
    history.restart()
    history.work(Env(nodes="unreachable"))
    _, retry = history.oracles[0].own()
    assert (retry.stop, retry.attempts) == ("", {})
    history.work()
    assert (retry.stop, retry.attempts) == ("duplicate", {})
