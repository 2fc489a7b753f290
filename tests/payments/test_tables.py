"""Each way to a status of a payment, and what a repeated order means in each status."""

import pytest
from payments.history import ASK, Env

SILENT, WITHHOLD = Env(peer="silent"), Env("withhold")

STATUSES = {
    "a paying attempt is mined": ("confirmed", None, lambda h: (h.pay(), h.blocks())),
    "it is mined after a stop": (
        "confirmed",
        None,
        lambda h: (h.pay(env=WITHHOLD), h.cancel(), h.hostile_block()),
    ),
    "the cancel is mined": ("cancelled", "cancel", lambda h: (h.pay(), h.cancel(), h.blocks())),
    "the cancel is broadcast": ("cancelling", "cancel", lambda h: (h.pay(), h.cancel())),
    "the cancel is unsigned": ("cancelling", "cancel", lambda h: (h.pay(), h.cancel(ASK))),
    "the cancel is refused": ("cancelling", "cancel", lambda h: (h.pay(), h.cancel(Env("refuse")))),
    "it is withdrawn": ("withdrawn", "withdraw", lambda h: (h.pay(env=ASK), h.cancel())),
    "a cancel leaves no viable attempt": (
        "withdrawn",
        "cancel",
        lambda h: (h.pay(env=ASK), h.cancel(Env("refuse"), on_chain=True)),
    ),
    "the nodes refuse": ("failed", "refused", lambda h: h.pay(env=Env("refuse"))),
    "the first broadcast is rejected": (
        "failed",
        "rejected",
        lambda h: h.pay(env=Env(peer="false rejection")),
    ),
    "it is unsigned for a day": ("failed", "expired", lambda h: (h.pay(env=ASK), h.wait(24))),
    "it has no evidence for a day": ("failed", "expired", lambda h: (h.pay(env=SILENT), h.wait(24))),
    "it is delayed for a week": ("failed", "expired", lambda h: (h.pay(env=Env("delay")), h.wait(7 * 24))),
    "it waits for the policy's hours, when a longer request would be refused": (
        "failed",
        "expired",
        lambda h: (h.pay(env=Env("night")), h.wait(24)),
    ),
    "another client takes its coin": (
        "failed",
        "conflict",
        lambda h: (h.pay(env=ASK), h.pay(who=1, coin=0), h.blocks()),
    ),
    "the payment that it replaces is mined": (
        "failed",
        "duplicate",
        lambda h: h.approve_after_withdrawal(then="mined later"),
    ),
    "it has evidence": ("broadcast", None, lambda h: h.pay()),
    "it has evidence after its deadline": ("broadcast", None, lambda h: (h.pay(), h.wait(8 * 24))),
    "its bump is refused": ("broadcast", None, lambda h: (h.pay(), h.bump(Env("refuse")))),
    "a reorg reopens it": ("broadcast", None, lambda h: (h.pay(), h.blocks(), h.info(), h.reorganise(1, []))),
    "it has no evidence": ("signed", None, lambda h: h.pay(env=SILENT)),
    "its bump has no evidence": ("signed", None, lambda h: (h.pay(), h.bump(SILENT))),
    "a rebroadcast is rejected": (
        "signed",
        None,
        lambda h: (h.pay(), h.pay(env=Env(peer="false rejection"))),
    ),
    "it is unsigned": ("awaiting_approval", None, lambda h: (h.pay(env=ASK), h.wait(23))),
    "it is delayed": ("awaiting_approval", None, lambda h: (h.pay(env=Env("delay")), h.wait(6 * 24))),
    "the coordinator is unreachable": ("awaiting_approval", None, lambda h: h.pay(env=Env("unreachable"))),
    "a refusal is unproven": ("awaiting_approval", None, lambda h: h.pay(env=Env("unproven refusal"))),
    "its parent is replaced": ("queued", None, lambda h: h.replace_a_parent()),
}


@pytest.mark.parametrize("when", STATUSES)
def test_the_status_when(when, history):
    status, reason, steps = STATUSES[when]
    history.fund()
    steps(history)
    info = history.info()
    assert (info.status, info.reason, info.final) == (status, reason, False)


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_result_is_final_at_six_confirmations(history, is_cancelled):
    history.fund()
    history.pay()
    if is_cancelled:
        history.cancel()
    history.blocks(5)
    assert not history.info().final
    history.blocks(1)
    assert history.info().final


