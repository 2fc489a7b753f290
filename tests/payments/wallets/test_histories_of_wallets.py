"""The promises of `payments.wallets.oracle` hold in random histories of savings, a successor and a channel wallet.

`ASSENT_WALLET_HISTORIES` sets the number of histories, and `ASSENT_PAYMENT_SEED` the number of the first. With `-s`,
the test prints in how many of them each situation came up.
"""

import os
from collections import Counter

import pytest
from payments.wallets.drawing import Start

HISTORIES = int(os.environ.get("ASSENT_WALLET_HISTORIES", "20"))
FIRST = int(os.environ.get("ASSENT_PAYMENT_SEED", "1"))

EXPECTED = {
    *("pay: done", "pay: awaiting-approval", "pay: key-reused", "pay: refused-by-nodes"),
    *("token: new", "batch", "received", "cancel: done", "rescue: done", "wallet: done"),
    *("new words", "lost database", "replaced transaction mined", "allowed after a refusal"),
}
"""The situations that a run must reach."""

FAULTS = {
    "a rescue takes the change of a stopped payment": (
        "4",
        317,
        {
            "assent._client.rescue.coins.RescueCoins._gives_way": lambda coins, payment: (
                payment.record.kind == "rescue"
            ),
            "assent._client.rescue.coins.RescueCoins._falling": property(
                lambda coins: coins._outbid, lambda *_: None
            ),
            "assent._client.payment_state.rules.machine.PaymentState._outlives_stop": lambda *_: False,
        },
    ),
    "keys are looked up in one wallet": (
        "1",
        5,
        {
            "assent._client.payments.all_wallets.AllWallets.__iter__": lambda each: iter(
                [(each.here, each[each.here])]
            ),
            "cluster.signer.node.requests.signed_tags.SignedTags.unnamed": lambda *_: None,
        },
    ),
    "equal payments are one bill": (
        "2",
        134,
        {"assent._client.payment_state.rules.model.Payment.is_own_bill": False},
    ),
    "a refused coin is used again": (
        "5",
        11,
        {
            "assent._client.payment_state.refused_coins.refusal_codes": lambda attempt: Counter(),
            "assent._client.payments.drafting.selection.may_be_about_coins": lambda attempt: False,
        },
    ),
}
"""For each planted fault: the promise that it breaks, a history that finds it, and its patches.

The search starts at that history to save time, and goes on if the steps are drawn differently.
"""


@pytest.fixture(scope="module")
def start(tmp_path_factory):
    return Start(tmp_path_factory.mktemp("wallets"))


@pytest.mark.patient
def test_the_promises_hold(start, capsys):
    reached = start.run_many(capsys, range(FIRST, FIRST + HISTORIES))
    assert HISTORIES < 20 or EXPECTED - reached == set()


@pytest.mark.parametrize("seed", [235, 385, 1121, 1268, 1600, 1617])
def test_the_histories_that_once_failed(start, capsys, seed):
    start.run(capsys, seed)


@pytest.mark.patient
@pytest.mark.parametrize("fault", FAULTS)
def test_the_search_finds_a_planted_fault(start, capsys, monkeypatch, fault):
    promise, first, patches = FAULTS[fault]
    for target, value in patches.items():
        monkeypatch.setattr(target, value, raising=not isinstance(value, property))
    with pytest.raises(AssertionError, match=f"^{promise}: "):
        [start.run(capsys, seed) for seed in range(first, first + 500)]
