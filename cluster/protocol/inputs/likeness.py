"""Finds the names and the addresses that a person would take for the same."""

from __future__ import annotations

import re
import unicodedata
from functools import lru_cache

__all__ = ["address_looks", "name_looks"]

# Each letter stands before the Latin one that it, or its capital, resembles.
_CYRILLIC = "аa вb еe кk мm нh оo рp сc тt уy хx ѕs іl јj ԁd һh ӏl ԛq ԝw үy ѵv ьb пn гr з3 б6"
_GREEK = "αa βb εe ζz ηh ιl κk μm νn οo ρp τt υy χx ϲc ϳj σc"
_ARMENIAN = "օo ոn սu հh ցg զq աw"
_OTHERS = "il 1l |l 0o ɑa ɡg ɩl ǀl ɪl"
_SHAPES = {ord(pair[0]): pair[1] for pair in f"{_CYRILLIC} {_GREEK} {_ARMENIAN} {_OTHERS}".split()}

_SMALL_GREEK = str.maketrans("ηνυμγωσ", "nvuuywo")
"""Among Latin letters these resemble others than their capitals do."""

_LATIN_VARIANT = re.compile(r"LATIN (?:SMALL )?LETTER (?:SMALL CAPITAL |DOTLESS )?([A-Z]{1,2})\b")
_BLANK_LETTERS = "\u115f\u1160"
_SEGWIT = re.compile(r"(?:bc|tb|bcrt)1.")


@lru_cache(maxsize=8_192)
def name_looks(name: str) -> str:
    """Return what names share that differ only by case, spaces, punctuation, accents or look-alike letters."""
    text = unicodedata.normalize("NFKD", name)
    if not text.isascii():
        text = text.translate(_SMALL_GREEK) if re.search("[A-Za-z]", text) else text
        text = "".join(map(_base_letter, text.casefold()))
    letters = "".join(filter(str.isalnum, text.casefold().translate(_SHAPES)))
    return letters.replace("rn", "m").replace("vv", "w") or "".join(name.split())


def _base_letter(char: str) -> str:
    """Return `o` for `ø`, and the like, whose accent is no separate character."""
    if char in _BLANK_LETTERS:
        return ""
    variant = _LATIN_VARIANT.match(unicodedata.name(char, ""))
    return char if variant is None else variant[1]


def address_looks(address: str) -> tuple[str, ...]:
    """Return the parts by which people compare an address: its start, its end, and a little of both.

    Each has six characters that a forger must search for, so two unrelated addresses share one by a chance of
    3 in 10^9. A Lightning payee has none.
    """
    if not address.isalnum():
        return ()
    prefix = _SEGWIT.match(address)
    body = address[prefix.end() if prefix else 1 :].lower()
    return f"{body[:6]}…", f"…{body[-6:]}", f"{body[:3]}…{body[-3:]}"
