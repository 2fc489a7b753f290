"""The promises of docs/internals/payments.md hold with two clients, treasurers, and machines that are off or restored.

`ASSENT_COMPANY_HISTORIES` sets the number of histories, and `ASSENT_PAYMENT_SEED` the number of the first. With `-s`,
the test prints in how many of them each situation came up.
"""

import os

import pytest
from payments.wallets.company_drawing import CompanyStart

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


@pytest.fixture(scope="module")
def start(tmp_path_factory):
    return CompanyStart(tmp_path_factory.mktemp("company"))


@pytest.mark.slow
@pytest.mark.patient
def test_the_promises_hold(start, capsys):
    reached = start.run_many(capsys, range(FIRST, FIRST + HISTORIES))
    assert HISTORIES < 20 or EXPECTED - reached == set()
