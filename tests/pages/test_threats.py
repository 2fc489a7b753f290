"""Every test that the threat model names exists, and so does every file."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TEXT = "".join(page.read_text(encoding="utf-8") for page in ROOT.glob("docs/security/*-threats.md"))


def test_every_test_named_exists() -> None:
    code = "\n".join(path.read_text(encoding="utf-8") for path in (ROOT / "tests").rglob("test_*.py"))
    named = set(re.findall(r"`(test_\w+)`", TEXT))
    assert len(named) > 30
    assert {name for name in named if f"def {name}(" not in code} == set()


def test_every_file_named_exists() -> None:
    files = set(re.findall(r"`((?:tests|cluster|policy|taproot)/[\w/]+\.py)`", TEXT))
    assert files
    assert {name for name in files if not (ROOT / name).exists()} == set()


def test_every_row_names_a_test() -> None:
    rows = "".join(re.findall(r"shown by.*\n\|---.*\n((?:\|.*\n)+)", TEXT)).splitlines()
    assert len(rows) > 100
    assert [row for row in rows if not re.search(r"`(test_\w+|tests/[\w/]+\.py)`", row)] == []
