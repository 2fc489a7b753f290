"""The tail of numbered fields by which a released struct grows, and the table of those fields.

An unknown even number is refused, and an unknown odd one is ignored and kept (docs/internals/the-wire.md).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from typing import Annotated, Any, get_args

from msgspec import Meta, Struct, msgpack
from msgspec.structs import asdict, astuple, fields, replace

from curve import tagged_hash

TAIL_REVISION = 9
"""The first revision that reads a tail."""

MAX_TAIL_BYTES = 256
"""The size limit of an encoded tail. It is small, so that 128 signed messages with tails fit into one relay."""

Tail = tuple[tuple[Annotated[int, Meta(ge=0, le=65_535)], bytes], ...]

_encode = msgpack.Encoder().encode


class Extensible(Struct, array_like=True, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The base class of structs that can gain fields. `ext` comes last, and is not encoded if it is empty."""

    ext: Annotated[Tail, Meta(max_length=16)] = ()


class UnknownField(ValueError):
    """A struct has an even field that this release does not know."""


@dataclass(frozen=True)
class Field[T]:
    """A field in the tail of the class named `struct`, and of its subclasses."""

    number: int
    struct: str
    name: str
    type: type[T]

    def belongs_to(self, value: Extensible) -> bool:
        """Return True if `value` can have this field."""
        return any(base.__name__ == self.struct for base in type(value).__mro__)

    def get(self, value: Extensible) -> T | None:
        """Return the field, or None if it is absent or malformed: an older release stores any odd field unread."""
        data = dict(value.ext).get(self.number)
        if data is not None and self.belongs_to(value):
            with suppress(ValueError, OverflowError, RecursionError):
                content = msgpack.decode(data, type=self.type)
                return content if encode(content) == data else None
        return None

    def put[E: Extensible](self, value: E, content: T, readers: Collection[int]) -> E:
        """Return `value` with this field. `readers` has the revision of everyone who will read it, or 0 if unknown.

        Unless all of them read tails, an odd field is left out, and an even one raises ValueError.
        """
        if min(readers, default=0) < TAIL_REVISION:
            if self.number % 2:
                return value
            raise ValueError(f"{self.name} needs release 14 or later on every machine; upgrade the others")
        grown = replace(value, ext=tuple(sorted((dict(value.ext) | {self.number: encode(content)}).items())))
        if self.get(grown) is None or len(_encode(grown.ext)) > MAX_TAIL_BYTES:
            raise ValueError(f"this {self.name} does not fit into a {type(value).__name__}")
        return grown

    def drop[E: Extensible](self, value: E) -> E:
        """Return `value` without this field."""
        return replace(value, ext=tuple(it for it in value.ext if it[0] != self.number))


OLDER_VOTERS = Field(23, "Beats", "older_voters", bytes)
"""The first four bytes of the key of each node and approver that a coordinator of release 14 saw with 12 or 13."""


AirGap = tuple[tuple[int, ...], bool]
"""The participant indexes of a request's air-gapped signers, and whether the request was made for them. For display."""
STATUS_AIR_GAP: Field[AirGap] = Field(71, "Status", "air_gap", tuple[tuple[int, ...], bool])
VOTES_AIR_GAP: Field[AirGap] = Field(73, "Activity", "air_gap", STATUS_AIR_GAP.type)


READS_BLINDED = Field(191, "AboutPayments", "reads_blinded", bool)
SHOWN_ADDRESS = Field(193, "ChannelPaymentShown", "address", str)
"""The Lightning address, or the host of the LNURL, that the first device claims to have asked for the invoice."""


BOOKS_CURSOR = Field(241, "GetBooks", "cursor", bytes)
BOOKS_PAGED = Field(243, "BooksPart", "is_paged", bool)
"""A cursor, which is empty at first, asks for a `BooksPage` in place of the CSV. The flag says that the file is one."""

BOOKS_UNCONFIRMED = Field(245, "BooksPart", "is_unconfirmed", bool)
"""Marks a page that the client's state store has not confirmed, so that its stopped payments may still be paid."""

