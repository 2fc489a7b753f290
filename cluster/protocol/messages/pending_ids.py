"""The lists in which a node that asks to catch up names what somebody may have cancelled.

They are part of the message that asks, so a coordinator never has to infer them from messages that can be lost.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Annotated

from msgspec import Meta, Struct

PREFIX_BYTES = 4
"""How much of each id is listed. A collision can only make a node wait."""

MAX_LISTED = 28
"""The most ids in one list."""

Prefixes = Annotated[bytes, Meta(max_length=PREFIX_BYTES * MAX_LISTED)] | None
"""The starts of some ids, or None if there are too many to list."""


class CatchUpQuery(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A node's query to catch up, with its pending policy changes and its open requests.

    A node that has neither asks by the request id of its `Hello`.
    """

    changes: Prefixes = b""
    requests: Prefixes = b""


def prefixes_of(ids: Collection[bytes]) -> Prefixes:
    """Return the list of these ids."""
    return b"".join(key[:PREFIX_BYTES] for key in ids) if len(ids) <= MAX_LISTED else None


def may_include(prefixes: Prefixes, key: bytes) -> bool:
    """Return False if an id is surely not among those of a list."""
    if prefixes is None:
        return True
    starts = range(0, len(prefixes), PREFIX_BYTES)
    return any(prefixes.startswith(key[:PREFIX_BYTES], start) for start in starts)
