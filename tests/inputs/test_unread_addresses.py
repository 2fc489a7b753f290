# tier: quick
"""No valid address in a file is dropped in silence, and one that was copied with spaces or marks is read."""

import base64
import re
from hashlib import sha256
from types import SimpleNamespace

import pytest
from worlds.pairings import raises_code

from assent._client.parsing.payees import listed_payees, read_payees, uploaded_payees
from assent._device.policies.allow_payee import parse_payee
from cluster.errors import UsageError
from cluster.features.phone.device.chosen_files import review_files
from cluster.features.phone.device.wallet.typed import Typed
from cluster.io.settings.payee_files import parse_payees, with_payee_lists
from cluster.protocol.inputs import unread_addresses
from taproot import Network, address_to_script, script_to_address

NET = Network.REGTEST
ADA = "bcrt1q757psqtrwz2n0pmjxnzva5vx9rcwkn2x05088g"
BEN = "bcrt1q3n0cz864qugrtnkt5dcapkdpvzvq6ucdlyurhj"
OLD = "mipcBbFg9gMiCh81Kj8tqqdgoZub1ZJRfn"
NO_LABELS = SimpleNamespace(
    name_of=lambda script: None, was_removed=lambda name: False, addresses_named=lambda name: []
)


def grouped(address, between=" "):
    return between.join(address[at : at + 4] for at in range(0, len(address), 4))


def content(text):
    return text.replace("@A", ADA).replace("@B", BEN).encode()


def pairs(payees):
    return [(script_to_address(payee.script, NET), payee.sats) for payee in payees]


def batch(text):
    _, found = uploaded_payees(content(text), "f.csv", NET)
    return pairs(found.payees), about_addresses(found.warnings)


def payee_file(text):
    warnings = []
    scripts = parse_payees(content(text), "f.csv", NET, warnings.append)
    return {script_to_address(script, NET) for script in scripts}, about_addresses(warnings)


def about_addresses(warnings):
    return [warning for warning in warnings if not re.search("columns? .* not read", warning)]


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("address,amount\n@A,5000 sat,@B,6000 sat\n", 2),
        ("address,amount,name\n@A,5000 sat,Ada@B,6000 sat,Ben\n", 2),
        (f"address,amount\n@A,5000 sat,{grouped(BEN)}\n", 2),
        ("address,amount\n@A,5000 sat,bitcoin:@B?amount=1\n", 2),
        ("# @B,6000 sat\naddress,amount\n@A,5000 sat\n", 1),
        (f"address,amount\n@A,5000 sat\n#{grouped(BEN)},6000 sat\n", 3),
    ],
)
def test_a_batch_names_the_line_of_an_address_that_it_does_not_pay(text, line):
    paid, [warning] = batch(text)
    assert paid == [(ADA, 5000)]
    assert f"line {line} " in warning
    assert BEN in warning


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (f"{OLD}\n@A,@B\n", 2),
        (f"name,address\n#1 Plumbing,@B\nAda,@A\nOld,{OLD}\n", 2),
        (f"{OLD}\n@A # was @B\n", 2),
        (f"# @B\naddress\n@A\n{OLD}\n", 1),
        (f"name,address\nAda,@A\nOld,{OLD}\nTotal Gas,{grouped(BEN)}\n", 4),
    ],
)
def test_a_payee_file_loads_and_names_the_line_of_an_address_that_it_does_not_list(text, line):
    listed, [warning] = payee_file(text)
    assert listed == {ADA, OLD}
    assert f"line {line} " in warning
    assert BEN in warning


@pytest.mark.parametrize("cell", ["https://example.com/address/@A", BEN[:-1] + "q", "bc1q is a prefix"])
def test_the_payee_itself_and_an_invalid_address_cause_no_warning(cell):
    assert batch(f"address,amount,note\n@A,5000 sat,{cell}\n") == ([(ADA, 5000)], [])


def test_a_long_file_decodes_each_further_address_once_and_counts_the_lines_that_it_does_not_name(
    monkeypatch,
):
    decoded = []
    monkeypatch.setattr(unread_addresses, "read_payee", lambda text, network: decoded.append(text))
    scripts = (b"\x00\x20" + sha256(str(number).encode()).digest() for number in range(300))
    rows = "".join(f"{script_to_address(script, NET)},@B\n" for script in scripts)
    listed, warnings = payee_file(f"address,sender\n{rows}")
    assert (len(listed), len(decoded), len(warnings)) == (300, 300, 101)
    assert "200 more" in warnings[-1]