MATCHES = {
    "none": lambda h: None,
    "stopped": lambda h: (h.pay(env=ASK), h.cancel()),
    "unsigned": lambda h: h.pay(env=ASK),
    "signed": lambda h: h.pay(env=SILENT),
    "broadcast": lambda h: h.pay(),
    "confirmed": lambda h: (h.pay(), h.blocks(5)),
    "final": lambda h: (h.pay(), h.blocks(6)),
    "broadcast with --again": lambda h: h.pay(again=True),
    "confirmed with --again": lambda h: (h.pay(again=True), h.blocks(5)),
    "final with --again": lambda h: (h.pay(again=True), h.blocks(6)),
}

NEW, CONTINUE = (True, "paid", 0), (False, "paid", 0)
FOLLOW, TOO_LATE = (False, "already_paid", 0), (False, "already_paid", 11)


@pytest.mark.parametrize("again", [False, True])
@pytest.mark.parametrize(
    ("match", "plain", "with_again"),
    [
        ("none", NEW, NEW),
        ("stopped", NEW, NEW),
        ("unsigned", CONTINUE, CONTINUE),
        ("signed", CONTINUE, CONTINUE),
        ("broadcast", FOLLOW, NEW),
        ("confirmed", FOLLOW, NEW),
        ("final", TOO_LATE, NEW),
        ("broadcast with --again", FOLLOW, TOO_LATE),
        ("confirmed with --again", FOLLOW, TOO_LATE),
        ("final with --again", TOO_LATE, NEW),
    ],
)
def test_a_repeat_without_a_key(history, match, plain, with_again, again):
    history.fund()
    MATCHES[match](history)
    earlier = {payment_id.hex() for payment_id in history.oracle.payments}
    told = history.pay(again=again)
    assert (told.payment.id not in earlier, told.outcome, told.exit_code) == (with_again if again else plain)


@pytest.mark.parametrize(
    ("blocks", "outcome"), [(0, "already_paid"), (6, "already_paid"), (None, "not_paid")]
)
def test_a_key_returns_the_same_payment_for_ever(history, blocks, outcome):
    history.fund()
    first = history.pay_with_key(ASK if blocks is None else Env())
    history.cancel() if blocks is None else history.blocks(blocks)
    history.lose("database")
    told = history.pay_with_key(retry=False)
    assert (told.payment.id, told.outcome) == (first.payment.id, outcome)


def test_a_confirmed_sweep_is_no_match_while_there_are_coins_to_move(history):
    history.fund()
    first = history.sweep()
    history.blocks(6)
    assert history.sweep().exit_code == 11
    history.receive()
    told = history.sweep()
    assert (told.outcome, told.payment.id != first.payment.id) == ("paid", True)


def test_a_payment_is_redrafted_if_it_spends_a_cancellation_that_is_no_longer_needed(history):
    history.fund()
    history.replace_a_parent()
    history.cancel(on_chain=True)
    assert history.pay().outcome == "paid"
    history.hostile_block(pick=2)  # the parent's bump, which rules out the cancelled payment
    history.blocks(1, "forget")
    assert (history.info(1).status, history.info().status) == ("cancelled", "queued")
    history.quiet_week()
    assert history.info().status == "confirmed"


def test_a_dropped_retry_is_not_paid_once_a_reorg_undoes_the_original(history):
    history.fund()
    history.approve_after_withdrawal(keyed=True, then="mined later")
    assert history.pay_with_key(retry=False).outcome == "already_paid"
    history.reorganise(2, [])
    assert history.pay_with_key(retry=False).outcome == "not_paid"


def test_a_repeat_names_the_paid_payment_if_the_open_one_fails_during_the_prompt(history):
    history.fund()
    paid = history.pay().payment
    history.blocks(6)
    history.pay("fuel", WITHHOLD)
    history.cancel()
    history.pay(env=ASK, again=True, coin=0)
    told = history.pay_and_hesitate("block")  # the withheld transaction takes the open payment's coin
    assert (told.exit_code, told.payment.id) == (11, paid.id)
