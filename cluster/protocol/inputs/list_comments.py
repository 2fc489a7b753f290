"""Reads the comments beside the items of a policy's lists, which are the names of its payees."""

from __future__ import annotations

import re

from cluster.errors import one_line

MAX_NAME_CHARS = 60

_COMMENTED = re.compile(r""" *- +(?:\{ *descriptor: *)?["']?([^\s"']+)""")


def list_comments(text: str) -> dict[str, str]:
    """Map each list item that has a line of its own, in lower case, to its comment, made safe for one line."""
    names = {}
    for line in text.splitlines():
        item, _, comment = line.partition(" #")
        if comment.strip() and (match := _COMMENTED.match(item)):
            names[match[1].lower()] = one_line(comment.strip()[:MAX_NAME_CHARS]).replace('"', "'")
    return names
