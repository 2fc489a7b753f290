"""A minimal PSBT parser that splits untrusted bytes into key-value maps before any library sees them.

It checks each length before allocating, so a huge count cannot exhaust memory or time. Its result is also
compared with btclib's, to catch a bug in either parser.
"""

from collections.abc import Iterable
from hashlib import sha256

from msgspec import Struct

from taproot.refusals import PsbtRefused
from taproot.spend import MAX_MONEY_SATS

MAX_PSBT_BYTES = 512 * 1024
MAX_INPUTS = 1_700
MAX_OUTPUTS = 3_200
"""Roughly the most inputs and outputs that fit in a standard transaction of 100,000 vB."""

MAX_FIELDS = MAX_PSBT_BYTES // 3
"""The most fields that fit in `MAX_PSBT_BYTES`. A PSBT read with a higher size limit may not have more."""

_MAGIC = b"psbt\xff"
_GLOBAL_UNSIGNED_TX = b"\x00"
_GLOBAL_INPUT_COUNT = b"\x04"
_GLOBAL_OUTPUT_COUNT = b"\x05"
_GLOBAL_VERSION = b"\xfb"
_IN_PREVIOUS_TXID = b"\x0e"
_IN_OUTPUT_INDEX = b"\x0f"
_OUT_AMOUNT = b"\x03"
_OUT_SCRIPT = b"\x04"

Map = dict[bytes, bytes]


class Frame(Struct, frozen=True):
    """A PSBT as maps of raw keys to raw values.

    `unsigned_tx` is set for version 0 only. `outpoints` holds each input's outpoint, 36 bytes each.
    """

    version: int
    global_map: Map
    inputs: tuple[Map, ...]
    outputs: tuple[Map, ...]
    outpoints: tuple[bytes, ...]
    unsigned_tx: bytes | None


class Cursor:
    """A reader of Bitcoin-serialised bytes. It raises PsbtRefused for truncated data or a non-minimal integer."""

    def __init__(self, data: bytes, where: str) -> None:
        self._data = data
        self._at = 0
        self.where = where
        self.fields = 0

    @property
    def left(self) -> int:
        """The number of unread bytes."""
        return len(self._data) - self._at

    def take(self, size: int) -> bytes:
        """Read `size` bytes. Raise PsbtRefused if fewer remain."""
        start, end = self._at, self._at + size
        if end > len(self._data):
            raise PsbtRefused("malformed", self.where, "the data ends in the middle of a field")
        self._at = end
        return self._data[start:end]

    def number(self, size: int) -> int:
        """Read a little-endian unsigned integer of `size` bytes."""
        return int.from_bytes(self.take(size), "little")

    def compact_size(self) -> int:
        """Read a CompactSize integer. Raise PsbtRefused unless it is minimally encoded."""
        first = self.take(1)[0]
        if first < 0xFD:
            return first
        size = {0xFD: 2, 0xFE: 4, 0xFF: 8}[first]
        value = self.number(size)
        if value < {2: 0xFD, 4: 1 << 16, 8: 1 << 32}[size]:
            raise PsbtRefused("non-canonical", self.where, "a CompactSize integer is not minimally encoded")
        return value

    def sized(self) -> bytes:
        """Read a byte string prefixed with its CompactSize length."""
        return self.take(self.compact_size())


def read_frame(psbt: bytes, *, most: int = MAX_PSBT_BYTES) -> Frame:
    """Split a binary PSBT (version 0 or 2) into its maps.

    Args:
        most: the maximum size in bytes.

    Raises:
        PsbtRefused: too large, malformed, trailing bytes, a duplicate key, a non-canonical number, an unknown
        version or a missing count.
    """
    if len(psbt) > most:
        raise PsbtRefused("too-large", "psbt", f"the PSBT has {len(psbt)} bytes, and the limit is {most}")
    cursor = Cursor(psbt, "psbt")
    if not psbt.startswith(_MAGIC):
        raise PsbtRefused("malformed", "psbt", "the data does not start with the PSBT magic")
    cursor.take(len(_MAGIC))
    global_map = _read_map(cursor, "global map")
    version = _read_version(global_map)
    if version == 0:
        unsigned_tx, outpoints, output_count = _walk_transaction(global_map)
        input_count = len(outpoints)
    else:
        unsigned_tx, outpoints = None, None
        input_count, output_count = _read_counts(global_map)
    inputs = tuple(_read_map(cursor, f"input {i}") for i in range(input_count))
    outputs = tuple(_read_map(cursor, f"output {i}") for i in range(output_count))
    if cursor.left:
        raise PsbtRefused("trailing-bytes", "psbt", f"{cursor.left} bytes follow the end of the PSBT")
    if outpoints is None:
        outpoints = tuple(_outpoint(fields, f"input {i}") for i, fields in enumerate(inputs))
    return Frame(version, global_map, inputs, outputs, outpoints, unsigned_tx)


def transfer_id(unsigned_tx: bytes) -> bytes:
    """Return a hash of a transaction's outpoints and outputs. Raise PsbtRefused if no PSBT can have it."""
    cursor = Cursor(unsigned_tx, "unsigned transaction")
    cursor.take(4)
    outpoints = [_walk_input(cursor) for _ in range(cursor.compact_size())]
    return sha256(sized(b"".join(outpoints)) + cursor.take(cursor.left)[:-4]).digest()


