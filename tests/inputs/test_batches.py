"""A spreadsheet's export is read as it is, and an ambiguous one pays nobody."""

from pathlib import Path
from types import SimpleNamespace

import pytest
from inputs.user_inputs import user_input
from worlds.pairings import raises_code

from assent._client.parsing.entries import MAX_PAYEES
from assent._client.parsing.payees import read_payees
from cluster.errors import ConfigError, UsageError
from cluster.io.settings import payee_files
from cluster.protocol.inputs.text import MAX_LINES, MAX_WARNINGS
from taproot import (
    MAX_OUTPUTS,
    Coin,
    Network,
    OutPoint,
    Payment,
    PublicWallet,
    WalletPath,
    address_to_script,
    read_spend,
    script_to_address,
)
from taproot.choose import Terms, spend

NET = Network.REGTEST
ADA = "bcrt1q757psqtrwz2n0pmjxnzva5vx9rcwkn2x05088g"
BEN = "bcrt1q3n0cz864qugrtnkt5dcapkdpvzvq6ucdlyurhj"
BOTH = [(ADA, 150_000), (BEN, 160_000)]
NO_LABELS = SimpleNamespace(name_of=lambda script: None)


@pytest.fixture
def saved(tmp_path):
    """Return a function that saves a file, in which `@A` and `@B` stand for the two addresses."""

    def save(text: str, encoding: str = "utf-8") -> Path:
        path = tmp_path / "list.csv"
        path.write_bytes(text.replace("@A", ADA).replace("@B", BEN).encode(encoding))
        return path

    return save


def read(path, **options):
    return read_payees([], NET, NO_LABELS, batch=path, **options)


def paid(path):
    return [(script_to_address(payee.script, NET), payee.sats) for payee in read(path).payees]


def refusal(path, code):
    with raises_code(UsageError, code) as raised:
        read(path)
    return str(raised.value)


def test_row_05_an_apostrophe_quotes_nothing():
    payees = read(user_input("apostrophes.csv")).payees
    assert [(payee.name, payee.sats) for payee in payees] == [
        ("'t Hart", 150_000),
        ("Two Sisters'", 160_000),
        ("Cleo", 170_000),
    ]


def test_row_07_a_repeated_row_is_refused_with_both_lines():
    assert "line 4: repeats line 2" in refusal(user_input("row-twice.csv"), "repeated-row")


def test_row_07_a_commented_out_row_is_refused():
    assert "line 3" in refusal(user_input("row-commented-out.csv"), "commented-out-row")


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("address,amount\n@A,1000sat\n@B,1000sat\n@A,2000sat\n", ["line 4", "line 2"]),
        ("address,amount,name\n@A,1000sat,May\n@A,1000sat,June\n", ["line 3", "line 2"]),
        ("no,address,amount\n#1,@A,1000sat\n2,@B,1000sat\n", ["line 2"]),
        ("name,address,amount\nAda,@A,1000sat\nBen,,\n", ["line 3"]),
        ("address,amount\n@A,1000sat\n@B,1000sat\n,2000sat\n", ["line 4"]),
    ],
)
def test_row_07_a_doubtful_row_gets_a_warning_with_its_lines(saved, text, lines):
    [warning] = read(saved(text)).warnings
    assert all(line in warning for line in lines)


@pytest.mark.parametrize("name", ["unit-in-header.csv", "no-header.csv", "sep-and-total.csv", "wages.csv"])
def test_row_19_ordinary_exports_are_read(name):
    assert paid(user_input(name)) == BOTH
    assert read(user_input(name)).warnings == ()


