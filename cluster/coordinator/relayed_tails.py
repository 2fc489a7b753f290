"""Finds a tail anywhere in a message, since a coordinator relays its bytes to peers that may refuse any."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import astuple

from cluster.protocol.messages.codec import BadMessage, decode, stored_message
from cluster.protocol.messages.kinds import KeygenRequest, SignedMessage
from cluster.protocol.messages.tails import Extensible
from cluster.protocol.wallets.charter import Charter

_MAX_NESTED = 4
"""No valid message has more signed messages inside each other, so its handler refuses one that does."""


def has_tail(value: object, depth: int = _MAX_NESTED) -> bool:
    """Return True if a value has a tail, or a message or a charter inside it does."""
    if isinstance(value, Extensible) and value.ext:
        return True
    try:
        if isinstance(value, SignedMessage):
            return depth > 0 and has_tail(stored_message(value).body, depth - 1)
        if isinstance(value, KeygenRequest):
            return has_tail(decode(value.charter, Charter))
    except (BadMessage, ValueError):
        return False  # its handler names the fault
    items = astuple(value) if isinstance(value, Struct) else value if isinstance(value, tuple) else ()
    return any(has_tail(item, depth) for item in items if isinstance(item, Struct | tuple))
