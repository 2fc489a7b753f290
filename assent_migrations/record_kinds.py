"""Reads records of the kinds that are no longer written. The log keeps their kind and bytes."""

from __future__ import annotations

from collections.abc import Callable

from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.types import Bytes32, Millis
from cluster.protocol.records.freezes import FreezeMoved
from cluster.protocol.records.log import Body


class FreezeDelayed(Body, frozen=True):
    """Release 1's form of `FreezeMoved`, whose clock counted as confirmed."""

    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis


def _freeze_moved(content: bytes) -> FreezeMoved:
    old = decode(content, FreezeDelayed)
    return FreezeMoved(old.at_ms, old.freeze_id, old.issuer, old.heard_ms, old.until_ms, sure=True)


OLD_KINDS: dict[str, Callable[[bytes], Body]] = {
    "freeze-delayed": _freeze_moved,
}
"""For each such kind, the function that returns today's body for its content, or raises ValueError."""