QUERY_OWN = Field(251, "ActivityQuery", "own", bool)
OWN_SEEN: Field[tuple[int, ...]] = Field(253, "Activity", "seen_ms", tuple[int, ...])
"""The flag asks for the sender's own requests, newest first. The reply says when each entry was stored."""

PENDING_CHANGES = Field(255, "Hello", "pending_changes", bytes)
OPEN_REQUESTS = Field(257, "Hello", "open_requests", bytes)
"""What a node that asks to catch up has not ended (`pending_ids`). A coordinator that ignores them never answers."""

ADDRESS_OLD_COPY = Field(259, "AddressTaken", "is_old_copy", bool)

CALLED_CLIENT = Field(261, "PhoneRequest", "client", str)
"""The name of the only client that may answer, if that is not the roster's default."""


LEAF_WARNINGS: Field[tuple[tuple[int, int, int, int], ...]] = Field(
    331, "Funds", "leaf_warnings", tuple[tuple[int, int, int, int], ...]
)
"""For each recovery leaf that opens within 30 days: its index, the sats, those that are open, and the time."""
COIN_OPENINGS: Field[tuple[tuple[int, bool, int], ...]] = Field(
    333, "CoinShown", "leaves", tuple[tuple[int, bool, int], ...]
)
"""For each timelocked recovery leaf: its index, whether it is open for the coin, and from what time."""

PAYMENT_CONDITION: Field[tuple[str, bool]] = Field(341, "PaymentShown", "condition", tuple[str, bool])
"""The payment's `condition` or "", and its `perhaps_paid`."""
CHANNEL_PERHAPS_PAID = Field(343, "ChannelPaymentShown", "perhaps_paid", bool)


PAID_RATE = Field(347, "AttemptShown", "paid_rate_kvb", int)

DRAFT_DAYS = Field(381, "DraftTransfer", "days", int)
"""For how many days a payment to addresses may wait for its approvals, in place of one."""

HAS_PAYEE_TEXTS = Field(391, "Payload", "has_payee_texts", bool)
"""Marks a reported payment for which `GetPayeeTexts` has an answer. The texts do not fit into a tail."""
PAYEE_DESCRIPTION = Field(393, "Payload", "payee_description", str)
"""In a quote or a draft, the start of the description that an LNURL's server gave."""

READS_RECEIVABLE = Field(421, "ChannelPayload", "reads_receivable", bool)
"""Marks a request whose sender reads `receivable`, `sales` and `dates` in the status, and a payment's `ended_ms`.

Its revision would not tell, since a client's processes and its standby greet under one key.
"""


CHANNEL_RESERVE = Field(561, "Funds", "channel_reserve_sats", int)
"""The part of `reserved_sats` that must stay to close the wallet's channels by force."""
COIN_LABELS = Field(563, "Drafted", "coin_labels", tuple[tuple[str, ...], int])
"""The start of the first labels of a draft's coins, and how many other labels they have."""


ADDRESS_BELOW = Field(603, "TakeAddress", "below", int)
ADDRESS_REUSED = Field(605, "AddressTaken", "is_reused", bool)
"""The first index that the asking device would not show, and the mark of an old address that it gets instead."""


FIELDS: tuple[Field[Any], ...] = (
    OLDER_VOTERS,
    STATUS_AIR_GAP,
    VOTES_AIR_GAP,
    READS_BLINDED,
    SHOWN_ADDRESS,
    BOOKS_CURSOR,
    BOOKS_PAGED,
    BOOKS_UNCONFIRMED,
    QUERY_OWN,
    OWN_SEEN,
    PENDING_CHANGES,
    OPEN_REQUESTS,
    ADDRESS_OLD_COPY,
    CALLED_CLIENT,
    LEAF_WARNINGS,
    COIN_OPENINGS,
    PAYMENT_CONDITION,
    CHANNEL_PERHAPS_PAID,
    PAID_RATE,
    DRAFT_DAYS,
    HAS_PAYEE_TEXTS,
    PAYEE_DESCRIPTION,
    READS_RECEIVABLE,
    CHANNEL_RESERVE,
    COIN_LABELS,
    ADDRESS_BELOW,
    ADDRESS_REUSED,
)
"""Every field of a tail, in ascending order. A released row never changes, and no number is used twice."""