@pytest.mark.parametrize(
    "text",
    [
        "Wages for May,,\n,,\nName,Bitcoin Address,Amount in BTC\nAda,@A,0.0015\n,,\nBen,@B,.0016\nTotal:,,0.0031\n",
        "Name;Adresse;Betrag (BTC)\r\nDoe, Ada;@A;0,0015\r\nBen;@B;0,001600000\r\nSumme;;0,0031\r\n",
        "address;amount_sats\n@A;150.000,00\n@B;160 000\n",
        'address,amountSat\n@A,"150,000"\n@B,160’000\n',
        "address\tsats\r@A\t150000\r@B\t160000.00\r",
        "address,amount,unit\n@A,150000,sat\n@B,0.0016,BTC\n",
        "address,amount (sat),amount (BTC),amount (USD)\n@A,150000,0.0015,90\n@B,160000,0.0016,96\n",
        '#,address,amount,note\n#1,@A,150000sat,"two\nlines, and ""more"""\n#2,@B,160000sat,5" disk\n',
        '# wages, "May\naddress,amount\n@A,150000sat\n# new staff\naddress,amount\n@B,160000sat\n',
        '"address" , "amount"\n"@A" , "150,000 sat" \n="@B"\u200b,BTC 0.0016\n',
        "'address','amount'\n'@A','150000sat'\n'@B','160000sat'\n",
        "Ada;@A;0,0015 btc\nBen;@B;160000sat\n",
        "bitcoin:@A?amount=0.0015\nbitcoin:@B?amount=0.0016,160000sat\n",
        "address,amount\nbitcoin:@A?amount=0.0015,\n@B,160000sat,a note, with a comma\n",
        "address,amount\n@A,150000sat\nSubtotal,150000sat\n@B,160000sat\nSubtotal,160000sat\nTotal,310000sat",
    ],
)
def test_row_19_other_layouts_are_read(saved, text):
    assert paid(saved(text)) == BOTH
    assert len(read(saved(text)).warnings) == ("(USD)" in text or "note" in text)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_row_19_names_survive_each_encoding(saved, encoding):
    path = saved('name\taddress\tamount\r\n"Zoë\r\nO’Neill"\t@A\t150000sat\r\n', encoding)
    assert [payee.name for payee in read(path).payees] == ["Zoë O’Neill"]


