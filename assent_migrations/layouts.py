"""Reads structs that were stored with other fields than they have today.

Records are hash-chained and many hold signed bytes, so nothing is rewritten. `codec` calls this module for bytes that
are not in today's layout, and checks the result as strictly as any other input.

Releases 14 and 15 added fields in a tail: one more array item, of pairs of a number and an encoded value. They refused
an unknown even number, and ignored an unknown or malformed odd one.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Annotated, Any, get_args, get_origin

from msgspec import Meta, Raw, Struct, msgpack
from msgspec.structs import FieldInfo, fields

from assent_migrations.verdicts import todays_answers, todays_verdict


@dataclass(frozen=True)
class Layout:
    """How a struct was stored: with `count` fields, and perhaps a tail. Today's further fields get their defaults.

    `tail` has today's name for each number. `convert` turns the old fields, as plain values, into today's first ones.
    With `ignores_odd`, an odd number may be unknown or malformed, because a peer wrote it.
    """

    count: int
    tail: Mapping[int, str] = field(default_factory=dict)
    convert: Callable[[list[Any]], list[Any]] | None = None
    ignores_odd: bool = False


LAYOUTS: dict[str, Layout] = {
    "Activity": Layout(2, {73: "air_gap", 253: "seen_ms"}),
    "ActivityQuery": Layout(1, {251: "own"}),
    "AddressKeyRecord": Layout(3, {21: "token"}),
    "Answers": Layout(4, convert=todays_answers),
    "AttemptRecord": Layout(17, {45: "life_ms"}),
    "ChannelResultRecord": Layout(7, {523: "reported_ms"}),
    "Charter": Layout(13, ignores_odd=True),
    "CharterAnswered": Layout(3, {80: "terms"}),
    "DeviceMessage": Layout(9, convert=lambda old: old[1:]),  # began with a version
    "DeviceNote": Layout(6, ignores_odd=True),
    "FreezeReceipt": Layout(4),
    "FrozenRecord": Layout(2, convert=lambda old: [*old, old[1] == "a rule of the policy froze it"]),
    "InvoicePaidRecord": Layout(4, {521: "reported_ms"}),
    "InvoiceRecord": Layout(7, {101: "token", 103: "description_hash", 201: "route", 281: "lock"}),
    "KeygenRequest": Layout(1),
    "LaneRecord": Layout(4),
    "Member": Layout(8, {500: "receives_for"}),
    "PaymentBooked": Layout(15, {3: "asked", 215: "lent"}),
    "PaymentRecord": Layout(14, {41: "life_ms", 43: "front_end", 111: "overdue_height", 181: "source"}),
    "PaymentsRolledUp": Layout(2, {5: "asked"}),
    "PhoneBackup": Layout(2),
    "Request": Layout(5),
    "Seat": Layout(6, {502: "receives_for"}),
    "SignedRecord": Layout(19, {1: "asked"}),
    "Status": Layout(3, {71: "air_gap"}),
    "StopRecord": Layout(5, {345: "codes"}),
    "TokenRecord": Layout(9, {20: "expires_ms", 22: "max_unpaid", 206: "app"}),
    "UsedRecord": Layout(3),
    "Verdict": Layout(12, convert=todays_verdict),
}
"""The stored layouts by class name, since this module may not import the classes. A record's count includes `at_ms`."""

_MAX_TAIL_BYTES = 256
_MALFORMED = (ValueError, TypeError, OverflowError, RecursionError)

_items = msgpack.Decoder(Annotated[list[Raw], Meta(max_length=65_536)])
_tails = msgpack.Decoder(
    Annotated[list[tuple[Annotated[int, Meta(ge=0, le=65_535)], bytes]], Meta(min_length=1, max_length=16)]
)


def upgraded(data: bytes, kind: object) -> bytes:
    """Return `data` with each struct of an old layout in today's. The caller refuses what is malformed."""
    with suppress(*_MALFORMED):
        return bytes(_upgraded(Raw(data), kind))
    return data


def upgraded_body(data: bytes, kind: type[Struct]) -> bytes:
    """Act as `upgraded` for the body of a signed message, to which any sender could add a tail of odd numbers."""
    with suppress(*_MALFORMED):
        layout = LAYOUTS.get(kind.__name__) or Layout(len(_fields(kind)))
        return bytes(_struct(Raw(data), kind, replace(layout, ignores_odd=True)))
    return data


