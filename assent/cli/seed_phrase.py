"""The 24 words at the person's terminal: shown once and cleared, typed again, and never left to the shell."""

from __future__ import annotations

import os
import sys
import termios
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from assent.cli.call import Call
from assent.cli.output import words_table
from cluster.errors import UsageError
from cluster.keys.seed import Seed
from cluster.keys.seed_phrase import WORD_COUNT, SeedPhrase, SeedWordsError
from cluster.settings.brought import STANDARD_INPUT, read_brought, unwrapped
from cluster.storage.files import read_private

__all__ = ["CLEAR", "read_words", "show_words"]

CLEAR = "\x1b[H\x1b[2J\x1b[3J"
"""Home, clear the screen, clear what was scrolled off it."""

_SHOW = "?"

MAX_WORDS_BYTES = 4096
"""No file with the words is larger."""

_HOW = f"""\
The 24 words, as they stand on the sheet: one by one or in rows; four letters of each are enough.
They are not shown while you type. To see them, type {_SHOW} and Enter.
"""


def show_words(call: Call, seed: Seed) -> None:
    """Show the seed words, once, to the person only: stderr, never a file, never JSON."""
    call.output.talk(
        "\nWrite these 24 words on paper, in order. They are shown once, and nobody can show them again:\n"
    )
    call.output.talk(words_table(seed.words()))
    call.output.talk("")
    if call.passphrase.asks and sys.stdin.isatty() and sys.stdout.isatty():
        # It forgets what was typed before: an Enter too many must not take the words away before they were seen.
        click.pause("Press any key when you have written them down; that clears the screen...", err=True)
        if sys.stderr.isatty():
            sys.stderr.write(CLEAR)
        call.output.talk(
            "Not on paper? Remove the new data directory and begin again: nothing depends on it."
        )


def read_words(words_file: Path | None) -> Seed:
    """The seed of the 24 words: from a private file, the terminal, or a pipe where there is no terminal."""
    if words_file is not None:
        try:
            return Seed.from_words(_saved(words_file).decode())
        except UnicodeDecodeError:
            raise UsageError(f"{words_file}: this is not text") from None
    with _terminal() as terminal:
        return _piped() if terminal is None else _typed(terminal)


def _saved(words_file: Path) -> bytes:
    if words_file == STANDARD_INPUT:
        return read_brought(words_file, max_bytes=MAX_WORDS_BYTES)
    return unwrapped(read_private(words_file, max_bytes=MAX_WORDS_BYTES))


def _piped() -> Seed:
    words, lines = SeedPhrase(), iter(sys.stdin.readline, "")
    while words.next <= WORD_COUNT and (line := next(lines, "")):
        words.read(line)
    if words.next == 1:
        raise click.Abort
    return Seed(words.entropy())


@contextmanager
def _terminal() -> Iterator[int | None]:
    """The person's terminal, which shows nothing but line ends; what nobody has read of it at the end is forgotten."""
    try:
        terminal = os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY)
    except OSError:
        if not sys.stdin.isatty():
            yield None
            return
        terminal = os.dup(sys.stdin.fileno())
    before = termios.tcgetattr(terminal)
    _echo(terminal, on=False)
    try:
        yield terminal
    finally:
        termios.tcsetattr(terminal, termios.TCSAFLUSH, before)
        os.close(terminal)


def _echo(terminal: int, *, on: bool) -> None:
    modes = termios.tcgetattr(terminal)
    modes[3] = (modes[3] | termios.ECHO) if on else (modes[3] & ~termios.ECHO | termios.ECHONL)
    termios.tcsetattr(terminal, termios.TCSAFLUSH, modes)


def _typed(terminal: int) -> Seed:
    """Ask until there are 24 good words: nothing that belongs to them may end at the shell's prompt."""
    words, shown = SeedPhrase(), False
    _send(terminal, _HOW)
    try:
        while True:
            place = words.next
            asked = (
                f"Word {place} of {WORD_COUNT}"
                if place <= WORD_COUNT
                else "Number and right word (as 7 zebra)"
            )
            _send(terminal, f"{asked}: ")
            line = os.read(terminal, 4096).decode(errors="replace")
            if not line:
                raise click.Abort
            if line.strip() == _SHOW:
                shown = True
                _echo(terminal, on=True)
                _send(terminal, f"{words_table(words.in_order())}\n")
                continue
            try:
                words.read(line)
                if words.next > WORD_COUNT:
                    return Seed(words.entropy())
            except SeedWordsError as wrong:
                termios.tcflush(terminal, termios.TCIFLUSH)  # rows pasted behind it would go to wrong places
                _send(terminal, f"{wrong}\n")
    finally:
        _send(terminal, CLEAR if shown else "")


def _send(terminal: int, text: str) -> None:
    os.write(terminal, text.encode())
