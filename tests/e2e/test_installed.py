"""A wheel in an environment of its own, with no repository at hand: the demo works, and the long way is inside."""

from __future__ import annotations

from pathlib import Path

import pytest
from e2e.tour import REPOSITORY, Tour, blocks

pytestmark = pytest.mark.slow


def test_the_demo_runs(binaries: Path, tmp_path: Path) -> None:
    tour = Tour(tmp_path, binaries=binaries)
    done = tour.assent("demo", "--json", timeout_s=280)
    assert done.returncode == 0, done.stderr


def test_the_long_way_is_inside(binaries: Path, tmp_path: Path) -> None:
    """test_tour.py follows these very blocks with this wheel."""
    page = tmp_path / "the-long-way.md"
    page.write_text(Tour(tmp_path, binaries=binaries).assent("pages", "the-long-way").stdout)
    followed = list(blocks(page))
    assert len(followed) > 20
    assert followed == list(blocks(REPOSITORY / "docs" / page.name))
