"""Show and read seed phrases at the terminal, without leaving their words on the screen or in the shell."""

from __future__ import annotations

import os
import sys
import termios
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from assent.cli.common.call import Call
from assent.cli.common.output import words_table
from cluster.errors import UsageError
from cluster.io.settings.user_files import STANDARD_INPUT, read_user_file, unwrapped
from cluster.io.storage.files import read_private
from cluster.protocol.keys.seed import Seed
from cluster.protocol.keys.seed_phrase import WORD_COUNT, SeedPhrase, SeedWordsError

__all__ = ["CLEAR", "NEEDS_BACKUP", "read_words", "show_words"]

CLEAR = "\x1b[H\x1b[2J\x1b[3J"
"""Move the cursor home, clear the screen, and clear the scrollback."""

NEEDS_BACKUP = (
    "They restore nothing without the wallet's backup. Once this device has its\n"
    "wallet, print the backup as a sheet, and keep that with these words."
)
"""What every screen with a seed phrase says."""

_SHOW = "?"

MAX_WORDS_BYTES = 4096
"""Maximum size of a file that holds a seed phrase."""

_INSTRUCTIONS = f"""\
Enter the 24 words of your seed phrase, one or several per line. The first four characters of each are enough.
Your input is hidden. To show it, type {_SHOW} and press Enter.
"""


def show_words(call: Call, seed: Seed) -> None:
    """Show the seed phrase on stderr. It never goes into a file or the JSON output."""
    call.output.talk(
        "\nThis is your seed phrase. Write the 24 words on paper, in order. They cannot be shown again:\n"
    )
    call.output.talk(words_table(seed.words()))
    call.output.talk(f"\n{NEEDS_BACKUP}\n")
    if call.passphrase.asks and sys.stdin.isatty() and sys.stdout.isatty():
        # `pause` discards earlier input, so that a stray Enter cannot clear the phrase before it was read.
        click.pause("Press any key when you have written them down. The screen will be cleared...", err=True)
        if sys.stderr.isatty():
            sys.stderr.write(CLEAR)
        call.output.talk(
            "If you did not write them down, delete the new data directory and start again. Nothing depends on it yet."
        )


def read_words(words_file: Path | None) -> Seed:
    """Read a seed phrase from a private file, from the terminal, or from stdin if there is no terminal."""
    if words_file is not None:
        try:
            return Seed.from_words(_read_file(words_file).decode())
        except UnicodeDecodeError:
            raise UsageError(f"{words_file} is not a UTF-8 text file") from None
    with _terminal() as terminal:
        return _read_stdin() if terminal is None else _read_terminal(terminal)


def _read_file(words_file: Path) -> bytes:
    if words_file == STANDARD_INPUT:
        return read_user_file(words_file, max_bytes=MAX_WORDS_BYTES)
    return unwrapped(read_private(words_file, max_bytes=MAX_WORDS_BYTES), str(words_file))


def _read_stdin() -> Seed:
    words, lines = SeedPhrase(), iter(sys.stdin.readline, "")
    while words.next <= WORD_COUNT and (line := next(lines, "")):
        words.read(line)
    if words.next == 1:
        raise click.Abort
    return Seed(words.entropy())


@contextmanager
def _terminal() -> Iterator[int | None]:
    """Yield the terminal's descriptor with echo off, or None if there is none. Discard unread input on exit."""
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


def _read_terminal(terminal: int) -> Seed:
    """Prompt until the seed phrase is valid. Exiting on a typo would leave the user typing secret words into
    the shell.
    """
    words, shown = SeedPhrase(), False
    _write(terminal, _INSTRUCTIONS)
    try:
        while True:
            position = words.next
            prompt = (
                f"Word {position} of {WORD_COUNT}"
                if position <= WORD_COUNT
                else "Position and correct word (e.g. 7 zebra)"
            )
            _write(terminal, f"{prompt}: ")
            line = os.read(terminal, 4096).decode(errors="replace")
            if not line:
                raise click.Abort
            if line.strip() == _SHOW:
                shown = True
                _echo(terminal, on=True)
                _write(terminal, f"{words_table(words.in_order())}\n")
                continue
            try:
                words.read(line)
                if words.next > WORD_COUNT:
                    return Seed(words.entropy())
            except SeedWordsError as error:
                termios.tcflush(terminal, termios.TCIFLUSH)  # later pasted rows would be misnumbered
                _write(terminal, f"{error}\n")
    finally:
        _write(terminal, CLEAR if shown else "")


def _write(terminal: int, text: str) -> None:
    os.write(terminal, text.encode())