def test_the_page_gets_the_warnings_of_a_chosen_file(tmp_path):
    data = content("name,address\n#1 Plumbing,@B\nAda,@A\n")
    (tmp_path / "f.csv").write_bytes(data)
    old = (
        "schema: 1\nname: any\nnetwork: regtest\n"
        "limits: {fee: {max: 5_000sat, max_share: unlimited}, amount: {sent: unlimited}, velocity: unlimited}\n"
        "tiers: [{name: staff, when: {pays_only: [own]}, then: approve}]\n"
    )
    new, _ = with_payee_lists(
        old.replace("[own]", "[staff]") + "lists: {staff: ['file:f.csv']}\n", tmp_path, NET
    )
    change = SimpleNamespace(old_text=old, old_base="", text=new, base="")
    files = [{"name": "f.csv", "data": base64.b64encode(data).decode()}]
    [warning] = about_addresses(
        review_files({"files": files}, change, "regtest", lambda _: "")["file_warnings"]
    )
    assert BEN in warning


@pytest.mark.parametrize(
    "text",
    [
        "Address,Currency,Amount,BTC Amount\n@A,USD,100,0.001\n@B,BTC,0.002,\nTotal,,,0.003\n",
        "Address,Currency,Amount,Bitcoin amount\n@A,USD,100,0.001\n@B,EUR,180,0.002\nTotal,,280,0.003\n",
        "Address;Amount;Amount (sats)\n@A;$100;100000\n@B;180,50 EUR;200000\n",
    ],
)
def test_an_amount_in_another_currency_gives_way_to_the_column_in_bitcoin_with_one_warning(text):
    paid, warnings = batch(text)
    assert (paid, len(warnings)) == ([(ADA, 100_000), (BEN, 200_000)], 1)


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("Address,Currency,Amount (BTC)\n@A,USD,100\n", "invalid-amount"),
        ("Address,Currency,Amount,BTC Amount\n@A,USD,100,\n", "invalid-amount"),
        ("Address;Currency;Amount;BTC Amount\n@A;USD;100;100\n", "invalid-amount"),
        ("Address,Currency,Amount,BTC price\n@A,USD,100,95000\n", "invalid-amount"),
        ("Address;Currency;Amount;BTC Amount\n@A;BTC;0.001;0.002\n", "amounts-differ"),
        ("Address,Currency,Amount,BTC Amount,Note\n@A,USD,1,200,0.012\n", "invalid-batch"),
        ("Address,Currency,Amount,BTC Amount\n@A,USD,100,0.001\nTotal,USD,100,0.002\n", "total-differs"),
    ],
)
def test_no_amount_of_another_currency_is_paid_as_bitcoin(text, code):
    with raises_code(UsageError, code):
        batch(text)


@pytest.mark.parametrize(
    "row",
    [
        "100.00,USD,100",  # copied, not converted
        "$100,,100",
        '"1,200.50",USD,1200.5',
        '"12,50",EUR,12.5',
        "0.5,XBT,0.05",  # two amounts of bitcoin that differ
        "0.5,Bitcoin,0.05",
        "5 XBT,,0.05",
        "5,mBTC,0.05",
        "-100,USD,0.001",  # nothing is owed
        "($100),,0.001",
        "0.00,USD,0.001",
        "n/a,USD,0.001",
    ],
)
def test_only_a_converted_debt_gives_way_to_the_column_in_bitcoin(row):
    with pytest.raises(UsageError):
        batch(f"Address,Amount,Currency,BTC Amount\n@A,{row}\n")


@pytest.mark.parametrize("amount", ["$1,200", "USD 1,200"])
def test_half_of_a_split_amount_in_another_currency_is_not_paid(amount):
    with raises_code(UsageError, "invalid-batch"):
        batch(f"Address,Amount,Amount (sats),Note\n@A,{amount},15000\n")


@pytest.mark.parametrize(("header", "rate"), [("BTC", "97.25"), ("sats", "1030"), ("BTC", "0.0000103")])
def test_a_column_of_exchange_rates_pays_nobody(header, rate):
    """Both payees would get the same number of bitcoin, although one is owed 25 times as much as the other."""
    with raises_code(UsageError, "invalid-batch") as raised:
        batch(f"address,amount,{header}\n@A,$100,{rate}\n@B,$2500,{rate}\n")
    assert f"`{header}`" in str(raised.value) and "`amount (BTC)`" in str(raised.value)


@pytest.mark.parametrize(("owed", "renamed"), [("50", "amount (EUR)"), ("$50", "amount")])
def test_the_advised_names_make_the_file_payable(owed, renamed):
    with raises_code(UsageError, "invalid-batch") as raised:
        batch(f"address,amount,sats\n@A,{owed},55000\n")
    assert ("`amount (EUR)`" in str(raised.value)) == (renamed != "amount")
    [(_, paid_sats)], _ = batch(f"address,{renamed},amount (sat)\n@A,{owed},55000\n")
    assert paid_sats == 55_000


