"""Print a command's results on stdout, and its progress and errors on stderr.

With `--json`, stdout carries exactly one JSON object, even after an error. Colour and BTC amounts appear only on a
terminal. Pass text written by others through `foreign`, which escapes control characters.
"""

from __future__ import annotations

import json
import os
import re
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import TextIO

from msgspec import Struct, to_builtins

from assent.events import Event, Level
from cluster.errors import ClusterError, Waiting, one_line

__all__ = [
    "Facts",
    "Output",
    "btc_and_sat",
    "coloured",
    "foreign",
    "foreign_note",
    "in_btc",
    "report_bug",
    "report_error",
    "with_btc",
    "words_table",
]

Facts = Mapping[str, object] | Struct
"""A command's result for `--json`. Field names are stable, amounts are integers in sat, and bytes are hex."""

_SATS_PER_BTC = 100_000_000
_ANSI_COLOURS = {Level.APPROVAL: 32, Level.WARNING: 33, Level.REFUSAL: 31}

# The first alternatives skip what must stay as it is: other people's text (up to the last quote of the line, since
# it may contain quotes itself), anything in backticks, and a command to type, up to the end of its clause.
_AMOUNT = (
    r"“.*”|`[^`\n]*`|\bassent [a-z][^;)\n]*"
    r"|(?<![\w.,/=:-])(?P<sign>[+-]?)(?P<sats>[0-9]{1,3}(?:_[0-9]{3}){0,5})(?P<unit>m?)sat(?![\w/])"
)


class Output:
    """Prints one command's result on stdout and its messages on stderr, following `--json` and `--verbose`."""

    def __init__(self, *, as_json: bool, verbose: bool = False) -> None:
        self.as_json = as_json
        self.verbose = verbose
        self.given = False
        self.interruption_advice = ""
        self.reporter: Callable[[Event], None] | None = None
        """Prints the events instead, while a prompt may be open."""

    def talk(self, text: str = "", level: Level = Level.INFO) -> None:
        """Print a message for the user on stderr."""
        if level is Level.DETAIL and not self.verbose:
            return
        print(coloured(with_btc(text, sys.stderr), level, sys.stderr), file=sys.stderr, flush=True)

    def report(self, event: Event) -> None:
        """Print a progress event on stderr. Commands pass this method to workflows as their `Progress` callback."""
        if self.reporter is None:
            self.talk(event.describe_fully() if self.verbose else event.describe(), event.level)
        else:
            self.reporter(event)

    def amounts(self, text: str) -> str:
        """Return `text` for stdout: on a terminal, each `500_000sat` in it becomes `0.005 BTC (500,000 sat)`."""
        return with_btc(text, sys.stdout)

    def styled(self, text: str, level: Level) -> str:
        """Return `text` for stdout, in the colour of `level` on a terminal."""
        return coloured(text, level, sys.stdout)

    def give(self, facts: Facts, text: str) -> None:
        """Print the command's result on stdout: `facts` as JSON with `--json`, otherwise `text`. Call this only
        once.
        """
        if self.given:
            raise RuntimeError("the command tried to print a second result")
        self.given = True
        if self.as_json:
            print(json.dumps(facts, default=to_builtins), flush=True)
        elif text:
            print(text, flush=True)


def report_error(output: Output, error: ClusterError) -> int:
    """Print an error as one line, and as JSON if no result was printed yet. Return its exit code."""
    from assent.cli.common.hints import with_hint

    text = with_hint(error)
    if output.given and error.facts.get(
        "is_proposed"
    ):  # the command has done its work, and the rest is others'
        output.talk(f"Proposed: {text}", Level.APPROVAL)
    else:
        output.talk(f"assent: {text}", Level.WARNING if isinstance(error, Waiting) else Level.REFUSAL)
    if output.as_json and not output.given:
        facts = {"kind": type(error).__name__, "code": error.code, "text": text}
        with suppress(OSError):  # stdout may be what failed
            output.give({"error": {**facts, "exit_code": error.exit_code}, **error.facts}, "")
    return error.exit_code


def report_bug(output: Output, error: BaseException, *, debug: bool) -> int:
    """Print an unexpected exception as one line, with its traceback if `debug`. Return exit code 1."""
    import traceback

    last_frame = traceback.extract_tb(error.__traceback__)[-1:]
    where = "".join(f" in {frame.name} ({frame.filename}:{frame.lineno})" for frame in last_frame)
    # The text of an unexpected exception may hold a secret, so only its type is shown.
    line = one_line(f"bug: {type(error).__name__}{where}; please report it (--debug shows more)")
    if debug:
        traceback.print_exception(error, file=sys.stderr)
    print(f"assent: {line}", file=sys.stderr, flush=True)
    if output.as_json and not output.given:
        output.give({"error": {"kind": "bug", "code": "bug", "text": line, "exit_code": 1}}, "")
    return 1


def foreign(text: str) -> str:
    """Quote text that somebody else wrote, escape its control characters, and mark it as unverified."""
    return f"“{one_line(text)}” (unverified)"


def foreign_note(text: str) -> str:
    """Do the same beside a payment, which must not look unverified itself."""
    return f"“{one_line(text)}” (unverified text)"


def words_table(words: Sequence[str]) -> str:
    """Format words as a numbered table with four in each row."""
    cells = [f"{number:2}. {word:<9}" for number, word in enumerate(words, 1)]
    rows = ["".join(cells[start : start + 4]).rstrip() for start in range(0, len(cells), 4)]
    return "\n".join(f"    {row}" for row in rows)


# Formatting that only a terminal gets: amounts in BTC, and colour. Text for a pipe or file is left unchanged.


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
