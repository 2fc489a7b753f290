# tier: quick
"""What keypads and pasting give in the page's amount field is read as meant, or refused at that field."""

import pytest
from worlds.btcd import MINER

from cluster.errors import UsageError
from cluster.features.phone.device.wallet.typed import Typed
from cluster.protocol.inputs.forms import error_reply, form_sats
from taproot import Network

READ = {
    500_000: [
        "500000 sat", "500,000 sat", "500 000 sat", "500\u202f000 sat", "500\u00a0000\u00a0sats sat", "500’000 sat",
        "\u200e500000\u200f sat", "٥٠٠٠٠٠ sat", "0,005 BTC", ",005 BTC", "0.00 500 000 BTC",
        "BTC 0.005 BTC", "٠٫٠٠٥ BTC",
    ],
    1_500_000: ["1.500.000 sat", "1,500,000 sat", "0.015000000 BTC"],
    100_000_000: ["1 BTC", "1. BTC", "1, BTC", "1,0 BTC"],
    None: ["", " sat", "BTC"],
}  # fmt: skip
REFUSED = {
    "ambiguous": [
        "500.000 sat", "500.000sat", "500.000 sats sat", "５００．０００ sat", "1500,000 sat", "0,500 sat",
        "1.500,000 sat", "1,000 BTC", "0.5 BTC sat", "500 sat BTC",
    ],
    "decimals": ["500.00 sat", "500,0 sat", "500.0000 sat", "500. 000 sat", "500. sat", "0.000000001 BTC"],
    "not-a-number": ["5e3 sat", "500", "5 00 sat", "5k sat", "$5 BTC", "5² sat", ". BTC", "1.2.3 BTC", "9" * 999],
    "zero": ["0 sat", "0,00 BTC", "-5 sat"],
    "too-large": ["21000001 BTC", "21000000.1 BTC", "2100000000000001 sat"],
}  # fmt: skip


def problem(call, *arguments, **options):
    with pytest.raises(UsageError) as raised:
        call(*arguments, **options)
    reply = error_reply(raised.value)
    return reply["field"], reply.get("problem", reply["code"])


@pytest.mark.parametrize(("sats", "text"), [(sats, text) for sats in READ for text in READ[sats]])
def test_an_amount_with_one_reading_is_read(sats, text):
    assert form_sats(text) == sats


@pytest.mark.parametrize(("why", "text"), [(why, text) for why in REFUSED for text in REFUSED[why]])
def test_any_other_is_refused_with_its_problem(why, text):
    assert problem(form_sats, text) == ("amount", why)


def test_each_error_of_a_payment_names_its_field():
    link, net = f"bitcoin:{MINER}?amount=0.001", Network.REGTEST
    assert problem(Typed.read, "bcrt1x", "5000 sat", net) == ("to", "invalid-address")
    assert problem(Typed.read, MINER, " sat", net) == ("amount", "empty")
    assert problem(Typed.read(MINER, "5 sat", net).check_dust) == ("amount", "dust-output")
    assert problem(Typed.read, link, "5000 sat", net) == ("amount", "differs")
    assert problem(Typed.read, link, "", net, everything=True) == ("amount", "differs")