@pytest.mark.parametrize(
    ("text", "code", "says"),
    [
        ('address,amount\n@A,"1,000 btc"\n', "invalid-amount", "line 2: `1,000 btc` is ambiguous"),
        ("address;amount (BTC)\n@A;1,000\n", "invalid-amount", "line 2: `1,000` is ambiguous"),
        ("address,amount (sat)\n@A,1.000\n", "invalid-amount", "line 2: `1.000` is not a whole number"),
        ("address,amount\n@A,150000\n", "invalid-amount", "line 2: `150000` has no unit"),
        ("@A,0.0015\n", "invalid-amount", "line 1: `0.0015` has no unit"),
        ("address,amount (sat)\n@A,1.5E+05\n", "invalid-amount", "scientific notation"),
        ("address,amount (sat)\n@A,-1500\n", "invalid-amount", "more than zero"),
        ("address,amount (sat)\n@A,2 btc\n", "invalid-amount", "in a column of sat"),
        ("address,amount (btc),currency\n@A,2,USD\n", "invalid-amount", "unknown unit `USD`"),
        ("address,amount\n@A,\n", "invalid-amount", "line 2: no amount"),
        ("address,amount (mBTC)\n@A,2\n", "invalid-batch", "line 1: no column is named amount"),
        ("address,amount (USD)\n@A,2\n", "invalid-batch", "line 1: no column is named amount"),
        ("address,amount (sat)\n@A,950,000\n", "invalid-batch", "line 2: `950,000` may be"),
        ("address,amount (sat),note\n@A,950,000\n", "invalid-batch", "line 2: `950,000` may be"),
        ("address,amount (btc),note\n@A,1,5\n", "invalid-batch", "line 2: `1,5` may be"),
        ("@A,0,0015 btc\n", "invalid-batch", "line 1: `0,0015 btc` may be"),
        ("@A,1,500 sat\n", "invalid-batch", "line 1: `1,500 sat` may be"),
        ("@A,@B,1500sat\n", "invalid-batch", "line 1: has 2 addresses"),
        ("@A,1500sat\naddress,amount\n@B,1500sat\n", "invalid-batch", "line 1: an address is above"),
        ('name,address,amount\n"Ada,@A,1500sat\nBen",@B,1500sat\n', "invalid-batch", "line 2: a quote"),
        ("address,address,amount\n@A,@B,1500sat\n", "invalid-batch", "line 1: 2 columns"),
        ("whom,how much\n@A,1500sat\n", "invalid-batch", "line 1: has no address"),
        ("name,address,amount\n,,(BTC)\nAda,@A,1\n", "invalid-batch", "line 2: is a row of units"),
        ("name,address,amount\n,,$\nAda,@A,1\n", "invalid-batch", "line 2: is a row of units"),
        ("name,address,amount,unit\nAda,,1,BTC\n", "invalid-address", "line 2: the address is missing"),
        pytest.param("@A" + "#" * 20_000 + "&,1sat", "invalid-batch", "line 1 is longer than", id="long"),
        pytest.param(
            "@A,1sat\n" + ",\r" * MAX_LINES, "invalid-batch", "more than 1,100,000 lines", id="many"
        ),
        ('[\n {"address": "@A"}]', "invalid-batch", "this is JSON"),
        ("address,amount\nDvořák,1500sat\n", "invalid-address", "`Dvořák` is not"),
        (f"address,amount\n{ADA[:-1]}\u0430,1500sat\n", "invalid-address", "\\u0430` is not"),
        ("PK\x03\x04", "invalid-batch", "save it as CSV"),
        ("address,amount\n", "invalid-batch", "has no payees"),
        ("name,address,amount\nAda,@A,1500sat\nBen;@B;1500sat\n", "invalid-address", "line 3"),
        ("name,address,amount\nAda,@A,1500sat\nBen,,1500sat\n", "invalid-address", "line 3"),
        ('note,address,amount\n"a\nb",@A,1500sat\nc,@Bq,1500sat\n', "invalid-address", "line 4"),
        ("address,amount\n@A,1500sat\nTotal,1600sat\n", "total-differs", "line 3: the total is 1_600sat"),
        ("address,amount\n@A,1500sat\n,1500sat\n", "invalid-address", "line 3"),
        ("address,amount\n@A,1500sat\n@B,1500sat\n,1600sat\n", "total-differs", "line 4"),
        ("address,amount\nbitcoin:@A?amount=0.1,1500sat\n", "amounts-differ", "line 2"),
        ("address,amount (sat),amount (btc)\n@A,1500,0.1\n", "amounts-differ", "line 2"),
        ("address,amount\n@A,1500sat\n#@B,1500sat\n", "commented-out-row", "line 3"),
        ('name,address,amount\n"# Ben, left",@B,1500sat\n', "commented-out-row", "line 2"),
        ("@A,1500sat\n@A , 1500sat,\n", "repeated-row", "line 2: repeats line 1"),
    ],
)
def test_row_19_an_ambiguous_file_is_refused_with_the_line_and_the_cause(saved, text, code, says):
    assert says in refusal(saved(text), code)


@pytest.mark.parametrize(
    ("name", "encoding"), [("Łukasz", "cp1250"), ("Иван", "cp1251"), ("山田", "shift-jis")]
)
def test_no_name_is_garbled_by_a_guess_at_the_encoding(saved, name, encoding):
    path = saved(f"name,address,amount\n{name},@A,1500sat\n", encoding)
    assert "line 2 is not UTF-8 text; save it as UTF-8 (in Excel: CSV UTF-8)" in refusal(
        path, "invalid-batch"
    )


def test_utf_16_is_refused_like_any_other_encoding(saved):
    assert "save it as UTF-8" in refusal(saved("@A,1500sat\n", "utf-16"), "invalid-batch")


def test_a_column_that_is_not_read_is_named(saved):
    [warning] = read(saved("Nr;Empfänger;Adresse;Betrag (BTC);Notiz\n1;Ada;@A;0,1;\n")).warnings
    assert "line 1: the column `Empfänger` is not read" in warning


def test_rows_of_text_give_few_warnings_and_displace_no_other(saved):
    text = "address,amount,name\n@A,1000sat\n" + ",,x\n" * 300 + "@B,1000sat\n,2000sat\n"
    first, *left_out, last = read(saved(text)).warnings
    assert "read as the total" in first
    assert len(left_out) == MAX_WARNINGS and "(200 more)" in last


