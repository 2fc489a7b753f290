"""Formatting that only a terminal gets: amounts in BTC, and colour. Text for a pipe or file is left unchanged."""

from __future__ import annotations

import os
import re
from typing import TextIO

from assent.events import Level

__all__ = ["btc_and_sat", "coloured", "in_btc", "with_btc"]

_SATS_PER_BTC = 100_000_000
_ANSI_COLOURS = {Level.APPROVAL: 32, Level.WARNING: 33, Level.REFUSAL: 31}

# The first alternatives skip what must stay as it is: other people's text (up to the last quote of the line, since
# it may contain quotes itself), anything in backticks, and a command to type, up to the end of its clause.
_AMOUNT = (
    r"“.*”|`[^`\n]*`|\bassent [a-z][^;)\n]*"
    r"|(?<![\w.,/=:-])(?P<sign>[+-]?)(?P<sats>[0-9]{1,3}(?:_[0-9]{3}){0,5})(?P<unit>m?)sat(?![\w/])"
)


def btc_and_sat(sats: int) -> str:
    """Format an amount as `0.05 BTC (5,000,000 sat)`. Commands accept both notations as input."""
    whole, fraction = divmod(sats, _SATS_PER_BTC)
    btc = f"{whole}.{fraction:08}".rstrip("0").removesuffix(".")
    return f"{btc} BTC ({sats:,} sat)"


def in_btc(text: str) -> str:
    """Rewrite each amount such as `5_000_000sat` with `btc_and_sat`."""
    return re.sub(_AMOUNT, _rewrite, text)


def with_btc(text: str, stream: TextIO) -> str:
    """Rewrite the amounts with `in_btc`, if `stream` is a terminal."""
    return in_btc(text) if stream.isatty() else text


def _rewrite(match: re.Match[str]) -> str:
    if match["unit"]:
        return f"{match['sign']}{int(match['sats']):,} msat"
    return match[0] if match["sats"] is None else match["sign"] + btc_and_sat(int(match["sats"]))


def coloured(text: str, level: Level, stream: TextIO) -> str:
    """Colour `text` by its level, if `stream` is a terminal that has colour and `NO_COLOR` is not set."""
    colour = _ANSI_COLOURS.get(level)
    if (
        colour is None
        or not stream.isatty()
        or os.environ.get("NO_COLOR")
        or os.environ.get("TERM") == "dumb"
    ):
        return text
    return f"\x1b[{colour}m{text}\x1b[0m"
