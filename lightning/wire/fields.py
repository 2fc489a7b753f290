"""The field types of BOLT messages, and the encoding of a message by its annotations."""

from __future__ import annotations

from functools import cache
from typing import Annotated, Any, NamedTuple, get_type_hints

from msgspec import Struct

from lightning.wire.codec import (
    BLOB,
    REST,
    Form,
    Reader,
    Records,
    WireError,
    bytes_form,
    counted_form,
    number_form,
    pair_form,
    repeated_form,
    write_records,
)

_HASH, _SIGNATURE, _NONCE = bytes_form(32), bytes_form(64), bytes_form(66, points=2)

U8 = Annotated[int, number_form(1)]
U16 = Annotated[int, number_form(2)]
U32 = Annotated[int, number_form(4)]
U64 = Annotated[int, number_form(8)]
# These three have the bounds of `lightning.values`, so that whatever is parsed can be stored and sent to members.
U63 = Annotated[int, number_form(8, 2**63 - 1)]
Sats = Annotated[int, number_form(8, 21 * 10**14)]
Msat = Annotated[int, number_form(8, 21 * 10**17)]
Hash = Annotated[bytes, _HASH]
Key = Annotated[bytes, bytes_form(33, points=1)]
UncheckedKey = Annotated[bytes, bytes_form(33)]
Signature = Annotated[bytes, _SIGNATURE]
Signatures = Annotated[tuple[bytes, ...], counted_form(_SIGNATURE)]
Onion = Annotated[bytes, bytes_form(1366)]
Blob = Annotated[bytes, BLOB]
Rest = Annotated[bytes, REST]
"""All remaining bytes. Gossip is signed with whatever follows its known fields."""

# The types of TLV records. A message annotates each with its number, and None means that the record is absent.
TlvBytes = Annotated[bytes | None, REST]
TlvHashes = Annotated[tuple[bytes, ...] | None, repeated_form(_HASH)]
TlvScid = Annotated[int | None, number_form(8)]
TlvKey = Annotated[bytes | None, bytes_form(33, points=1)]
TlvNonce = Annotated[bytes | None, _NONCE]
TlvNonces = Annotated[tuple[tuple[bytes, bytes], ...] | None, repeated_form(pair_form(_HASH, _NONCE))]
"""Pairs of a funding txid and a nonce."""
TlvPsig = Annotated[bytes | None, _HASH]
TlvPsigWithNonce = Annotated[tuple[bytes, bytes] | None, pair_form(_HASH, _NONCE)]
"""A partial signature, and the nonce that its signer used."""


class Message(Struct, frozen=True, kw_only=True):
    """A BOLT message. The tag of a subclass is its type number. `extra` keeps the unknown odd TLV records."""

    extra: Records = ()


class _Layout(NamedTuple):
    fixed: dict[str, Form]
    records: dict[int, tuple[str, Form]]


@cache
def _layout(kind: type[Message]) -> _Layout:
    layout = _Layout({}, {})
    for name, hint in get_type_hints(kind, include_extras=True).items():
        match getattr(hint, "__metadata__", ()):
            case (form,):
                layout.fixed[name] = form
            case (form, number):
                layout.records[number] = name, form
    return layout


def write_fields(message: Message) -> bytes:
    """Return the bytes that follow a message's type number."""
    fixed, known = _layout(type(message))
    head = b"".join(form.write(getattr(message, name)) for name, form in fixed.items())
    values = ((number, form, getattr(message, name)) for number, (name, form) in known.items())
    records = [(number, form.write(value)) for number, form, value in values if value is not None]
    return head + write_records((*records, *message.extra))


def read_fields[M: Message](kind: type[M], reader: Reader) -> M:
    """Parse the bytes that follow a message's type number."""
    fixed, known = _layout(kind)
    values: dict[str, Any] = {name: form.read(reader) for name, form in fixed.items()}
    extra = []
    for number, data in reader.records():
        if number in known:
            name, form = known[number]
            record = Reader(data)
            values[name] = form.read(record)
            if record.left:
                raise WireError(f"TLV record {number} is {record.left} bytes too long")
        elif number % 2:
            extra.append((number, data))
        else:
            raise WireError(f"TLV record {number} is even and unknown")
    return kind(**values, extra=tuple(extra))
