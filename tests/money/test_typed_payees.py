# tier: quick
"""How `assent pay` splits its arguments into payees and amounts."""

from types import SimpleNamespace

import pytest

from assent._client.parsing.payees import read_payees
from cluster.errors import UsageError
from taproot import Network, script_to_address

SCRIPTS = {name: b"\x00\x14" + bytes([n]) * 20 for n, name in enumerate(("ann", "bob", "btc", "sat", "5"))}
ADDRESSES = {name: script_to_address(script, Network.REGTEST) for name, script in SCRIPTS.items()}
LABELS = SimpleNamespace(
    addresses_named=lambda name: [ADDRESSES[name]] if name in ADDRESSES else [],
    name_of=lambda script: None,
    is_own=lambda address: False,
    was_removed=lambda name: False,
)


def parsed(typed):
    arguments = typed.replace("URI", f"bitcoin:{ADDRESSES['ann']}?amount=0.00007").split()
    names = {script: name for name, script in SCRIPTS.items()}
    return [(names[out.script], out.sats) for out in read_payees(arguments, Network.REGTEST, LABELS).payees]


@pytest.mark.parametrize(
    ("typed", "outputs"),
    [
        ("ann 0.005 BTC", [("ann", 500_000)]),
        ("ann 5,000 sat", [("ann", 5_000)]),
        ("ann 1 btc bob 2_000sat ann 3,000,000 sats", [("ann", 10**8), ("bob", 2_000), ("ann", 3_000_000)]),
        ("btc 1 btc", [("btc", 10**8)]),
        ("ann 5000sat btc 3000sat", [("ann", 5_000), ("btc", 3_000)]),
        ("ann 5000 sat btc 3000 sat sat 1 btc", [("ann", 5_000), ("btc", 3_000), ("sat", 10**8)]),
        ("5 600 sat", [("5", 600)]),
        ("URI", [("ann", 7_000)]),
        ("URI 7000 sat", [("ann", 7_000)]),
        ("URI btc 900 sat", [("ann", 7_000), ("btc", 900)]),
    ],
)
def test_an_amount_may_stand_apart_from_its_unit(typed, outputs):
    assert parsed(typed) == outputs


@pytest.mark.parametrize(
    ("typed", "code"),
    [
        ("ann", "invalid-amount"),
        ("ann 5000", "invalid-amount"),
        ("ann BTC", "invalid-amount"),
        ("ann 5000 bob 1 btc", "invalid-amount"),
        ("ann 5 000 sat", "invalid-amount"),
        ("ann 5,000 BTC", "invalid-amount"),
        ("ann 5.000 sat", "invalid-amount"),
        ("URI 900 sat", "amounts-differ"),
        ("URI 7000", "invalid-amount"),
        ("URI 5,000 BTC", "invalid-amount"),
        ("ann 5000sat btc", "invalid-amount"),
        # The unit of ann's amount is missing. Neither form may pay her 5 BTC.
        ("ann 5 btc 3000sat", "unknown-payee"),
        ("ann 5 btc 3000 sat", "unknown-payee"),
    ],
)
def test_arguments_that_could_be_misread_pay_nobody(typed, code):
    with pytest.raises(UsageError) as raised:
        parsed(typed)
    assert raised.value.code == code