def test_row_20_dust_is_named_by_its_line():
    assert "line 3: 160sat" in refusal(user_input("one-too-small.csv"), "dust-output")


@pytest.mark.parametrize(
    "name", ["staff-numbered.csv", "staff-from-a-sheet.csv", "sep-and-total.csv", "no-header.csv"]
)
def test_row_21_a_policy_reads_the_same_files(name):
    assert payee_files.read_payees(user_input(name), NET) == {
        address_to_script(text, NET) for text in (ADA, BEN)
    }


@pytest.mark.parametrize("comment", ["# Ben,@B", "#Ben,@B", "  # 102,@B", "#2026-05-01,@B", "#,@B"])
def test_row_21_a_policy_allows_no_payee_that_is_commented_out(saved, comment):
    path = saved(f"name,address\nAda,@A\n{comment}\n")
    assert payee_files.read_payees(path, NET) == {address_to_script(ADA, NET)}


def test_row_21_a_policy_refuses_a_quote_that_hides_a_payee(saved):
    with pytest.raises(ConfigError, match="line 2: a quote"):
        payee_files.read_payees(saved('name,address\n"Ada,@A\nBen",@B\n'), NET)


def payroll(count, prefix=b"\x00\x14"):
    scripts = (prefix + number.to_bytes(prefix[1], "big") for number in range(count))
    return "address,amount\n" + "".join(f"{script_to_address(script, NET)},1000sat\n" for script in scripts)


@pytest.mark.parametrize("count", [MAX_PAYEES + 1, 20_000])
def test_row_25_too_many_payees_are_refused_before_an_address_is_decoded(saved, monkeypatch, count):
    monkeypatch.setattr("assent._client.parsing.batch.payee_or_wallet", None)
    text = refusal(saved("address,amount\n" + "@A,1000sat\n" * count), "batch-too-large")
    assert f"{count:,} payees" in text
    assert "3,199" in text


def signed_size(payees):
    """Return the vsize and the outputs of a payment with one input and change, as a node reads its request."""
    key = bytes.fromhex("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798")
    wallet = PublicWallet.of_key(NET, key, bytes(32))
    coin = Coin(OutPoint(b"\x01" * 32, 0), 10**8, WalletPath(0, 0))
    outputs = [Payment(payee.script, payee.sats) for payee in payees]
    request = read_spend(spend(Terms(wallet, 1_000, WalletPath(1, 0)), [coin], outputs).psbt, wallet)
    return request.signed_vsize, len(request.outputs)


def test_row_25_the_most_payees_fill_a_request(saved):
    vsize, outputs = signed_size(read(saved(payroll(MAX_PAYEES))).payees)
    assert outputs == MAX_OUTPUTS
    assert vsize <= 100_000


def test_row_25_fewer_long_addresses_fit_a_standard_transaction(saved):
    vsize, _ = signed_size(read(saved(payroll(2_322, b"\x00\x20"))).payees)
    assert 100_000 - 43 < vsize <= 100_000
    assert "at most 2,322" in refusal(saved(payroll(2_323, b"\x00\x20")), "batch-too-large")


def test_the_first_bad_row_says_how_many_further_rows_are_bad(saved):
    text = "address,amount\n@A,lots\n@B,1 btc\nnowhere,1 btc\n@A,2 bct\ntotal,9 btc\n"
    with pytest.raises(UsageError, match=r"line 2: .*; 2 further rows are bad, on lines 4, 5$"):
        read(saved(text))
    for alone in ("address,amount\n@A,lots\n@B,1 btc\n", "address,cost\n@A,1 btc\n@B,1 btc\n"):
        with pytest.raises(UsageError) as raised:
            read(saved(alone))
        assert "further" not in str(raised.value)


def test_further_bad_rows_are_counted_however_their_errors_start(saved, monkeypatch):
    monkeypatch.setattr(
        "assent._client.parsing.batch.UsageError.__str__", lambda error: f"oh: {error.args[0]}"
    )
    with pytest.raises(UsageError, match="1 further row is bad, on line 3"):
        read(saved("address,amount\n@A,lots\n@B,more\n"))
