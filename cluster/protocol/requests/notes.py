r"""Write and read a request's note: `NOTE | 0: Acme | 2: Ben | +3 more | from: phone`.

Each part is optional. A number is an output index, and `+3 more` counts the names that did not fit. A
backslash goes before each `|` and `\` in a text, and before a note that starts like one of the other parts.
Nothing in a note is verified: it is what the requester says.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from cluster.protocol.messages.types import MAX_NOTE_CHARS

_SEPARATOR = " | "
_MAX_ORIGIN_CHARS = 200
_TEXT = r"(?:[^\\|]|\\[\\|])+"
_STARTS_LIKE_A_PART = r"[0-9]+: |\+[0-9]+ more|from: "
_NAME = rf" \| (0|[1-9][0-9]*): ({_TEXT})"
_PARTS = (
    rf"(?: \| (?:\\(?={_STARTS_LIKE_A_PART})|(?!{_STARTS_LIKE_A_PART}))(?P<text>{_TEXT}))?"
    rf"(?P<names>(?:{_NAME})*)(?: \| \+(?P<more>[1-9][0-9]*) more)?(?: \| from: (?P<origin>{_TEXT}))?"
)


@dataclass(frozen=True, slots=True)
class RequestNote:
    """The parts of a request's note. All are the requester's own text: escape them before showing them."""

    text: str = ""
    names: Mapping[int, str] = field(default_factory=dict)
    """The payees' names, by output index."""
    origin: str = ""
    """The name of the device on which the payment was entered, or ""."""
    more: int = 0
    """The number of names that did not fit."""


def write_note(note: str, names: Mapping[int, str], origin: str) -> str:
    """Return the note of a request, in at most 500 characters.

    `names` are the payees' names by output index, and `origin` is a device's name or "". If not everything
    fits, names are left out and counted, and then the end of `note` is cut. The origin is always whole.
    """
    if len(origin) > _MAX_ORIGIN_CHARS or min(names, default=0) < 0:
        raise ValueError("the origin of a note is too long, or an output index is negative")
    first = ("\\" if re.match(_STARTS_LIKE_A_PART, note) else "") + _escape(note)
    named = [f"{index}: {_escape(name)}" for index, name in sorted(names.items()) if name]
    last = f"from: {_escape(origin)}" if origin else ""
    whole = _join(first, *named, last)
    return whole if len(whole) <= MAX_NOTE_CHARS else _shorten(first, named, last)


def read_note(note: str) -> RequestNote:
    """Split a request's note into its parts. A note in any other form is returned whole, as `text`."""
    match = re.fullmatch(_PARTS, _SEPARATOR + note) if len(note) <= MAX_NOTE_CHARS else None
    if match is None:
        return RequestNote(note)
    named = re.findall(rf"{_NAME}(?= \| |\Z)", match["names"])
    names = {int(index): _unescape(name) for index, name in named}
    if len(names) < len(named):
        return RequestNote(note)
    text, origin = _unescape(match["text"] or ""), _unescape(match["origin"] or "")
    return RequestNote(text, names, origin, int(match["more"] or 0))


def _shorten(first: str, named: list[str], last: str) -> str:
    more = f"+{len(named)} more" if named else ""
    space = MAX_NOTE_CHARS - len(_join("x", more, last)) + 1
    if len(first) > space:
        first = _cut(first, space)
    space = MAX_NOTE_CHARS - len(_join(first, more, last))
    kept = []
    for part in named:
        if len(_SEPARATOR + part) <= space:
            kept.append(part)
            space -= len(_SEPARATOR + part)
    return _join(first, *kept, f"+{len(named) - len(kept)} more" if len(kept) < len(named) else "", last)


def _cut(escaped: str, length: int) -> str:
    """Shorten an escaped text to at most `length` characters, the last of which is an ellipsis."""
    start = escaped[: length - 1]
    splits_an_escape = (len(start) - len(start.rstrip("\\"))) % 2
    return start[: len(start) - splits_an_escape] + "…"


def _join(*parts: str) -> str:
    return _SEPARATOR.join(part for part in parts if part)


def _escape(text: str) -> str:
    # Arguments and file names can hold lone surrogates, for which every node would refuse the request.
    return text.encode(errors="replace").decode().replace("\\", "\\\\").replace("|", "\\|")


def _unescape(text: str) -> str:
    return re.sub(r"\\([\\|])", r"\1", text)
