"""Leaves out of a host's answer the fields that an older client would refuse, since `Value` forbids unknown ones."""

from __future__ import annotations

from functools import cache
from typing import Any

from msgspec import Meta
from msgspec.structs import fields, replace

from cluster.protocol.messages.tails import TAIL_REVISION
from lightning.book import OLD_MAX_BITS, BookHeader
from lightning.values import Value, encode

SINCE_14 = Meta(title="since release 14")
"""Marks such a field, as in `alias: Annotated[U63, SINCE_14] = 0`. It needs a default, and must not be hashed."""


def older_limit(most: int) -> Meta:
    """Return the mark of a list of which an older reader gets only the first `most` items."""
    return Meta(extra={"older_limit": most})


def encode_for(value: Value, revision: int) -> bytes:
    """Encode a value for a reader of this wire revision, which is 0 if unknown."""
    return encode(value if revision >= TAIL_REVISION else _older(value))


def _older(value: Any) -> Any:
    if isinstance(value, tuple):
        return tuple(_older(each) for each in value if not _is_large_book(each))
    if not isinstance(value, Value):
        return value
    kept = {name: _older(getattr(value, name)) for name in value.__struct_fields__}
    kept |= {name: kept[name][:most] for name, most in _older_limits(type(value)).items()}
    return replace(value, **(kept | _new_defaults(type(value))))


def _is_large_book(value: object) -> bool:
    return isinstance(value, BookHeader) and value.bits > OLD_MAX_BITS


@cache
def _new_defaults(kind: type[Value]) -> dict[str, object]:
    return {f.name: f.default for f in fields(kind) if SINCE_14 in getattr(f.type, "__metadata__", ())}


@cache
def _older_limits(kind: type[Value]) -> dict[str, int]:
    marks = ((f.name, mark) for f in fields(kind) for mark in getattr(f.type, "__metadata__", ()))
    return {name: mark.extra["older_limit"] for name, mark in marks if mark.extra}
