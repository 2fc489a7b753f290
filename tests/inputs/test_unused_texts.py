# tier: quick
"""Whatever a link or a file says is used, or named in a warning."""

import json
import time

import pytest
from btclib_wallet.bolt11 import Bolt11Invoice

from assent._client.parsing.link_texts import link_note, link_warnings
from assent._client.parsing.payees import uploaded_payees
from cluster.io.settings.payee_files import parse_payees
from cluster.io.walletdb.bip329 import LabelFile
from taproot import Network

NET = Network.REGTEST
ADA = "bcrt1q757psqtrwz2n0pmjxnzva5vx9rcwkn2x05088g"
BEN = "bcrt1q3n0cz864qugrtnkt5dcapkdpvzvq6ucdlyurhj"
LINK = f"bitcoin:{ADA}?amount=0.001"
TXID = "ab" * 32
INVOICE = Bolt11Invoice.sign(
    7, "regtest", int(time.time()), bytes(32), bytes(32), amount_msat=100_000_000, description="tea"
).to_invoice()


def warnings_of(link, name="", note="", **options):
    return link_warnings([(link, name)], link_note([link], note), NET, **options)


def test_the_message_of_the_only_link_is_the_note_unless_one_is_given():
    link = f"{LINK}&message=Order%2012%0Atea"
    assert link_note([link], "") == "Order 12 tea"
    assert link_note([link], "mine") == "mine"
    assert link_note([link, BEN], "") == ""


@pytest.mark.parametrize(
    "link",
    [ADA, f"bitcoin:{ADA}", f"{LINK}&", f"{LINK}&label=Ada&req-message=tea", f"{LINK}&lightning={INVOICE}"],
)
def test_a_link_of_which_all_is_used_gets_no_warning(link):
    assert warnings_of(link) == []


@pytest.mark.parametrize(
    ("more", "options", "named"),
    [
        ("message=tea", {"note": "mine"}, "`tea`"),
        ("message=" + "x" * 501, {}, "cut to the 500"),
        ("label=Shop", {"name": "Ada"}, "`Shop`"),
        ("label=Shop", {"by_lightning": True}, "`Shop`"),
        ("label=" + "x" * 256, {}, "cut to 255"),
        ("pj=https://example.com/pj&pjos=0", {}, "`pj` (payjoin), `pjos`"),
        ("&".join(f"k{n}=1" for n in range(9)), {}, "and 4 more"),
        (f"bcrt={BEN}", {}, "only the first is paid"),
        ("lightning=lnbcrt1broken", {}, "`lightning` is ignored"),
        ("lno=lno1broken", {}, "`lno` is ignored"),
        (f"lightning={INVOICE}&lightning=other", {}, "several times"),
    ],
    ids=range(11),
)
def test_an_unused_part_of_a_link_gets_one_warning(more, options, named):
    [warning] = warnings_of(f"{LINK}&{more}", **options)
    assert named in warning


def test_a_warning_carries_no_control_characters():
    warnings = warnings_of(f"{LINK}&message=%1B[2J&%1Bc=1&label=%E2%80%AEa", name="b\x07", note="mine")
    assert len(warnings) == 3
    assert all(warning.isprintable() for warning in warnings)


@pytest.mark.parametrize(
    ("text", "named"),
    [
        (f"address,amount,date\n{ADA},1000sat,2030-01-01\n", "column `date`"),
        (f"no,address,amount\n4711,{ADA},1000sat\n", "column `no`"),
        (f"address,amount\n{ADA},1000sat,for May\n", "column 3 (with `for May`)"),
        (f"address,,amount\n{ADA},for May,1000sat\n", "column 2 (with `for May`)"),
        (f"{ADA},1000sat,Ada,for May\n", "column 4 (with `for May`)"),
        (f"address,name\n{LINK}&label=Shop,Ada\n", "line 2: the link's label `Shop`"),
        (f"address\n{LINK}&message=tea\n", "line 2: the link's message is not stored: `tea`"),
        (f"address,amount,name\n{ADA},1000sat,{'x' * 256}\n", "line 2: the name"),
    ],
    ids=range(8),
)
def test_an_unused_part_of_a_batch_gets_one_warning(text, named):
    [warning] = uploaded_payees(text.encode(), "f.csv", NET)[1].warnings
    assert named in warning


def test_a_column_that_counts_the_rows_gets_no_warning():
    text = f"Pos,address,amount\n1,{ADA},1000sat\n2,{BEN},1000sat\n"
    assert uploaded_payees(text.encode(), "f.csv", NET)[1].warnings == ()


@pytest.mark.parametrize(
    ("text", "named"),
    [(f"address,limit\n{ADA},5000sat\n{BEN},1sat\n", "`limit`"), (f"{BEN}\n{LINK}\n", "line 2")],
)
def test_a_payee_file_says_that_it_sets_no_amounts(text, named):
    warnings = []
    assert len(parse_payees(text.encode(), "f.csv", NET, warnings.append)) == 2
    [warning] = warnings
    assert named in warning


@pytest.mark.parametrize(
    ("records", "line", "named"),
    [
        ([{"type": "addr", "ref": ADA, "label": "a", "spendable": False}], 1, "freezes nothing"),
        ([{"type": "tx", "ref": TXID, "label": "a", "fee": 1}] * 3, 1, "`fee`"),
        ([{"type": "xpub", "ref": "x", "label": "a"}] * 3, 1, "type xpub"),
        ([{"type": "addr", "ref": ADA, "label": label} for label in "ab"], 2, "replaces the label `a`"),
        ([{"type": "output", "ref": f"{TXID}:0", "label": "a"}], 1, "replaces the label `old`"),
    ],
)
def test_an_unused_part_of_a_label_file_gets_one_warning(records, line, named):
    file = LabelFile({}, set(), lambda kind, ref: "old" if kind == "output" else "")
    for number, record in enumerate(records, 1):
        file.read(number, json.dumps(record))
    [warning] = file.result().warnings
    assert warning.line == line
    assert named in warning.reason
