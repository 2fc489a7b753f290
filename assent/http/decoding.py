"""Decodes a request's body and query strictly, so that a caller's mistake is refused instead of guessed at."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Sequence
from urllib.parse import parse_qsl

import msgspec
from msgspec import Struct

from cluster.errors import UsageError

__all__ = ["decode_body", "decode_query"]


_MAX_PROBLEM_CHARS = 200
_MAX_PARAMETERS = 16
_INTEGER_PARAMETERS = frozenset({"limit", "wait"})


def decode_body[Decoded: Struct](body: bytes, kind: type[Decoded]) -> Decoded:
    """Decode a JSON body. An empty one means `{}`. Raise UsageError unless it fits `kind` exactly."""
    try:
        decoded = msgspec.json.decode(body or b"{}", type=kind)
        # msgspec keeps the last of two equal keys, and a proxy that checks amounts might read the first.
        json.loads(body or b"{}", object_pairs_hook=_check_distinct, parse_int=len)
    except (msgspec.DecodeError, ValueError) as error:
        raise UsageError(f"invalid body: {_problem(error)}", code="invalid-body") from None
    return decoded


def decode_query[Decoded: Struct](query: bytes, kind: type[Decoded]) -> Decoded:
    """Decode a query string. Raise UsageError unless it fits `kind` exactly."""
    try:
        pairs = parse_qsl(
            query.decode("ascii"),
            keep_blank_values=True,
            strict_parsing=True,
            errors="strict",
            max_num_fields=_MAX_PARAMETERS,
        )
        _check_distinct(pairs)
        return msgspec.convert({name: _typed(name, text) for name, text in pairs}, kind)
    except (msgspec.ValidationError, ValueError) as error:
        raise UsageError(f"invalid query: {_problem(error)}", code="invalid-query") from None


def _typed(name: str, text: str) -> str | int:
    return int(text) if name in _INTEGER_PARAMETERS and re.fullmatch("[0-9]{1,9}", text) else text


def _check_distinct(pairs: Sequence[tuple[str, object]]) -> None:
    if len(dict(pairs)) < len(pairs):
        [(name, _)] = Counter(name for name, _ in pairs).most_common(1)
        raise ValueError(f"`{name}` is given more than once")


def _problem(error: Exception) -> str:
    return "it is not UTF-8" if isinstance(error, UnicodeError) else str(error)[:_MAX_PROBLEM_CHARS]
