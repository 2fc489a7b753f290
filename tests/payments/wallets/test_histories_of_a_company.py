"""The promises of `payments.wallets.oracle` hold with two clients, treasurers, and machines that are off or restored.

`ASSENT_COMPANY_HISTORIES` sets the number of histories, and `ASSENT_PAYMENT_SEED` the number of the first. With `-s`,
the test prints in how many of them each situation came up.
"""

import os

import pytest
from payments.wallets.company_drawing import CompanyStart
from worlds.channel_members import HOST
from worlds.spends import RESCUE
from worlds.suppliers import ACME

from taproot import Network, script_to_address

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
        {
            "assent._client.payment_state.missed.MissedSpends._records": lambda *_: [],
            "cluster.signer.node.requests.signed_tags.SignedTags.unnamed": lambda *_: None,
        },
    ),
    "a refused link turns to its address": (
        "6: .* was refused, and is paid",
        20,
        {
            "assent._client.payment_state.refusals.was_refused": lambda payment: False,
            "assent._client.payments.commands.remembered.Remembered.is_invoice_refused": False,
        },
    ),
}
"""For each planted fault: the failure that it causes, a history that finds it, and its patches.

The search starts at that history to save time, and goes on if the steps are drawn differently.
"""


@pytest.fixture(scope="module")
def start(tmp_path_factory):
    return CompanyStart(tmp_path_factory.mktemp("company"))


@pytest.mark.patient
def test_the_promises_hold(start, capsys):
    reached = start.run_many(capsys, range(FIRST, FIRST + HISTORIES))
    assert HISTORIES < 20 or EXPECTED - reached == set()


@pytest.mark.parametrize("seed", [60, 84, 1673, 270104137])
def test_the_histories_that_once_failed(start, capsys, seed):
    start.run(capsys, seed)


def test_the_owner_can_say_that_a_matching_spend_has_paid_a_later_equal_bill(start, capsys):
    with start.history(capsys) as history:
        history.take("fund")
        history.take("pay", kind="rent", by="batch")
        history.take("back_up")
        history.take("wait", hours=25)
        history.take("pay", kind="rent", by="batch")
        for step in ("serve", "mine", "restore", "serve", "resume", "look"):
            history.take(step)
        assert "resumed: undecided" in history.reached
        words = "--wallet", history.current, "--forget-keys", "--unpaid", "bill-1", "--again"
        assert history.client.type("service", "resume", *words)["unpaid"]
        history.take("look")
        assert [bill.is_given_up for bill in history.oracle.bills] == [True, False]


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


def test_a_repeated_rescue_keeps_the_approvals_of_its_higher_bid(start, capsys):
    with start.history(capsys) as history:
        history.take("fund")
        history.take("turn_to", client="laptop")
        history.client.type("pay", ACME, "9000sat", "--fee", "40sat/vB", "--wait", "0s")
        history.take("turn_to", client="client")
        cluster, to = history.cluster, script_to_address(RESCUE, Network.REGTEST)
        words = "rescue", "--wallet", history.current, "--to", to, "--fee-rate", "30sat/vB", "--timeout", "1s"
        assert history.client.type(*words)["outcome"] == "pending"
        cluster.answer_all(cluster.node_names)
        assert history.client.type(*words)["outcome"] == "paid"
        assert {tx.pays[0][0] for tx in history.bitcoin.mempool.values()} == {RESCUE}


@pytest.mark.parametrize("own", ["none", "unchecked", "checked"])
@pytest.mark.parametrize("rate", [25, 40])
def test_a_rescue_outbids_another_clients_payment(start, capsys, own, rate):
    """The rescue's own 30 sat/vB are too low a fee in one case, and too low a rate in the other."""
    with start.history(capsys) as history:
        history.take("fund")
        words = [ACME, "9000sat", "--fee", f"{rate}sat/vB", "--wait", "0s"]
        if own != "none":
            history.take("pay")
            [sent] = history.bitcoin.mempool.values()
            words += "--coins", str(sent.spends[0])
        history.take("turn_to", client="laptop")
        assert history.client.type("pay", *words)["outcome"] == "paid"
        history.take("turn_to", client="client")
        if own == "checked":
            history.take("serve")
        history.take("rescue")
        history.take("mine")
        assert not history.oracle.coins(history.cluster.wallets[history.current])


def _return_after_a_cancellation(start, capsys, what):
    """Few random histories have this story, so it is written out."""
    with start.history(capsys) as history:
        history.take("propose", what=what)
        history.take("wait", hours=47)
        history.take("stop")
        history.take("cancel_proposal")
        history.take("stop", machines=(HOST,))
        history.take("start", count=1)
        history.take("wait", hours=3)
        history.take("start")
        history.take("wait", hours=1)
        assert "node0" in history.oracle.proposals[0].barred


@pytest.mark.parametrize("what", ["payee", "policy"])
def test_a_returning_node_adopts_what_was_cancelled_only_without_catching_up(
    start, capsys, monkeypatch, what
):
    _return_after_a_cancellation(start, capsys, what)
    monkeypatch.setattr("cluster.signer.peers.catch_up.CatchUp.may_ripen", lambda *_: True)
    with pytest.raises(AssertionError, match=r"^6: node0 adopts what was cancelled"):
        _return_after_a_cancellation(start, capsys, what)


@pytest.mark.patient
@pytest.mark.parametrize("fault", FAULTS)
def test_the_search_finds_a_planted_fault(start, capsys, monkeypatch, fault):
    failure, first, patches = FAULTS[fault]
    for target, value in patches.items():
        monkeypatch.setattr(target, value)
    with pytest.raises(AssertionError, match=f"^{failure}"):
        start.run_many(capsys, range(first, first + 500))
