"""An error code that a release reported stays in use. `releases/error-codes.txt` lists them, and only grows."""

import re
from pathlib import Path

from stored.archives import ROOT

from tools.errors_doc import all_codes

RELEASED = Path(__file__).with_name("releases") / "error-codes.txt"


def test_the_reference_finds_every_code_that_the_source_sets():
    files = [file for package in ("assent", "cluster") for file in (ROOT / package).rglob("*.py")]
    literals = {code for file in files for code in re.findall(r'(?<![\w-])code="([^"]+)"', file.read_text())}
    assert literals - all_codes() == set()


def test_no_released_code_is_gone_and_every_new_one_is_listed():
    released, current = set(RELEASED.read_text().split()), all_codes()
    assert released - current == set(), "programs test for these codes: keep them"
    assert current - released == set(), f"add these to {RELEASED.name}"
    assert [code for code in current if not re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)*", code)] == []