@pytest.mark.parametrize(
    "text",
    [
        "address,amount,currency,Bitcoin\n@A,100,USD,97.25\n",
        "address,amount,BTC value\n@A,$100,97.25\n",
        "address,amount (USD),sats\n@A,100,1030\n",
        "address,amount (USD),BTC value\n@A,100,97.25\n",
        "address,salary,BTC\n@A,100,97.25\n",
        "address,owed,in sats\n@A,R$ 500,1030\n",
        "address,owed,sats\n@A,80 euros,1030 sat\n",
        "address,salary,sats\n@A,Rs. 8000,12\n",
        "address,owed,sats\n@A,kr 900,95\n",
        "address,owed,BTC\n@A,100 US dollars,97.25\n",
        "address,owed,BTC\n@A,100 $ CAD,97.25\n",
        "@A,Fr. 100,1030 sat\n",
        "address,₹,sats/₹\n@A,8000,12\n",
        "@A;$100;1030 sat\n",
        "@A;0.5;300 sat\n",  # an amount and a fee
        "address,name,hours,amount (BTC)\n@A,Doe, Ada,37.5,0.01\n",
        "address,name,rate,amount (BTC),note\n@A,Doe, Ada,97.25,0.01,\n",
        "address;name;amount (BTC);rate\n@A;0.01;97.25\n",
    ],
)
def test_no_other_column_becomes_the_amount(text):
    with raises_code(UsageError, "invalid-batch"):
        batch(text)


def test_a_unit_does_not_outrank_another_currency():
    with raises_code(UsageError, "invalid-amount"):
        batch("address,amount,currency,unit\n@A,100,USD,BTC\n")


@pytest.mark.parametrize(
    "text",
    [
        "id,date,name,address,sats\n7,01.05.2026,Ada 2,@A,5000\n",
        "address,sats,BTC\n@A,5000,0.00005\n",
        "address,amount,unit,currency\n@A,5000,sat,BTC\n",
        "address,amount (USD),sats,amount (sat)\n@A,5,1000,5000\n",
        "address,hours,amount,note\n@A,40,5000 sat\n",
        "address,name,amount (sat),note\n@A,Ada,5000,May, June\n",
        "Ada,@A,5000 sat,invoice 17,2026-05-01\n",
    ],
)
def test_an_amount_without_a_rival_is_paid(text):
    assert batch(text) == ([(ADA, 5000)], [])


def test_an_amount_with_its_own_unit_is_paid_whatever_the_other_columns_say():
    assert batch("Address,Currency,Amount,BTC\n@A,USD,5000 SAT,0.5\n") == ([(ADA, 5000)], [])


@pytest.mark.parametrize("postal", ["Address", "Recipient address"])
def test_a_postal_address_gives_way_to_the_column_that_names_bitcoin(postal):
    text = f"{postal},Bitcoin address,Amount\n1 Main St,@A,5000 sat\n"
    assert batch(text) == ([(ADA, 5000)], [])
    assert payee_file(text) == ({ADA}, [])


def test_a_column_named_address_that_has_addresses_is_still_the_one_that_is_paid():
    paid, [warning] = batch("Address,Bitcoin address,Amount\n@A,@B,5000 sat\n")
    assert (paid, BEN in warning) == ([(ADA, 5000)], True)


@pytest.mark.parametrize("address", [ADA, OLD])
@pytest.mark.parametrize(
    "copy", [grouped, lambda text: f"\u202a{text}\u202c", lambda text: grouped(text, "\u00ad\u202f")]
)
def test_every_reader_takes_an_address_with_spaces_or_marks(address, copy):
    text, wanted = copy(address), [(address, 5000)]
    assert pairs(read_payees([text, "5000sat"], NET, NO_LABELS).payees) == wanted
    assert pairs(listed_payees([(text, 5000, "")], NET, NO_LABELS)) == wanted
    assert Typed.payee(text, NET).script == address_to_script(address, NET)
    assert parse_payee(text, "regtest", "", "").text == address
    assert batch(f"Ada,{text},5000 sat\n") == (wanted, [])
    assert payee_file(f"{text}\n") == ({address}, [])


def test_groups_without_quotes_are_joined_and_the_amount_is_not():
    words = f"{grouped(ADA)} 5000 sat {grouped(BEN)} 6000 sat".split()
    assert pairs(read_payees(words, NET, NO_LABELS).payees) == [(ADA, 5000), (BEN, 6000)]


def test_groups_with_a_wrong_checksum_are_refused():
    with raises_code(UsageError, "invalid-address"):
        listed_payees([(grouped(ADA[:-1] + "q"), 5000, "")], NET, NO_LABELS)
