"""The manual page is what the commands say of themselves."""

from __future__ import annotations

from pathlib import Path

from tools import man_page

ROOT = Path(__file__).resolve().parents[2]


def test_the_manual_page_is_up_to_date() -> None:
    assert (ROOT / "docs" / "assent.1").read_text(encoding="utf-8") == man_page.page(), "run `make docs`"
