"""Writes CSV cells so that a spreadsheet takes text for text: never for a formula, a number or a date."""

from __future__ import annotations

import re
from collections.abc import Iterable
from unicodedata import normalize

from cluster.errors import one_line

__all__ = ["csv_line", "escape"]

_CONTROLS = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")

# Where the list separator is a semicolon or a tab, a spreadsheet starts a new cell there, even inside quotes.
_SEPARATORS = re.compile(r"(?<=[;\t\r\n])")

_FORMULA = re.compile(r"""[\s"\u200b-\u200f\u2060\ufeff]*[-=+@'\u2212]""")
_CONSTANT = re.compile(r"#|\s|(true|false|wahr|falsch|vrai|faux|verdadero|falso)\s*$", re.IGNORECASE)

_MONTH = "(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(?:r?uary|ch|il|ust|t?ember|ober|[eyt])?"
_VALUE = re.compile(
    rf"(?=.*\d)(?:{_MONTH}|usd|eur|chf|gbp|[\W\d])(?:{_MONTH}|usd|eur|chf|gbp|[ap]m|[aeptz](?![a-z])|[\W\d])*+",
    re.IGNORECASE | re.DOTALL,
)
"""Text that may be read as a number, an amount, a date or a time, such as `007`, `1E5`, `5%` or `Mar 1`.

Only English names of months are known, and only LibreOffice was used to check the result.
"""

_NEEDS_QUOTES = re.compile(r'[\s",;]')


def csv_line(cells: Iterable[str]) -> str:
    """Return one record of RFC 4180, with its line ending."""
    quoted = ('"' + cell.replace('"', '""') + '"' if _NEEDS_QUOTES.search(cell) else cell for cell in cells)
    return ",".join(quoted) + "\r\n"


def escape(text: str) -> str:
    """Return `text` with an apostrophe wherever a spreadsheet could start to interpret it.

    Removing one apostrophe at the start, and one after each semicolon, tab or line break, gives the text back. Other
    control characters are written as escapes, such as `\\x1b`.
    """
    if not text:
        return text
    text = _CONTROLS.sub(lambda match: one_line(match[0]), text)
    first, *others = _SEPARATORS.split(text)
    plain = normalize("NFKC", text)  # full-width forms count too
    is_interpreted = _FORMULA.match(plain) or _CONSTANT.match(plain) or _VALUE.fullmatch(plain)
    rest = (f"'{part}" if _FORMULA.match(normalize("NFKC", part)) else part for part in others)
    return "".join(("'" if is_interpreted else "", first, *rest))
