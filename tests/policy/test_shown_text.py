"""Untrusted text is shown as printable ASCII, in which no escape can be forged."""

import pytest

from policy.profile.wording import shown


@pytest.mark.parametrize(
    ("text", "expected"), [("a b~", "a b~"), ("a\n", r"a\n"), (r"a\n", r"a\\n"), ("\u0430", r"\u0430")]
)
def test_controls_backslashes_and_lookalikes_are_each_escaped(text, expected):
    assert shown(text) == expected
