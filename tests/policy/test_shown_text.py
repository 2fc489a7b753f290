"""Untrusted text is shown with nothing invisible, and no escape can be forged."""

import pytest

from policy.profile.wording import shown, shown_in_ascii


@pytest.mark.parametrize(
    ("text", "expected"),
    [("a b~", "a b~"), ("a\n", r"a\n"), (r"a\n", r"a\\n"), ("\u202e\u3164\xa0", r"\u202e\u3164\xa0")],
)
def test_controls_backslashes_and_blanks_are_each_escaped(text, expected):
    assert shown(text) == shown_in_ascii(text) == expected


def test_an_accent_stays_unless_a_lookalike_could_deceive():
    assert shown("Gië 山田") == "Gië 山田"
    assert shown_in_ascii("\u0430”bc", 3) == r"\u0430\u201db…"
