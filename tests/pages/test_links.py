# tier: quick
"""Every link of every page leads to a file, and to a heading where it names one."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from assent.cli.manual.names import all_files, named
from assent.cli.manual.passages import passages

ROOT = Path(__file__).resolve().parents[2]
PAGES = [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")]


def headings(page: Path) -> set[str]:
    """A page's headings as links name them: in small letters, with hyphens for blanks."""
    return {passage.anchor for passage in passages(page.read_text(encoding="utf-8"))}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_every_link_leads_somewhere(page: Path) -> None:
    links = re.findall(r"\]\(([^)#\s]*)(?:#([^)]*))?\)", page.read_text(encoding="utf-8"))
    for link, heading in links:
        target = page.parent / link if link else page
        assert "://" in link or target.exists(), link
        assert not heading or "://" in link or heading in headings(target), (link, heading)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_every_source_file_that_a_page_names_exists(page: Path) -> None:
    packages = "assent|cluster|policy|chain|taproot|frost|musig2|curve|tests|tools|bench|phone|examples"
    paths = re.findall(rf"`((?:{packages})/[\w/]+\.(?:py|mjs))`", page.read_text(encoding="utf-8"))
    assert [path for path in paths if not (ROOT / path).exists()] == []


def test_every_page_that_the_program_names_exists() -> None:
    pattern = r"docs/[a-z/0-9-]+\.md(#[a-z0-9-]+)?|assent pages [a-z][a-z/0-9.#-]*`"
    frozen = ":!assent_migrations/earlier_policies.py"
    command = ["git", "grep", "-IohE", pattern, "--", ".", ":!tests", frozen]
    mentions = set(subprocess.check_output(command, cwd=ROOT, text=True).splitlines())
    files = all_files()
    for mention in mentions:
        name, _, heading = mention.removeprefix("assent pages ").rstrip("`").partition("#")
        assert (ROOT / name).exists() if name.startswith("docs/") else named(name, files), mention
        assert not heading or heading in headings(files[named(name, files)[0]]), mention