def as_stored(value: Struct) -> bytes:
    """Encode an untagged record in its old layout, as it was signed, or in today's if the old one cannot hold it."""
    plain = {it.name: getattr(value, it.name) for it in _fields(type(value))}
    layout = LAYOUTS.get(type(value).__name__) or Layout(len(plain))
    added = {it.name for it in _fields(type(value))[layout.count :] if plain[it.name] != it.default}
    if not added <= set(layout.tail.values()):
        return msgpack.encode(value)
    tail = [(number, msgpack.encode(plain[name])) for number, name in layout.tail.items() if name in added]
    return msgpack.encode([*list(plain.values())[: layout.count], *([sorted(tail)] if tail else [])])


def _upgraded(data: Raw, kind: object) -> Raw:
    if not _holds_old_layout(kind):
        return data
    if isinstance(kind, type) and issubclass(kind, Struct):
        return _struct(data, kind, LAYOUTS.get(kind.__name__))
    parts, origin = get_args(kind), get_origin(kind)
    if origin is Annotated:
        return _upgraded(data, parts[0])
    if origin in (tuple, list):
        items = _split(data)
        kinds = parts[:1] * len(items) if origin is list or parts[-1] is ... else parts
        return _joined([_upgraded(item, part) for item, part in zip(items, kinds, strict=True)])
    for part in parts:  # a union, of which at most one type fits
        with suppress(*_MALFORMED):
            if (result := _upgraded(data, part)) != data:
                return result
    return data


def _struct(data: Raw, kind: type[Struct], layout: Layout | None) -> Raw:
    items, tag = _split(data), kind.__struct_config__.tag
    start = 0 if tag is None else 1
    if start and items[:1] != [Raw(msgpack.encode(tag))]:
        return data
    values = items[start:] if layout is None else _todays_fields(items[start:], kind, layout)
    for index, nested in _nested(kind):
        if index < len(values):
            values[index] = _upgraded(values[index], nested)
    return _joined(items[:start] + values)


def _todays_fields(values: list[Raw], kind: type[Struct], layout: Layout) -> list[Raw]:
    tail = _tail(values[-1]) if len(values) == layout.count + 1 else None
    if tail is None and len(values) != layout.count:
        return values
    values = values[: layout.count]
    if layout.convert:
        plain = layout.convert([msgpack.decode(value) for value in values])
        values = [Raw(msgpack.encode(value)) for value in plain]
    added = _tail_values(tail or [], kind, layout)
    later = _fields(kind)[len(values) :]
    return values + [Raw(added.get(it.name) or msgpack.encode(it.default)) for it in later]


def _tail(data: Raw) -> list[tuple[int, bytes]] | None:
    try:
        tail = _tails.decode(data)
    except _MALFORMED:
        return None
    numbers = [number for number, _ in tail]
    is_canonical = numbers == sorted(set(numbers)) and msgpack.encode(tail) == bytes(data)
    return tail if is_canonical and len(data) <= _MAX_TAIL_BYTES else None


def _tail_values(tail: list[tuple[int, bytes]], kind: type[Struct], layout: Layout) -> dict[str, bytes]:
    values = {}
    for number, data in tail:
        name = layout.tail.get(number)
        if name is not None and _is_valid(data, _field_decoder(kind, name)):
            values[name] = data
        elif number % 2 == 0 or not layout.ignores_odd:
            raise ValueError(f"field {number} of {kind.__name__} is unknown or malformed")
    return values


def _is_valid(data: bytes, decoder: msgpack.Decoder[Any]) -> bool:
    with suppress(*_MALFORMED):
        return (value := decoder.decode(data)) is not None and msgpack.encode(value) == data
    return False


def _split(data: Raw) -> list[Raw]:
    items: list[Raw] = _items.decode(data)
    if _joined(items) != data:
        raise ValueError("the array's length is not canonically encoded")
    return items


def _joined(items: Sequence[Raw]) -> Raw:
    return Raw(msgpack.encode(items))


@cache
def _fields(kind: type[Struct]) -> tuple[FieldInfo, ...]:
    return fields(kind)


@cache
def _field_decoder(kind: type[Struct], name: str) -> msgpack.Decoder[Any]:
    return msgpack.Decoder(next(it.type for it in _fields(kind) if it.name == name))


@cache
def _nested(kind: type[Struct]) -> tuple[tuple[int, object], ...]:
    return tuple((index, it.type) for index, it in enumerate(_fields(kind)) if _holds_old_layout(it.type))


@cache
def _holds_old_layout(kind: object, within: tuple[object, ...] = ()) -> bool:
    if not (isinstance(kind, type) and issubclass(kind, Struct)):
        return any(_holds_old_layout(part, within) for part in get_args(kind))
    if not kind.__struct_config__.array_like:
        return False
    if kind.__name__ in LAYOUTS:
        return True
    return kind not in within and any(_holds_old_layout(it.type, (*within, kind)) for it in _fields(kind))