def marked[E: Extensible](record: E, flag: Field[bool], *, is_set: bool) -> E:
    """Return a record with `flag` if `is_set`, and otherwise unchanged."""
    return flag.put(record, is_set, [TAIL_REVISION]) if is_set else record


def encode(value: object) -> bytes:
    """Return the canonical encoding of a value: MessagePack with positional arrays, and no empty tail."""
    return _encode(_rewritten(value, lambda struct: struct.ext))


def encode_checked(value: object, table: Sequence[Field[Any]] = FIELDS) -> bytes:
    """Encode a value that was just decoded. Raise UnknownField, or ValueError if one of its tails is invalid."""
    return _encode(_rewritten(value, lambda struct: _checked(struct, table)))


def encode_known(value: object, table: Sequence[Field[Any]] = FIELDS) -> bytes:
    """Encode a value without the odd fields that `table` lacks, for a machine that will sign it as its own."""
    return _encode(_rewritten(value, lambda struct: _known(struct, table)))


def bound_id(plain_id: bytes, tail: Tail) -> bytes:
    """Return an id that also commits to the even fields of `tail`. Without any, it is `plain_id`."""
    even = [field for field in tail if field[0] % 2 == 0]
    return tagged_hash("assent/tail", plain_id, _encode(even)) if even else plain_id


def named_fields(value: Struct) -> dict[str, Any]:
    """Return a struct's fields by name, without its tail."""
    return {name: content for name, content in asdict(value).items() if name != "ext"}


def _known(value: Extensible, table: Sequence[Field[Any]]) -> Tail:
    known = {field.number for field in table if field.get(value) is not None}
    return tuple(field for field in value.ext if field[0] in known or field[0] % 2 == 0)


def _checked(value: Extensible, table: Sequence[Field[Any]]) -> Tail:
    name, numbers = type(value).__name__, [number for number, _ in value.ext]
    if numbers != sorted(set(numbers)) or len(_encode(value.ext)) > MAX_TAIL_BYTES:
        raise ValueError(f"the tail of {name} is out of order or exceeds {MAX_TAIL_BYTES} bytes")
    own = {field.number: field for field in table if field.belongs_to(value)}
    for number in (number for number in numbers if number % 2 == 0):
        if number not in own:
            raise UnknownField(f"field {number} of {name} is from a newer release; upgrade Assent")
        if own[number].get(value) is None:
            raise ValueError(f"field {number} of {name} is malformed")
    return value.ext


def _rewritten(value: Any, tail_of: Callable[[Extensible], Tail]) -> object:
    """Return what to encode for `value`: each tail is replaced by `tail_of` its struct, and left out if empty."""
    if not isinstance(value, Struct):
        if isinstance(value, dict):
            return {key: _rewritten(item, tail_of) for key, item in value.items()}
        return [_rewritten(item, tail_of) for item in value] if isinstance(value, (tuple, list)) else value
    tag, nested = _layout(type(value))
    plain: Any = value
    if nested:
        plain = replace(value, **{name: _rewritten(getattr(value, name), tail_of) for name in nested})
    if not isinstance(value, Extensible):
        return plain
    tail = value.ext and tail_of(value)
    return tag + astuple(plain)[:-1] + ((tail,) if tail else ())


@cache
def _layout(struct: type[Struct]) -> tuple[tuple[object, ...], tuple[str, ...]]:
    """Return a struct's tag, if it has one, and the names of the fields that can contain a tail."""
    tag = struct.__struct_config__.tag
    return () if tag is None else (tag,), tuple(
        f.name for f in fields(struct) if _can_grow(f.type, (struct,))
    )


def _can_grow(kind: object, within: tuple[object, ...]) -> bool:
    if isinstance(kind, type) and issubclass(kind, Struct):
        if kind in within or issubclass(kind, Extensible):
            return True
        return any(_can_grow(field.type, (*within, kind)) for field in fields(kind))
    return kind in (Any, object) or any(_can_grow(part, within) for part in get_args(kind))
