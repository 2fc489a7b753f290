# tier: quick
"""Payment links (BIP 21 and BIP 321) and amounts mean the same on the command line, in an intent and on a phone."""

import time
from types import SimpleNamespace

import pytest
from btclib_wallet.bolt11 import Bolt11Invoice
from hypothesis import given
from hypothesis import strategies as st
from inputs.user_inputs import user_input
from worlds.pairings import raises_code

from assent._client.parsing.payees import Payee, read_payees
from assent._client.parsing.values import intended_payment
from assent._device.policies.allow_payee import parse_payee
from cluster.errors import UsageError
from cluster.features.phone.device.wallet.typed import Typed
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.inputs.policy_payees import read_grant_payee
from taproot import Network, address_to_script, script_to_address

NET = Network.REGTEST
ADA = "bcrt1q757psqtrwz2n0pmjxnzva5vx9rcwkn2x05088g"
BEN = "bcrt1q3n0cz864qugrtnkt5dcapkdpvzvq6ucdlyurhj"
SCRIPT = address_to_script(ADA, NET)
INVOICE = Bolt11Invoice.sign(
    7, "regtest", int(time.time()), bytes(32), bytes(32), amount_msat=120_000_000, description="tea"
).to_invoice()


def line(number):
    return user_input("payees.txt").read_text().splitlines()[number - 1]


def read(*arguments, names=None, **options):
    names = names or {}
    labels = SimpleNamespace(
        of=lambda kind: {},
        is_own=lambda address: False,
        was_removed=lambda name: False,
        name_of=lambda script: names.get(script_to_address(script, NET)),
        addresses_named=lambda name: [address for address in names if names[address] == name],
    )
    return read_payees(arguments, NET, labels, **options)


FRONT_ENDS = {
    "pay": lambda to, amount: read(to, amount).payees[0].sats,
    "intent": lambda to, amount: intended_payment(to, amount, "regtest")[1],
    "phone": lambda to, amount: Typed.read(to, amount, NET).sats,
}


@pytest.fixture(params=FRONT_ENDS)
def front_end(request):
    return FRONT_ENDS[request.param]


def test_row_06_two_amounts_that_differ_are_both_named(front_end):
    with raises_code(UsageError, "amounts-differ") as raised:
        front_end(line(1), "0.012btc")
    assert "120_000sat" in str(raised.value)
    assert "1_200_000sat" in str(raised.value)
    assert front_end(line(1), "120,000 sat") == 120_000


@pytest.mark.parametrize("arguments", [[f"bitcoin:{ADA}?amount=0.0012"], [ADA, "5000sat"]])
def test_row_06_all_funds_and_an_amount_differ(arguments):
    with raises_code(UsageError, "amounts-differ"):
        read(*arguments, everything=True)
    assert read(f"bitcoin:{ADA}?label=Ada", everything=True).payees == (Payee(SCRIPT, 0, "Ada"),)


def test_row_06_a_link_and_its_invoice_must_agree():
    with raises_code(UsageError, "amounts-differ"):
        read(f"bitcoin:?amount=0.0001&lightning={INVOICE}")


def test_row_08_a_required_parameter_is_named(front_end):
    for attempt in (
        lambda: read(line(2)),
        lambda: front_end(line(2), "0.0012btc"),
        lambda: read_grant_payee(line(2), Network.REGTEST, "--to", 0, 1),
        lambda: parse_payee(line(2), "regtest", "friends", ""),
    ):
        with raises_code(UsageError, "invalid-payment-link") as raised:
            attempt()
        assert "`req-until`" in str(raised.value)


@pytest.mark.parametrize(("number", "name"), [(1, ""), (3, "20% off"), (4, ""), (5, "")])
def test_row_22_sample_links_are_paid(number, name):
    assert read(line(number)).payees == (Payee(SCRIPT, 120_000, name),)
    assert Typed.read(line(number), "", NET) == Typed(ADA, SCRIPT, 120_000, name)
    assert parse_payee(line(number), "regtest", "friends", "").text == ADA


@pytest.mark.parametrize(
    ("link", "name"),
    [
        (f"BITCOIN:{ADA.upper()}?AMOUNT=0.0012&LABEL=Caf%C3%A9", "Café"),
        (f"bitcoin:{ADA}?label=Order #12&amount=.0012#top", "Order #12"),
        (f"bitcoin:{ADA}?label=C++%0A%26%20co&amp;amount=0.0012000000", "C++ & co"),
        (f" bitcoin://{ADA}/?req-amount=0.0012&&pop=app%3a&sp=x&lno=y\n", ""),
        (f"bitcoin:?BCRT={ADA}&bcrt={BEN}&amount=0.0012", ""),
        (f"bitcoin:{ADA}?amount=0.0012&lightning={INVOICE}", ""),
    ],
)
def test_row_22_other_links_are_paid(link, name):
    assert read(link).payees == (Payee(SCRIPT, 120_000, name),)