def transfer_id_in(psbt: bytes) -> bytes:
    """Return the `transfer_id` of a PSBT's transaction, without checking its fields. Raises PsbtRefused."""
    frame = read_frame(psbt)
    if frame.unsigned_tx is not None:
        return transfer_id(frame.unsigned_tx)
    outputs = [fields.get(_OUT_AMOUNT, b"") + sized(fields.get(_OUT_SCRIPT, b"")) for fields in frame.outputs]
    return sha256(sized(b"".join(frame.outpoints)) + compact_size(len(outputs)) + b"".join(outputs)).digest()


def _read_map(cursor: Cursor, where: str) -> Map:
    cursor.where = where
    fields: Map = {}
    while key_size := cursor.compact_size():
        key = cursor.take(key_size)
        if key in fields:
            raise PsbtRefused("duplicate-key", where, f"a key of type 0x{key[:1].hex()} appears twice")
        fields[key] = cursor.sized()
        cursor.fields += 1
        if cursor.fields > MAX_FIELDS:
            raise PsbtRefused("too-large", where, f"the PSBT has more than {MAX_FIELDS} fields")
    return fields


def write_frame(maps: Iterable[Map]) -> bytes:
    """Serialise maps as a PSBT. Pass the global map first, then the inputs, then the outputs."""
    return _MAGIC + b"".join(
        b"".join(sized(key) + sized(value) for key, value in fields.items()) + b"\x00" for fields in maps
    )


def sized(data: bytes) -> bytes:
    """Return `data` prefixed with its CompactSize length."""
    return compact_size(len(data)) + data


def compact_size(number: int) -> bytes:
    """Return the minimal CompactSize encoding of `number`."""
    if number < 0xFD:
        return bytes([number])
    width, mark = (2, 0xFD) if number < 1 << 16 else (4, 0xFE)
    return bytes([mark]) + number.to_bytes(width, "little")


def _read_version(global_map: Map) -> int:
    raw = global_map.get(_GLOBAL_VERSION, bytes(4))
    version = int.from_bytes(raw, "little")
    if len(raw) != 4 or version not in (0, 2):
        raise PsbtRefused("psbt-version", "psbt", "only PSBT versions 0 and 2 are supported")
    return version


def _read_counts(global_map: Map) -> tuple[int, int]:
    """Return the input and output counts that a version 2 PSBT declares."""
    if _GLOBAL_UNSIGNED_TX in global_map:
        raise PsbtRefused("malformed", "psbt", "version 2 must not carry an unsigned transaction")
    inputs = _bounded(_count(global_map, _GLOBAL_INPUT_COUNT), MAX_INPUTS, "inputs")
    return inputs, _bounded(_count(global_map, _GLOBAL_OUTPUT_COUNT), MAX_OUTPUTS, "outputs")


def _outpoint(fields: Map, where: str) -> bytes:
    outpoint = fields.get(_IN_PREVIOUS_TXID, b"") + fields.get(_IN_OUTPUT_INDEX, b"")
    if len(outpoint) != 36:
        raise PsbtRefused(
            "missing-field", where, "the input's previous txid or output index is missing or malformed"
        )
    return outpoint


def _count(global_map: Map, key: bytes) -> int:
    if key not in global_map:
        raise PsbtRefused("missing-field", "psbt", "the PSBT's input count or output count is missing")
    cursor = Cursor(global_map[key], "psbt")
    count = cursor.compact_size()
    if cursor.left:
        raise PsbtRefused("non-canonical", "psbt", "extra bytes follow the PSBT's input or output count")
    return count


def _walk_transaction(global_map: Map) -> tuple[bytes, tuple[bytes, ...], int]:
    """Parse a version 0 PSBT's unsigned transaction. Return its bytes, its outpoints and its output count."""
    unsigned_tx = global_map.get(_GLOBAL_UNSIGNED_TX)
    if unsigned_tx is None:
        raise PsbtRefused("missing-field", "psbt", "the PSBT has no unsigned transaction")
    cursor = Cursor(unsigned_tx, "unsigned transaction")
    cursor.take(4)
    inputs = _bounded(cursor.compact_size(), MAX_INPUTS, "inputs")
    outpoints = tuple(_walk_input(cursor) for _ in range(inputs))
    outputs = _bounded(cursor.compact_size(), MAX_OUTPUTS, "outputs")
    for index in range(outputs):
        if cursor.number(8) > MAX_MONEY_SATS:
            raise PsbtRefused("amount-range", f"output {index}", "the amount is out of range")
        cursor.sized()
    cursor.take(4)
    if cursor.left:
        raise PsbtRefused(
            "trailing-bytes", cursor.where, f"{cursor.left} bytes follow the end of the transaction"
        )
    return unsigned_tx, outpoints, outputs


def _walk_input(cursor: Cursor) -> bytes:
    outpoint = cursor.take(36)
    if cursor.sized():
        raise PsbtRefused("already-signed", cursor.where, "an input has a non-empty scriptSig")
    cursor.take(4)
    return outpoint


def _bounded(count: int, limit: int, what: str) -> int:
    if count > limit:
        raise PsbtRefused("too-large", "psbt", f"the PSBT has {count} {what}, and the limit is {limit}")
    return count
