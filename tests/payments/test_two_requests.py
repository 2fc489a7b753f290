"""A delayed transaction has two requests, and the signature for one ends the other."""

import pytest
from payments.history import Env


@pytest.mark.parametrize("finisher", ["command", "service"])
@pytest.mark.parametrize("act", ["pay", "bump", "cancel"])
def test_the_first_request_is_closed_once_the_second_is_signed(history, act, finisher):
    history.fund()
    if act != "pay":
        history.pay()
    unclosed = history.coordinator.expiries_ms
    unclosed.clear()
    getattr(history, act)(env=Env("delay"))
    first, _ = unclosed
    history.approve()
    getattr(history, act if finisher == "command" else "serve")()
    assert first not in unclosed
