"""Text in the books stays text in a spreadsheet, and a program gets it back unchanged.

With `ASSENT_SOFFICE` set to LibreOffice's program, a real spreadsheet reads the cells too.
"""

import csv
import os
import re
import subprocess
from xml.etree import ElementTree

import pytest
from hypothesis import given
from hypothesis import strategies as st

from assent._client.books.cells import csv_line, escape

FORMULAS = [
    "=1+1",
    "+1",
    "-1+2",
    "@SUM(1)",
    "\t=1",
    "\r=1",
    "  =1+1",
    "\u3000=1",
    "＝1+1",
    "＋1",
    "－1",
    "＠A1",
    "\u200b=1",
]
VALUES = [
    "007",
    "1E5",
    "12e34567",
    "1" * 32,
    "1,5",
    "(5)",
    "$5",
    "5%",
    "1/2",
    "12:30 PM",
    "Mar 1",
    "1-Sept",
    "TRUE",
    "#N/A",
]
PLAIN = [
    "order-1042",
    "key0",
    "e1",
    "3f2a" * 8,
    "Müller & Söhne",
    "日本",
    'say "hi", Ann',
    "a=b",
    "May",
    "a; b\nc",
]


def unescape(cell: str) -> str:
    """Undo the escaping as docs/guides/keep-the-books.md says."""
    return re.sub(r"(^|[;\t\r\n])'", r"\1", cell)


@pytest.mark.parametrize("text", [*FORMULAS, *VALUES, "'quoted", "２０２６"])
def test_text_that_a_spreadsheet_would_interpret_gets_an_apostrophe(text):
    assert escape(text).startswith("'")
    assert unescape(escape(text)) == text


def test_other_text_is_unchanged():
    assert list(map(escape, PLAIN)) == PLAIN


def test_no_formula_follows_a_character_at_which_another_locale_splits():
    assert escape('a;=1+1;"=2\n@A1\tb') == "a;'=1+1;'\"=2\n'@A1\tb"


def test_control_characters_cannot_reach_a_terminal():
    assert escape("a\x1b[2J\x00\u202e") == r"a\x1b[2J\x00\u202e"


def test_a_long_text_that_is_nearly_a_date_does_not_make_the_search_exponential():
    assert escape("june " * 99 + "x1") == "june " * 99 + "x1"


@given(st.lists(st.text(st.sampled_from("'=+-@;,\"\t\r\n 1e＝ä")), min_size=2, max_size=3))
def test_a_csv_reader_recovers_any_text(texts):
    [row] = csv.reader([csv_line(map(escape, texts))], strict=True)
    assert list(map(unescape, row)) == texts


@pytest.mark.skipif(
    "ASSENT_SOFFICE" not in os.environ, reason="set ASSENT_SOFFICE to read the cells with LibreOffice"
)
@pytest.mark.parametrize("separators", ["44", "44/59/9"])
def test_libreoffice_finds_only_text_and_our_numbers(tmp_path, separators):
    texts = [*FORMULAS, *VALUES, *PLAIN, "a;=1+1"]
    lines = (csv_line(["-2100000000000000", escape(text)]) for text in texts)
    (tmp_path / "cells.csv").write_bytes("".join(["\ufeff", *lines]).encode())
    options = (
        f"--infilter=CSV:{separators},34,76,1,,1033,false,true"  # with the detection of dates and amounts
    )
    profile = f"-env:UserInstallation={(tmp_path / 'profile').as_uri()}"
    command = [
        os.environ["ASSENT_SOFFICE"],
        profile,
        "--headless",
        options,
        "--convert-to",
        "fods",
        "cells.csv",
    ]
    subprocess.run(command, cwd=tmp_path, check=True, capture_output=True)
    found = [
        {name.rpartition("}")[2]: value for name, value in cell.items()}
        for cell in ElementTree.parse(tmp_path / "cells.fods").iterfind(".//{*}table-cell")
    ]
    expected = [("float", "-2100000000000000"), ("string", None)] * len(texts)
    assert [(cell["value-type"], cell.get("value")) for cell in found] == expected
    assert not any("formula" in cell for cell in found)
    assert "Müller &amp; Söhne" in (tmp_path / "cells.fods").read_text()
