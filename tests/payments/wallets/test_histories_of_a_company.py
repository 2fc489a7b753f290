"""The promises of docs/internals/payments.md hold with two clients, treasurers, and machines that are off or restored.

`ASSENT_COMPANY_HISTORIES` sets the number of histories, and `ASSENT_PAYMENT_SEED` the number of the first. With `-s`,
the test prints in how many of them each situation came up.
"""

import os

import pytest
from payments.wallets.company_drawing import CompanyStart
from worlds.suppliers import ACME

HISTORIES = int(os.environ.get("ASSENT_COMPANY_HISTORIES", "20"))
FIRST = int(os.environ.get("ASSENT_PAYMENT_SEED", "1"))

EXPECTED = {
    *(
        "approved",
        "refused: chain",
        "refused: channel",
        "advice followed",
        "cancelled: payee",
        "cancelled: policy",
    ),
    *(
        "started: coord",
        "started: node0",
        "restored: client",
        "restored: coord",
        "quarantine",
        "two coordinators",
    ),
    *("rescue: done", "paid by hand"),
}
"""The situations that a run must reach."""

FAULTS = {
    "a restored client trusts its queue": (
        "1: .* can be paid twice",
        135,
        {"assent._client.payment_state.missed.MissedSpends._records": lambda *_: []},
    ),
    "a returning node does not catch up": (
        "6: .* adopts what was cancelled",
        7,
        {"cluster.signer.peers.catch_up.CatchUp.may_ripen": lambda *_: True},
    ),
    "a refused link turns to its address": (
        "6: .* was refused, and is paid",
        20,
        {
            "assent._client.payment_state.refusals.was_refused": lambda payment: False,
            "assent._client.payments.remembered.Remembered.is_invoice_refused": False,
        },
    ),
}
"""For each planted fault: the failure that it causes, a history that finds it, and its patches.

The search starts at that history to save time, and goes on if the steps are drawn differently.
"""


@pytest.fixture(scope="module")
def start(tmp_path_factory):
    return CompanyStart(tmp_path_factory.mktemp("company"))


@pytest.mark.slow
@pytest.mark.patient
def test_the_promises_hold(start, capsys):
    reached = start.run_many(capsys, range(FIRST, FIRST + HISTORIES))
    assert HISTORIES < 20 or EXPECTED - reached == set()


@pytest.mark.slow
@pytest.mark.parametrize("seed", [60, 84, 1673])
def test_the_histories_that_once_failed(start, capsys, seed):
    start.run(capsys, seed)


@pytest.mark.parametrize("command", ["cancel", "bump", "pay"])
def test_a_rescue_takes_the_coin_of_a_payment_that_was_replaced_elsewhere(start, capsys, command):
    with start.history(capsys) as history:
        history.take("fund")
        history.take("pay")
        if command != "pay":
            history.take("back_up")
            history.take("change", command=command)
            history.take("restore")
        else:
            [sent] = history.bitcoin.mempool.values()
            history.take("turn_to", client="laptop")
            words = ACME, "9000sat", "--coins", str(sent.spends[0]), "--fee", "20sat/vB", "--wait", "0s"
            assert history.client.type("pay", *words)["outcome"] == "paid"
            history.take("turn_to", client="client")
        history.take("serve")
        history.take("rescue")
        history.take("mine")
        assert not history.oracle.coins(history.cluster.wallets[history.current])


@pytest.mark.slow
@pytest.mark.patient
@pytest.mark.parametrize("fault", FAULTS)
def test_the_search_finds_a_planted_fault(start, capsys, monkeypatch, fault):
    failure, first, patches = FAULTS[fault]
    for target, value in patches.items():
        monkeypatch.setattr(target, value)
    with pytest.raises(AssertionError, match=f"^{failure}"):
        start.run_many(capsys, range(first, first + 500))
