r"""Write and read a request's note, `NOTE | from: phone`.

Each part of the note is optional. A backslash goes before each `|` and `\` in a text, and before a note that starts
like an origin. Nothing here is verified: it is what the requester says.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from cluster.protocol.messages.types import MAX_NOTE_CHARS

_SEPARATOR = " | "
_MAX_ORIGIN_CHARS = 200
_TEXT = r"(?:[^\\|]|\\[\\|])+"
_PARTS = rf"(?: \| (?:\\(?=from: )|(?!from: ))(?P<text>{_TEXT}))?(?: \| from: (?P<origin>{_TEXT}))?"


@dataclass(frozen=True, slots=True)
class RequestNote:
    """The parts of a request's note. Both are the requester's own text: escape them before showing them."""

    text: str = ""
    origin: str = ""
    """The name of the device on which the payment was entered, or ""."""


def write_note(note: str, origin: str) -> str:
    """Return the note of a request. `origin` is a device's name or "". Past 500 characters, `note` is cut."""
    if len(origin) > _MAX_ORIGIN_CHARS:
        raise ValueError("the origin of a note is too long")
    first = ("\\" if note.startswith("from: ") else "") + _escape(note)
    last = f"from: {_escape(origin)}" if origin else ""
    space = MAX_NOTE_CHARS - (len(_SEPARATOR + last) if last else 0)
    return _SEPARATOR.join(filter(None, (first if len(first) <= space else _cut(first, space), last)))


def read_note(note: str) -> RequestNote:
    """Split a request's note into its parts. A note in any other form is returned whole, as `text`."""
    match = re.fullmatch(_PARTS, _SEPARATOR + note) if len(note) <= MAX_NOTE_CHARS else None
    if match is None:
        return RequestNote(note)
    return RequestNote(_unescape(match["text"] or ""), _unescape(match["origin"] or ""))


def _cut(escaped: str, length: int) -> str:
    """Shorten an escaped text to at most `length` characters, the last of which is an ellipsis."""
    start = escaped[: length - 1]
    splits_an_escape = (len(start) - len(start.rstrip("\\"))) % 2
    return start[: len(start) - splits_an_escape] + "…"


def _escape(text: str) -> str:
    # Arguments and file names can hold lone surrogates, for which every node would refuse the request.
    return text.encode(errors="replace").decode().replace("\\", "\\\\").replace("|", "\\|")


def _unescape(text: str) -> str:
    return re.sub(r"\\([\\|])", r"\1", text)
