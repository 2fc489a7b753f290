"""The types of a control request's fields. Each is annotated with the function that reads it from JSON.

A reader takes the JSON object and a key, and raises UsageError if the value is invalid.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated

from cluster.errors import UsageError

__all__ = [
    "Flag",
    "Hex",
    "Id",
    "Index",
    "Json",
    "Millis",
    "OptionalFlag",
    "OptionalHex",
    "OptionalIndex",
    "OptionalText",
    "Payees",
    "Text",
    "id_of",
    "text_of",
]

Json = Mapping[str, object]


def text_of(request: Json, key: str) -> str:
    """Return a string field, or "" if it is absent. Raise UsageError for any other type."""
    value = request.get(key, "")
    if not isinstance(value, str):
        raise _invalid(key, "a string")
    return value


def _hex(request: Json, key: str) -> bytes:
    try:
        return bytes.fromhex(text_of(request, key))
    except ValueError:
        raise _invalid(key, "hex") from None


def id_of(request: Json, key: str) -> bytes:
    """Return a 32-byte id given in hex. Raise UsageError for anything else."""
    value = _hex(request, key)
    if len(value) != 32:
        raise _invalid(key, "32 bytes")
    return value


def _index(request: Json, key: str) -> int:
    value = request.get(key)
    if not isinstance(value, int) or not 0 <= value < 2**31:
        raise _invalid(key, "an address index below 2^31")
    return value


def _millis(request: Json, key: str) -> int:
    value = request.get(key, 0)
    if not isinstance(value, int) or value < 0:
        raise _invalid(key, "a duration in milliseconds")
    return value


def _flag(request: Json, key: str) -> bool:
    return request.get(key) is True


def _optional_flag(request: Json, key: str) -> bool | None:
    return _flag(request, key) if key in request else None


def _optional_text(request: Json, key: str) -> str | None:
    return text_of(request, key) if key in request else None


def _optional_hex(request: Json, key: str) -> bytes | None:
    return _hex(request, key) if key in request else None


def _optional_index(request: Json, key: str) -> int | None:
    return None if request.get(key) is None else _index(request, key)


def _payees(request: Json, key: str) -> dict[str, str] | None:
    value = request.get(key, {})
    if not isinstance(value, dict) or not all(isinstance(item, str) for item in (*value, *value.values())):
        raise _invalid(key, "base64 payee lists keyed by their digests")
    return value or None


def _invalid(key: str, expected: str) -> UsageError:
    return UsageError(f"{key} must be {expected}", code="invalid-field")


Text = Annotated[str, text_of]
Hex = Annotated[bytes, _hex]
Id = Annotated[bytes, id_of]
Index = Annotated[int, _index]
Millis = Annotated[int, _millis]
Flag = Annotated[bool, _flag]
OptionalFlag = Annotated[bool | None, _optional_flag]
OptionalText = Annotated[str | None, _optional_text]
OptionalHex = Annotated[bytes | None, _optional_hex]
OptionalIndex = Annotated[int | None, _optional_index]
Payees = Annotated[dict[str, str] | None, _payees]
