"""The lists in tests/threats/ name only tests that exist, and have the headings of the manual's threat pages."""

import re

import pytest
from tiers.rules import TESTS, threat_lists, threat_names

PAGES = {"threats.md": "What Assent assumes", "lightning-threats.md": "What channels assume"}
"""Each page, and its one heading that is no attacker."""


def test_every_named_test_exists():
    files = list(TESTS.rglob("test_*.py"))
    code = "\n".join(file.read_text(encoding="utf-8") for file in files)
    existing = {file.name for file in files} | set(re.findall(r"(?m)^def (test_\w+)", code))
    assert len(threat_names()) > 700
    assert threat_names() - existing == set()


def test_every_threat_has_a_defence_and_a_test():
    for listed in threat_lists():
        assert listed.keys() - {"remains"} == {"page", "heading", "threats"}, listed["heading"]
        assert listed["page"] in PAGES, listed["heading"]
        assert listed["threats"], listed["heading"]
        for threat in listed["threats"]:
            assert threat.keys() == {"threat", "defence", "tests"}, threat
            assert all(threat.values()), threat


@pytest.mark.parametrize("page", PAGES)
def test_each_heading_of_the_page_has_one_list(page):
    text = (TESTS.parent / "docs/security" / page).read_text(encoding="utf-8")
    of_lists = [listed["heading"] for listed in threat_lists() if listed["page"] == page]
    assert sorted(re.findall(r"(?m)^## (.+)", text)) == sorted([PAGES[page], *of_lists])
