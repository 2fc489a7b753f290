"""A transaction that has no payment record does not keep the wallet's coins for ever."""

import pytest
from payments.history import Env


def test_the_unconfirmed_spends_of_a_lost_record_log_leave_the_balance(history):
    history.fund()
    history.sweep()
    history.blocks(1, "forget")
    history.lose("record log")
    assert history.balance().available_sats == 100_000


@pytest.mark.parametrize("writes", [1, 5])
def test_a_spend_that_left_the_chain_before_it_was_imported_is_still_imported(history, writes):
    history.fund()
    history.balance()
    history.pay(who=1)
    history.blocks()
    history.balance(Env(crash=writes))
    history.lose("both", who=1)
    history.reorganise(1, [])
    history.blocks(1, "forget")
    history.quiet_week()
