"""Terminal I/O for bundles (data to or from an air-gapped signer): show them as QR codes, or read pasted text.

The terminal's settings are restored afterwards.
"""

from __future__ import annotations

import os
import select
import sys
import termios
import time
import tty
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

from assent.cli.common.output import Output
from cluster.errors import UsageError
from cluster.features.airgap.encodings import armour, qr
from cluster.features.airgap.encodings.collector import Collector
from cluster.features.airgap.encodings.limits import TooLarge, TooManyFrames
from cluster.features.airgap.encodings.series import FORMS, Series, series

__all__ = ["check_terminal", "animate", "pasted", "own_screen", "paint", "size"]

_FRAME_S = 0.25
_QUIET_S = 0.3
"""A paste is complete after this many seconds without input."""
_CTRL_D = b"\x04"
_NO_TERMINAL = "--qr needs a terminal; use --page or --out"
_TOO_SMALL = "the terminal is too small for these QR codes; enlarge it, reduce the font size, or use --page"


def check_terminal() -> None:
    """Raise UsageError if stderr is not a terminal large enough for a QR code."""
    if not os.isatty(2):
        raise UsageError(_NO_TERMINAL, code="no-terminal")
    if _fitting_qr_version() < qr.SMALLEST:
        raise UsageError(_TOO_SMALL, code="terminal-too-small")


def animate(bundle: bytes, form: str) -> Series:
    """Show data for the other side of the air gap as animated QR codes, until a key is pressed.

    The codes are as large as the terminal allows, and are rebuilt when it is resized. Return the last sequence
    of codes shown.
    """
    check_terminal()
    try:
        shown, step = series(bundle, form, _fitting_qr_version()), 0
    except TooManyFrames:
        raise UsageError(_TOO_SMALL, code="terminal-too-small") from None
    with _keyboard() as keys, own_screen():
        while True:
            due, version = time.monotonic() + _FRAME_S, _fitting_qr_version()
            if qr.SMALLEST <= version != shown.version:
                with suppress(TooManyFrames):
                    shown, step = series(bundle, form, version), 0
            paint(_frame_lines(shown, step) if version == shown.version else [_TOO_SMALL])
            if select.select([keys], [], [], max(0, due - time.monotonic()))[0]:
                return shown
            step += 1


def _frame_lines(shown: Series, step: int) -> list[str]:
    # Change the mask in each cycle, so that a frame which the camera cannot read looks different the next time.
    rows = qr.modules(shown.frame(step), shown.version, mask=(2 + step // shown.count) % 8)
    status = f"{FORMS[shown.form]} {step % shown.count + 1} of {shown.count}. Press any key to stop."
    if shown.version < qr.LARGEST and shown.count > 1:
        status += " A smaller font needs fewer frames."
    return [*qr.terminal_lines(rows), status[: size().columns - 1]]


def pasted(output: Output, *, max_bytes: int) -> bytes:
    """Read a bundle (data to or from an air-gapped signer) that the user pastes or a barcode scanner types.

    Leftover input is discarded, so that it cannot answer a later prompt.
    """
    typed = b""
    with _keyboard() as keys:
        output.talk(
            "Paste the bundle's text or its frames, then press Enter. The input is hidden; Ctrl-D ends it."
        )
        while True:
            typed += _read_until_pause(keys, max_bytes)
            if len(typed) > max_bytes:
                raise TooLarge
            text, has_ended = typed.decode(errors="replace"), _CTRL_D in typed
            is_line = text.endswith(("\n", "\r")) and not armour.BEGIN.search(text)
            if has_ended or is_line or armour.END.search(text):
                collector = Collector()
                progress = collector.add(text.replace(_CTRL_D.decode(), "\n"))
                if has_ended or progress.is_complete:
                    return collector.bundle()
                output.talk(f"  {progress}" if progress.have else "  no bundle in the input yet")


def _read_until_pause(keys: int, max_bytes: int) -> bytes:
    """Read input until it pauses. Input beyond `max_bytes` is read and dropped, so that it never reaches the shell."""
    burst = bytearray()
    while piece := os.read(keys, 65536):
        if len(burst) <= max_bytes:
            burst += piece
        if not select.select([keys], [], [], _QUIET_S)[0]:
            return bytes(burst)
    return bytes(burst) + _CTRL_D


@contextmanager
def _keyboard() -> Iterator[int]:
    """Yield a terminal descriptor in cbreak mode without echo, because line mode truncates long lines."""
    try:
        keys = os.dup(0) if os.isatty(0) else os.open("/dev/tty", os.O_RDONLY | os.O_NOCTTY)
    except OSError:
        raise UsageError(_NO_TERMINAL, code="no-terminal") from None
    before = termios.tcgetattr(keys)
    try:
        tty.setcbreak(keys)
        yield keys
    finally:
        with suppress(termios.error):  # the terminal may have been closed
            termios.tcsetattr(keys, termios.TCSAFLUSH, before)
        os.close(keys)


@contextmanager
def own_screen() -> Iterator[None]:
    """Switch to the alternate screen with a hidden cursor, and switch back afterwards."""
    # The Linux console has no alternate screen, so let the user finish reading a fingerprint before it is
    # cleared.
    if os.environ.get("TERM") == "linux":
        with _keyboard() as keys:
            _write("Press any key to continue; the screen will be cleared.\n")
            os.read(keys, 1)
    _write("\x1b[?1049h\x1b[?25l")
    try:
        yield
    finally:
        _write("\x1b[0m\x1b[H\x1b[J\x1b[?25h\x1b[?1049l")


def paint(lines: Sequence[str]) -> None:
    """Overwrite the screen without clearing it first, so that a camera never sees a blank frame."""
    _write("\x1b[H" + "\x1b[K\n".join(lines) + "\x1b[J")


def size() -> os.terminal_size:
    """Return the terminal's size, or 80 by 24 if it reports none, as on a serial console."""
    reported = os.get_terminal_size(2)
    return reported if all(reported) else os.terminal_size((80, 24))


def _fitting_qr_version() -> int:
    columns, lines = size()
    return qr.fitting_version(columns=columns - 1, lines=lines - 1)


def _write(text: str) -> None:
    sys.stderr.buffer.write(text.encode())
    sys.stderr.buffer.flush()
