"""Reads the payees' names that release 15 and earlier wrote into a request's note: `NOTE | 0: Acme | +3 more`."""

from __future__ import annotations

import re

from msgspec import Raw, msgpack

from cluster.protocol.messages.types import SignedMessage

_TEXT = r"(?:[^\\|]|\\[\\|])+"
_NAME = rf" \| (0|[1-9][0-9]*): ({_TEXT})"
_PARTS = (
    rf"(?P<text> \| (?![0-9]+: |\+[0-9]+ more)\\?{_TEXT})??(?P<names>(?:{_NAME})*)(?: \| \+[1-9][0-9]* more)?"
    rf"(?P<origin> \| from: {_TEXT})?"
)


def split_names(note: str) -> tuple[str, dict[int, str]]:
    """Return a stored note in today's form, and its names by output index."""
    match = re.fullmatch(_PARTS, f" | {note}")
    if match is None:
        return note, {}
    named = re.findall(rf"{_NAME}(?= \| |\Z)", match["names"])
    text = re.sub(r"^ \| \\(?=[0-9+])", " | ", match["text"] or "")
    names = {int(index): re.sub(r"\\([\\|])", r"\1", name) for index, name in named}
    return (text + (match["origin"] or "")).removeprefix(" | "), names


def was_stored_before_names(request: SignedMessage) -> bool:
    """Return True for a request in the layout of those releases, which has at most a tail after its five fields."""
    _, body = msgpack.decode(request.letter, type=tuple[Raw, list[Raw]])
    return len(body) <= 6
