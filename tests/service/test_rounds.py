"""A round of the service broadcasts together, loads few coins, and does little for payments that only wait."""

from __future__ import annotations

from unittest import mock

import pytest
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, submission

from chain.source import ChainFault, ChainTx, NoEvidence, NotTaken

ASKING = POLICY.replace("then: approve", "then: ask")


@pytest.fixture
def make(tmp_path, monkeypatch, capsys):
    def funded(*coins, policy=POLICY):
        pocket = QueuePocket(a_home(tmp_path, policy=policy), monkeypatch, capsys)
        pocket.earn(*coins)
        pocket("balance")
        return pocket

    return funded


def payee_of(raw):
    return next(
        int.from_bytes(script[2:], "big") for script, _ in ChainTx.read(raw).pays if len(script) == 22
    )


def sign_only(pocket, *numbers):
    pocket.submit(*map(submission, numbers))
    with mock.patch.object(pocket.node, "send", side_effect=ChainFault("away")), pocket.serving():
        pocket.serve(5)
    assert set(pocket.statuses(*numbers)) == {"signed"}


def watch_offers(pocket, faults=None):
    """Return the list that gets the payees of each group. `faults` has what the backend raises for some payees."""
    groups, offer_many, send = [], pocket.node.offer_many, pocket.node.send

    def noting(raws):
        with pocket.program() as (wallet, _):
            state = wallet.ledger.state()
        assert all(state.attempt(ChainTx.read(raw).txid).was_offered for raw in raws), "store before send"
        groups.append(list(map(payee_of, raws)))
        return offer_many(raws)

    def failing(raw):
        if fault := (faults or {}).get(payee_of(raw)):
            raise fault("why")
        send(raw)

    pocket.node.offer_many, pocket.node.send = noting, failing
    return groups


def test_a_round_is_broadcast_together_and_only_a_first_rejection_stops_a_payment(make):
    pocket = make(*[100_000] * 4)
    sign_only(pocket, 1, 2, 3, 4)
    faults = {2: NotTaken, 3: NoEvidence, 4: ChainFault}
    groups = watch_offers(pocket, faults)
    with pocket.serving():
        pocket.serve(5, lambda: groups)
        assert pocket.statuses(1, 2, 3, 4) == ["broadcast", "failed", "signed", "signed"]
        faults |= {3: NotTaken, 4: NotTaken}
        pocket.serve(5, lambda: len(groups) == 2)
    assert groups == [[1, 2, 3, 4], [4, 3]]
    assert pocket.statuses(3, 4) == ["signed", "failed"]


@pytest.mark.parametrize(("fault", "sent"), [(None, [[1, 2], [3]]), (NoEvidence, [[1, 2]])])
def test_a_new_child_waits_for_the_evidence_of_its_parents(make, fault, sent):
    pocket = make(100_000)
    pocket.submit(submission(1), submission(2))
    with pocket.serving():
        assert pocket.serve(20, lambda: pocket.payees() == [1, 2])
    sign_only(pocket, 3)
    pocket.node.pool.clear()
    groups = watch_offers(pocket, {2: fault})
    with pocket.serving():
        pocket.serve(5, lambda: groups)
    assert (groups, pocket.statuses(3)) == (sent, ["signed" if fault else "broadcast"])


def test_an_unexpected_error_with_one_transaction_keeps_back_no_other(make):
    pocket = make(100_000, 100_000)
    sign_only(pocket, 1, 2)
    watch_offers(pocket, {1: ValueError})
    with pocket.serving():
        assert pocket.serve(5, lambda: pocket.payees() == [2])
    assert pocket.troubles()
