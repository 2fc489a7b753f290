r"""Write and read a request's note, `NOTE | from: phone`, and fit its payees' names into the request.

Each part of the note is optional. A backslash goes before each `|` and `\` in a text, and before a note that starts
like an origin. Nothing here is verified: it is what the requester says.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.spending.payee_facts import MAX_CLAIM_CHARS, ClaimedName
from cluster.protocol.messages.spending.signing import MAX_PSBT_BYTES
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


def names_fit(names: Sequence[ClaimedName], psbt: bytes) -> bool:
    """Return True if a request has room for these names. They share the size limit of its PSBT."""
    return not names or len(psbt) + len(encode(names)) <= MAX_PSBT_BYTES


def fitted_names(names: Sequence[ClaimedName], psbt: bytes) -> tuple[ClaimedName, ...]:
    """Return the names for a request. Only if they and the PSBT exceed 512 KiB are the longest ones shortened."""

    def cut_to(length: int) -> tuple[ClaimedName, ...]:
        return tuple(
            it if len(it.name) <= length else replace(it, name=f"{it.name[: length - 1]}…") for it in names
        )

    if names_fit(names, psbt):
        return tuple(names)
    lengths = range(1, MAX_CLAIM_CHARS + 1)
    longest = bisect_right(lengths, False, key=lambda length: not names_fit(cut_to(length), psbt))
    return cut_to(longest) if longest else ()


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
