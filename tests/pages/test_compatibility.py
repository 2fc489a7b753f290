# tier: quick
"""The pages that users rely on name every kind of record and every exit code."""

import re
from pathlib import Path

from cluster import errors
from cluster.protocol.records.table import all_kinds

REFERENCE = Path(__file__).parents[2] / "docs/reference"


def section(page, title):
    return (REFERENCE / page).read_text().split(f"\n## {title}\n")[1].split("\n## ")[0]


def test_it_names_every_kind_of_record():
    table = section("file-formats.md", "Records").split("|---|---|")[1].split("\n\n")[0]
    assert sorted(re.findall(r"`([a-z-]+)`", table)) == sorted(all_kinds())


def test_it_names_every_exit_code():
    raised = {getattr(errors, name).exit_code for name in errors.__all__ if name[0].isupper()}
    table = section("error-codes.md", "Exit codes")
    named = {int(code) for code in re.findall(r"^\| (\d+) \|", table, re.MULTILINE)}
    assert raised <= named
    assert named == raised | {0, 130}