@pytest.mark.parametrize("query", ["", "?", "?amount=", "?amount=0.00"])
def test_row_22_a_link_may_leave_the_amount_to_the_payer(front_end, query):
    assert front_end(f"bitcoin:{ADA}{query}", "5000sat") == 5_000


def test_row_22_a_links_invoice_is_paid():
    only, both = f"bitcoin:?lightning={INVOICE.upper()}", f"bitcoin:{ADA}?amount=0.0012&lightning={INVOICE}"
    assert read(only).invoice == read(both, prefer_invoice=True).invoice == INVOICE
    assert Typed.read(only, "", NET).to == INVOICE
    with raises_code(UsageError, "invalid-invoice"):
        read(f"bitcoin:{ADA}", prefer_invoice=True)


@pytest.mark.parametrize(
    ("link", "says"),
    [
        (f"bitcoin:{ADA}?amount=0,0012", "`0,0012`"),
        (f"bitcoin:{ADA}?amount=1e-3", "`1e-3`"),
        (f"bitcoin:{ADA}?amount=-1", "`-1`"),
        (f"bitcoin:{ADA}?amount=0.000012345", "8 decimals"),
        (f"bitcoin:{ADA}?amount=21000001", "total supply"),
        (f"bitcoin:{ADA}?amount=1&Amount=2", "`1` and `2`"),
        (f"bitcoin:{ADA}?REQ%2Dpop=app", "`req-pop`"),
        ("bitcoin:?amount=1", "no address"),
        ("bitcoin:?sp=sp1q&r=x", "silent payment address (BIP 352) and a payment request"),
    ],
)
def test_row_22_a_faulty_link_is_explained(front_end, link, says):
    with raises_code(UsageError, "invalid-payment-link") as raised:
        front_end(link, "5000sat")
    assert says in str(raised.value)


def test_row_23_an_unsupported_kind_of_address_is_named(front_end):
    with pytest.raises(UsageError, match=r"is a silent payment address.*ask the payee for") as raised:
        front_end(line(6), "5000sat")
    assert "assent label" not in str(raised.value)


def test_a_lightning_address_is_paid_only_by_itself():
    assert read(line(7), "5000sat").msat == 5_000_000
    with pytest.raises(UsageError, match="pay it by itself"):
        read(ADA, "5000sat", line(7), "5000sat")


def test_a_payee_is_named_by_the_link_or_else_by_its_label():
    names = {ADA: "ada@shop.example"}
    for payee in (ADA.upper(), f"bitcoin:{ADA}", "ada@shop.example"):
        assert read(payee, "5000sat", names=names).payees == (Payee(SCRIPT, 5_000, "ada@shop.example"),)
    assert read(f"bitcoin:{ADA}?label=Acme", "5000sat", names=names).payees[0].name == "Acme"


def test_a_label_does_not_stand_in_for_a_damaged_link():
    link = f"bitcoin:{ADA[:-1]}"
    with raises_code(UsageError, "unknown-payee"):
        read(link, "5000sat", names={BEN: link})


@pytest.mark.parametrize("amount", ["500.000sat", "1,500btc", "5000", "5 mBTC"])
def test_no_front_end_guesses_an_amount(front_end, amount):
    with raises_code(UsageError, "invalid-amount"):
        front_end(ADA, amount)


def test_a_long_label_is_cut_to_fit_a_request():
    assert Typed.read(f"bitcoin:{ADA}?label={'x' * 999}", "5000sat", NET).name == "x" * 255


def test_a_phones_keypad_may_have_only_a_comma():
    assert Typed.read(ADA, "0,005btc", NET).sats == 500_000


@given(st.integers(1, 21 * 10**14))
def test_every_amount_is_read_exactly(sats):
    btc = f"{sats // 10**8}.{sats % 10**8:08}"
    for text in (f"{sats}sat", f"{sats:,} sats", f"{btc} BTC", f"{btc.replace('.', ',')} btc"):
        assert amount_sats(text, "", decimal_comma=True) == sats
    assert Typed.read(f"bitcoin:{ADA}?amount={btc}", "", NET).sats == sats
