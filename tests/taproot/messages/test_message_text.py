"""Which texts may be signed."""

import sys
import unicodedata

import pytest

from taproot.messages.message_text import MAX_TEXT_BYTES, text_fault

ZWNJ, ZWJ, EMOJI_STYLE = "\u200c", "\u200d", "\ufe0f"


@pytest.mark.parametrize(
    "text",
    [
        "I own this address.\n2027-01-04\n",
        "Prüfung\u00a0: 証明",
        f"\u0645\u06cc{ZWNJ}\u062e\u0648\u0627\u0647\u0645",
        f"\u0915\u094d{ZWJ}\u0937",
        f"\U0001f469\U0001f3fd{ZWJ}\U0001f4bb",
        f"\U0001f3f3{EMOJI_STYLE}{ZWJ}\U0001f308",
        f"\u2764{EMOJI_STYLE} 1{EMOJI_STYLE}\u20e3",
        "ü" * (MAX_TEXT_BYTES // 2),
    ],
    ids=["lines", "scripts", "persian", "hindi", "emoji", "flag", "keycap", "longest"],
)
def test_ordinary_texts_may_be_signed(text):
    assert text_fault(text) is None


@pytest.mark.parametrize(
    ("text", "named"),
    [
        ("a\rb", "U+000D at position 2"),
        ("a\tb", "U+0009"),
        ("\x1b[2K", "U+001B at position 1"),
        ("pay \u202e01", "U+202E at position 5"),
        ("a\u2028b", "U+2028"),
        ("a\u200bb", "U+200B"),
        ("a\u3164", "U+3164"),
        ("a\U000e0041", "U+E0041"),
        ("a\udc80", "U+DC80"),
        (f"pay{ZWJ}pal", "U+200D at position 4"),
        (f"1{ZWNJ}0", "U+200C"),
        (f"1{EMOJI_STYLE}0", "U+FE0F"),
        (f"\u0645{ZWNJ}{ZWNJ}\u062e", "U+200C at position 3"),
        (f"\U0001f469{ZWJ}", "U+200D"),
        (f"\u2764{EMOJI_STYLE}{EMOJI_STYLE}", "U+FE0F at position 3"),
        ("ü" * (MAX_TEXT_BYTES // 2) + "a", "1,001 bytes"),
        ("", "empty"),
        (" \n\u00a0", "empty"),
    ],
    ids=lambda value: ascii(value)[:30],
)
def test_a_text_that_would_not_be_seen_as_signed_is_refused_by_name(text, named):
    assert named in text_fault(text)


def test_the_ranges_cover_all_that_this_python_calls_a_control_or_format_character():
    hidden = {"Cc", "Cf", "Cs", "Zl", "Zp"}
    characters = (
        char for char in map(chr, range(sys.maxunicode + 1)) if unicodedata.category(char) in hidden
    )
    assert [char for char in characters if text_fault(f"a{char}b") is None] == ["\n"]
