"""The terminal as a way across the gap: QR codes go out, pasted text comes in, and it is left as it was."""

from __future__ import annotations

import os
import select
import sys
import termios
import time
import tty
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

from assent.cli.output import Output
from cluster.airgap import armour, qr
from cluster.airgap.collector import Collector
from cluster.airgap.limits import TooLarge, TooManyFrames
from cluster.airgap.series import FORMS, Series, series
from cluster.errors import UsageError

__all__ = ["check_terminal", "animate", "pasted", "own_screen", "paint", "size"]

_FRAME_S = 0.25
_QUIET_S = 0.3
"""After so long a silence a paste has ended."""
_CTRL_D = b"\x04"
_NO_TERMINAL = "--qr needs a terminal; use --page or --out"
_TOO_SMALL = (
    "the terminal is too small for these QR codes; enlarge it, make its letters smaller, or use --page"
)


def check_terminal() -> None:
    """UsageError where no animation can be shown."""
    if not os.isatty(2):
        raise UsageError(_NO_TERMINAL)
    if _version() < qr.SMALLEST:
        raise UsageError(_TOO_SMALL)


def animate(bundle: bytes, form: str) -> Series:
    """Show the frames until a key is pressed, always as large as the terminal allows; what was shown last."""
    check_terminal()
    try:
        shown, step = series(bundle, form, _version()), 0
    except TooManyFrames:
        raise UsageError(_TOO_SMALL) from None
    with _keyboard() as keys, own_screen():
        while True:
            due, version = time.monotonic() + _FRAME_S, _version()
            if qr.SMALLEST <= version != shown.version:
                with suppress(TooManyFrames):
                    shown, step = series(bundle, form, version), 0
            paint(_frame_lines(shown, step) if version == shown.version else [_TOO_SMALL])
            if select.select([keys], [], [], max(0, due - time.monotonic()))[0]:
                return shown
            step += 1


def _frame_lines(shown: Series, step: int) -> list[str]:
    # Another mask in each round: a frame that a camera cannot read looks different the next time.
    rows = qr.modules(shown.frame(step), shown.version, mask=(2 + step // shown.count) % 8)
    status = f"{FORMS[shown.form]} {step % shown.count + 1} of {shown.count}. Any key ends."
    if shown.version < qr.LARGEST and shown.count > 1:
        status += " Smaller letters give fewer frames."
    return [*qr.terminal_lines(rows), status[: size().columns - 1]]


def pasted(output: Output, *, max_bytes: int) -> bytes:
    """The bundle that is pasted, or typed by a scanner; nothing of the paste is left to answer a later question."""
    typed = b""
    with _keyboard() as keys:
        output.talk(
            "Paste the bundle's text or its frames, then press Enter. Nothing is shown; Ctrl-D gives up."
        )
        while True:
            typed += _burst(keys, max_bytes)
            if len(typed) > max_bytes:
                raise TooLarge
            text, has_ended = typed.decode(errors="replace"), _CTRL_D in typed
            is_line = text.endswith(("\n", "\r")) and not armour.BEGIN.search(text)
            if has_ended or is_line or armour.END.search(text):
                collector = Collector()
                progress = collector.add(text.replace(_CTRL_D.decode(), "\n"))
                if has_ended or progress.is_complete:
                    return collector.bundle()
                output.talk(f"  {progress}" if progress.have else "  no bundle so far")


def _burst(keys: int, max_bytes: int) -> bytes:
    """All that comes without a pause; what is too much is still read, so that the shell does not get it."""
    burst = bytearray()
    while piece := os.read(keys, 65536):
        if len(burst) <= max_bytes:
            burst += piece
        if not select.select([keys], [], [], _QUIET_S)[0]:
            return bytes(burst)
    return bytes(burst) + _CTRL_D


@contextmanager
def _keyboard() -> Iterator[int]:
    """Keys as they come, unshown: a terminal that gathers lines cuts long ones short."""
    try:
        keys = os.dup(0) if os.isatty(0) else os.open("/dev/tty", os.O_RDONLY | os.O_NOCTTY)
    except OSError:
        raise UsageError(_NO_TERMINAL) from None
    before = termios.tcgetattr(keys)
    try:
        tty.setcbreak(keys)
        yield keys
    finally:
        with suppress(termios.error):  # the terminal may be gone
            termios.tcsetattr(keys, termios.TCSAFLUSH, before)
        os.close(keys)


@contextmanager
def own_screen() -> Iterator[None]:
    """An empty screen without a cursor; afterwards the old one is back, where the terminal can keep it."""
    if os.environ.get("TERM") == "linux":  # the console cannot, and words to compare may stand on it
        with _keyboard() as keys:
            _write("Press a key to go on; the screen will be cleared.\n")
            os.read(keys, 1)
    _write("\x1b[?1049h\x1b[?25l")
    try:
        yield
    finally:
        _write("\x1b[0m\x1b[H\x1b[J\x1b[?25h\x1b[?1049l")


def paint(lines: Sequence[str]) -> None:
    """Draw over what is there, so that a camera never sees an empty screen."""
    _write("\x1b[H" + "\x1b[K\n".join(lines) + "\x1b[J")


def size() -> os.terminal_size:
    """The terminal's size; a serial line does not tell it."""
    found = os.get_terminal_size(2)
    return found if all(found) else os.terminal_size((80, 24))


def _version() -> int:
    columns, lines = size()
    return qr.fitting_version(columns=columns - 1, lines=lines - 1)


def _write(text: str) -> None:
    sys.stderr.buffer.write(text.encode())
    sys.stderr.buffer.flush()
