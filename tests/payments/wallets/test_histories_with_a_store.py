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

_QUEUE, _SERVE = ("pay", {"by": "token"}), ("serve", {})
_STOP = "change", {"fault": "down"}

GATES = [
    ("payments.driving.attending.keep signing.followed_requests.is_kept", "a request left", ("pay", {})),
    ("signing.followed_requests.is_kept", "a request left", _QUEUE, _SERVE),
    ("payments.driving.broadcasting.is_kept", "a transaction left", ("pay", {})),
    ("payments.commands.command.keep_change", "not paid", _QUEUE, _STOP),
    ("payments.results.confirming.keep", "not paid", ("pay", {"kind": "forbidden"})),
]
"""Each gate, with what the oracle finds without it, and the steps that lead there."""


@pytest.fixture(scope="module")
def start(tmp_path_factory):
    return StoredStart(tmp_path_factory.mktemp("stored"))


@pytest.mark.patient
def test_the_promises_hold_with_a_store(start, capsys):
    reached = start.run_many(capsys, range(FIRST, FIRST + HISTORIES))
    assert HISTORIES < 20 or EXPECTED - reached == set()


@pytest.mark.parametrize("case", GATES, ids=lambda case: case[0])
def test_the_oracle_finds_a_missing_gate(start, capsys, monkeypatch, case):
    gates, breach, *steps = case
    for gate in gates.split():
        monkeypatch.setattr(f"assent._client.{gate}", lambda *_, **__: True)
    with start.history(capsys) as history:
        history.take("fund")
        with pytest.raises(AssertionError, match=f"^8: {breach}"):
            [history.take(step, **arguments) for step, arguments in steps]
