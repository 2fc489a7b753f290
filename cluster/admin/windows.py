"""Limits how many waiting requests a reply describes, because a page asks every few seconds."""

from __future__ import annotations

from collections.abc import Iterable

__all__ = ["in_hex", "left_out"]


def left_out(request_ids: Iterable[bytes], most: int | None, wanted: bytes | None = None) -> set[bytes]:
    """Return all ids but the last `most` and `wanted`. If `most` is None, return none."""
    return set() if most is None else set(list(request_ids)[: -most or None]) - {wanted}


def in_hex(request_ids: Iterable[bytes]) -> tuple[str, ...]:
    """Return ids as a reply lists them."""
    return tuple(sorted(map(bytes.hex, request_ids)))
