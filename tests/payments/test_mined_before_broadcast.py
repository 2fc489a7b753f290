"""A payment that somebody else got mined counts as broadcast, once the client has seen it in a block."""

import pytest
from payments.computer import Crash
from payments.history import Env

from assent._client.payment_state.rules.model import Attempt
from assent._client.payments.driving.broadcasting import Broadcaster


def _crash(*_, **__):
    raise Crash


def _pay_without_sending(history, monkeypatch, *, again=False) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(Broadcaster, "_with_parents", _crash)
        history.pay(again=again)


@pytest.fixture
def payment(history, monkeypatch):
    """A payment that is in a block, although the client died between storing its signature and sending it."""
    history.fund()
    _pay_without_sending(history, monkeypatch)
    history.hostile_block()
    [noted] = history.oracle.own()
    assert history.oracle.depth(noted) == 1
    return noted


def _undo_block_and_pass_deadline(history) -> None:
    history.reorganise(1, [])
    history.blocks(1, "forget")
    history.wait(25)


def test_it_is_sent_after_a_reorg_even_past_its_deadline(history, payment):
    history.balance()
    _undo_block_and_pass_deadline(history)
    history.serve()
    history.blocks()
    assert history.oracle.depth(payment)
    assert not payment.stop


def test_a_repeated_again_after_a_reorg_pays_nothing(history, monkeypatch):
    history.fund(2)
    history.pay()
    history.blocks()
    _pay_without_sending(history, monkeypatch, again=True)
    history.hostile_block()
    history.balance()
    history.reorganise(1, [])
    told = history.pay(env=Env(peer="silent"), again=True)
    assert (told.outcome, told.exit_code) == ("already_paid", 11)
    assert len(history.oracle.own()) == 2


def test_it_expires_if_the_client_never_saw_the_block(history, payment):
    _undo_block_and_pass_deadline(history)
    history.serve()
    assert payment.stop == "expired"


def test_the_oracle_excuses_no_block_that_the_client_never_saw(history, payment, monkeypatch):
    _undo_block_and_pass_deadline(history)
    monkeypatch.setattr(Attempt, "deadline_ms", 2**62)
    with pytest.raises(AssertionError, match=r"^I4 a payment was first broadcast"):
        history.serve()
