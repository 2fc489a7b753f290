# tier: quick
"""Only the migrations, the changelog and the refusal of a 0.15 machine name an earlier release."""

import re

import pytest
from codebase.test_tree import texts

MAY_NAME = ("assent_migrations/", "CHANGELOG.md", "tests/")
"""The tests name the releases whose stored data they open."""

EARLIER = re.compile(
    r"(?<![a-z])releases?[ _](?:0\.)?(?:1[0-5]|[1-9])\b"
    r"|\bassent 0\.(?:1[0-5]|[1-9])\b"
    r"|\b(?:before|since|from|until|for|runs?|version) 0\.1[0-5](?:\.0)?\b(?![.,]?\d| ?(?:btc|%|m?s\b))"
    r"|\b(?:older|earlier|old) releases?\b"
    r"|\brevision \d+",
    re.IGNORECASE,
)


def test_no_source_file_or_page_names_an_earlier_release():
    places = [
        f"{name}:{number}: {match[0]}"
        for name, text in texts()
        if not name.startswith(MAY_NAME)
        for number, line in enumerate(text.lower().splitlines(), 1)
        if ("release" in line or "revision" in line or " 0." in line) and (match := EARLIER.search(line))
    ]
    assert not places, "\n".join(places)


@pytest.mark.parametrize(
    "text",
    ["release 3 sends none", "RELEASE_14", "Assent 0.7", "(before 0.14)", "an older release", "revision 10"],
)
def test_a_mention_is_found(text):
    assert EARLIER.search(text)


@pytest.mark.parametrize(
    "text", ["a 0.15 machine is refused", "from 0.12 BTC", "lnd 0.21", "a newer release"]
)
def test_other_numbers_are_no_mention(text):
    assert not EARLIER.search(text)
