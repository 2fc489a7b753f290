# tier: quick
"""Every page of the manual can be found, and describes today's product."""

import re
from pathlib import Path

import pytest
import yaml

from assent.cli.manual.names import SECTIONS

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
PAGES = {str(path.relative_to(DOCS)): path.read_text(encoding="utf-8") for path in DOCS.rglob("*.md")}


def test_the_readme_is_short_and_names_the_sections():
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    assert len(readme.splitlines()) < 100
    assert tuple(re.findall(r"^\| \[\w+\]\(docs/(\w+)/README.md\)", readme, re.MULTILINE)) == SECTIONS


def test_start_is_short():
    assert sum(len(text.split()) for name, text in PAGES.items() if name.startswith("start/")) < 4_000


@pytest.mark.parametrize("section", SECTIONS)
def test_a_sections_index_links_all_its_pages(section):
    index = PAGES[f"{section}/README.md"]
    assert [page.name for page in (DOCS / section).iterdir() if f"({page.name}" not in index] == ["README.md"]


def test_the_sites_menu_has_each_page_once():
    menu = yaml.safe_load((ROOT / "mkdocs.yml").read_text())["nav"]
    assert sorted(re.findall(r"[\w/-]+\.md", str(menu))) == sorted(PAGES)


def test_no_fence_has_more_than_a_language():
    """The site would show the rest of such a page as code."""
    assert [name for name, text in PAGES.items() if re.search(r"^ *```\w* ", text, re.MULTILINE)] == []
