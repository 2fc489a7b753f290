"""What the last release's manual shows keeps working, unless a line of the changelog names the break."""

import json
import re

import pytest
from stored import command_table, offered_names
from stored.archives import ROOT
from stored.interfaces.record import FOLDER

from assent.cli.commands import _assent
from tools.errors_doc import all_codes

NEWEST_CHANGES = (ROOT / "CHANGELOG.md").read_text().split("\n## ")[1]


def unexcused(breaks, changes=NEWEST_CHANGES):
    """Return the breaks of which no line has all names in backticks. Each break has its own names in backticks."""

    def names_in(text):
        return {name for code in re.findall(r"`(.+?)`", text) for name in re.findall(r"[\w-]+", code)}

    lines = [names_in(line) | {"assent"} for line in changes.splitlines()]
    return [text for text in breaks if not any(names_in(text) <= line for line in lines)]


def test_every_command_and_option_is_kept():
    released = json.loads((FOLDER / "commands.json").read_text())
    assert unexcused(command_table.taken_away(released, command_table.table_of(_assent, "assent"))) == []


def test_every_python_name_imports_and_takes_the_same_calls():
    released = json.loads((FOLDER / "names.json").read_text())
    assert unexcused(offered_names.taken_away(released, offered_names.table_of(list(released)))) == []


def test_every_name_that_the_manual_shows_today_imports():
    names = offered_names.offered()
    assert {"cluster.wallets.backup:read_backup", "assent:Waiting", "assent:Node.approve"} <= set(names)
    table = offered_names.table_of(names)
    assert list(table) == names
    assert "key" in table["assent:Wallet.pay"]["required"]


def test_every_error_code_is_kept():
    gone = set((FOLDER / "error-codes.txt").read_text().split()) - all_codes()
    assert unexcused(f"`{code}` is gone" for code in sorted(gone)) == []


def test_the_reference_finds_every_code_that_the_source_sets():
    files = [file for package in ("assent", "cluster") for file in (ROOT / package).rglob("*.py")]
    literals = {code for file in files for code in re.findall(r'(?<![\w-])code="([^"]+)"', file.read_text())}
    codes = all_codes()
    assert literals - codes == set()
    assert [code for code in codes if not re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)*", code)] == []


@pytest.mark.parametrize(
    ("changes", "is_excused"),
    [
        ("- `assent sign --tx` is gone.", True),
        ("- `assent sign` has lost `--tx`.", True),
        ("- `assent sign` is faster.\n- `assent psbt import` has lost `--tx`.", False),
        ("- `assent sign --txid` is gone.", False),
        ("- You cannot sign with `--tx`.", False),
    ],
)
def test_a_break_is_excused_by_one_line_that_names_it(changes, is_excused):
    assert (unexcused(["`assent sign`: `--tx` is gone"], changes) == []) is is_excused
