"""The lists in which a node that asks to catch up names what somebody may have cancelled.

They are part of the `Hello` that asks, so a coordinator never has to infer them from messages that can be lost.
"""

from __future__ import annotations

from collections.abc import Collection

from cluster.protocol.messages.hello import CATCH_UP_REVISION, Hello
from cluster.protocol.messages.tails import Field

PREFIX_BYTES = 4
"""How much of each id is listed. A collision can only make a node wait."""

MAX_LISTED = 28
"""The most ids in one list. Two full lists fit into a tail."""

_TOO_MANY = b""


def with_ids(hello: Hello, field: Field[bytes], ids: Collection[bytes]) -> Hello:
    """Return `hello` with a list of ids, or unchanged if there are none."""
    if not ids:
        return hello
    prefixes = b"".join(key[:PREFIX_BYTES] for key in ids) if len(ids) <= MAX_LISTED else _TOO_MANY
    return field.put(hello, prefixes, [CATCH_UP_REVISION])


def may_include(prefixes: bytes | None, key: bytes) -> bool:
    """Return False if an id is surely not among those of a list."""
    if prefixes is None:
        return False
    starts = range(0, len(prefixes), PREFIX_BYTES)
    return prefixes == _TOO_MANY or any(prefixes.startswith(key[:PREFIX_BYTES], start) for start in starts)
