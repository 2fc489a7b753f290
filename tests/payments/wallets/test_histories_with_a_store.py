"""No key pays twice in random histories with takeovers, restored folders, lost answers and a store that is down."""

import pytest
from payments.wallets.stored_history import StoredStart
from payments.wallets.test_histories_of_wallets import FIRST, HISTORIES

EXPECTED = {
    "taken over",
    "restored",
    "pay: store-pending",
    "pay: not-writer",
    "killed after a write",
    "batch",
}

GATES = {
    "assent._client.payments.requesting.keep": "a request left",
    "assent.service.held_requests.is_kept": "a request left",
    "assent._client.payments.broadcasting.is_kept": "a transaction left",
    "assent._client.payments.command.keep": "not paid",
    "assent._client.payments.confirming.keep": "not paid",
}
"""Each gate, with what the oracle finds without it."""


@pytest.fixture(scope="module")
def start(tmp_path_factory):
    return StoredStart(tmp_path_factory.mktemp("stored"))


@pytest.mark.slow
@pytest.mark.patient
def test_the_promises_hold_with_a_store(start, capsys):
    reached = start.run_many(capsys, range(FIRST, FIRST + HISTORIES))
    assert HISTORIES < 20 or EXPECTED - reached == set()


@pytest.mark.slow
@pytest.mark.patient
@pytest.mark.parametrize("gate", GATES)
def test_the_search_finds_a_missing_gate(start, capsys, monkeypatch, gate):
    monkeypatch.setattr(gate, lambda *_, **__: True)
    with pytest.raises(AssertionError, match=f"^8: {GATES[gate]}"):
        [start.run(capsys, seed) for seed in range(1, 100)]
