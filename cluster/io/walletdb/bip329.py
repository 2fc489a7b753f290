"""The references and the lines of BIP 329, the file format for labels."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from unicodedata import normalize

from msgspec import Struct

from policy.profile.wording import shown

KINDS = ("tx", "addr", "pubkey", "input", "output", "xpub")
"""The record types of BIP 329."""

MAX_LABEL_CHARS = 255
"""The length at which BIP 329 suggests to cut a label."""

_MAX_REF_CHARS = 1_000

_ONLY_OUTPUTS = "its `spendable` freezes nothing, since only the type output has that"

_TXID = re.compile(r"[0-9a-f]{64}", re.IGNORECASE)
OUTPOINT = re.compile(r"([0-9a-f]{64}):([0-9]{1,10})", re.IGNORECASE)
_BECH32 = re.compile(r"(BC|TB|BCRT)1[0-9A-Z]+")


class LineNote(Struct, frozen=True):
    """A remark on one line of an imported file."""

    line: int
    reason: str


class LabelImport(Struct, frozen=True):
    """The result of an import.

    Attributes:
        taken: the number of lines that set a label or `spendable`.
        skipped: the number of lines that were left out. `left_out` has the first of them.
        records: the number of lines that are valid BIP 329 records, whether or not they were taken.
        warnings: the first remarks on lines that were taken.
    """

    taken: int
    skipped: int
    records: int
    left_out: tuple[LineNote, ...]
    warnings: tuple[LineNote, ...]


class _Record(Struct, frozen=True):
    """One line of a BIP 329 file. An empty `label` and a `spendable` of None change nothing.

    `remarks` are warnings that a file gets only once.
    """

    kind: str
    ref: str
    label: str
    spendable: bool | None
    warnings: tuple[str, ...]
    remarks: tuple[str, ...]


def label_type(ref: str) -> str:
    """Return the BIP 329 type of a reference: `output` for an outpoint, `tx` for a txid, and otherwise `addr`."""
    return "output" if OUTPOINT.fullmatch(ref) else "tx" if _TXID.fullmatch(ref) else "addr"


def canonical_ref(ref: str) -> str:
    """Return a txid, outpoint or bech32 address as the wallet writes it, so that its label is found."""
    if outpoint := OUTPOINT.fullmatch(ref):
        return f"{outpoint[1].lower()}:{int(outpoint[2])}"
    return ref.lower() if _TXID.fullmatch(ref) or _BECH32.fullmatch(ref) else ref


class LabelFile:
    """Reads a file's lines for a wallet with these address labels and frozen coins. `stored` looks up a label."""

    def __init__(self, named: dict[str, str], frozen: set[str], stored: Callable[[str, str], str]) -> None:
        from cluster.protocol.inputs.text import Kept

        self.taken: list[_Record] = []
        self._named, self._frozen, self._stored = named, frozen, stored
        self._records = 0
        self._given: dict[tuple[str, str], str] = {}
        self._remarked: set[str] = set()
        self._left_out = Kept[LineNote]()
        self._warnings = Kept[LineNote]()
        self._thawed = Kept[LineNote]()  # apart, so that no other warnings can displace these

    def read(self, number: int, line: str) -> None:
        """Take a line, or note why it is left out."""
        try:
            record = _parse(line)
            self._records += 1
            _check_applies(record, self._named)
        except ValueError as error:
            self._left_out.add(LineNote(number, str(error)))
            return
        self.taken.append(record)
        for warning in self._warnings_of(record):
            self._warnings.add(LineNote(number, warning))
        if record.spendable and record.ref in self._frozen:
            self._thawed.add(LineNote(number, "it makes a frozen coin spendable"))

    def _warnings_of(self, record: _Record) -> Iterator[str]:
        yield from record.warnings
        if record.label:
            key = record.kind, record.ref
            replaced = self._given.get(key) or self._stored(*key)
            self._given[key] = record.label
            if replaced and normalize("NFC", replaced) != normalize("NFC", record.label):
                yield f"it replaces the label `{shown(replaced, 60)}`"
        for remark in record.remarks:
            if remark not in self._remarked:
                self._remarked.add(remark)
                yield f"{remark}, here and on any later line"

    def result(self) -> LabelImport:
        """Return what the lines so far have given."""
        warnings = (*self._warnings.first, *self._thawed.first)
        left_out = self._left_out
        return LabelImport(len(self.taken), left_out.count, self._records, tuple(left_out.first), warnings)


def _check_applies(record: _Record, address_labels: dict[str, str]) -> None:
    if not record.label and record.spendable is None:
        raise ValueError("it has no label, so it changes nothing")
    present = address_labels.get(record.ref) or record.label
    if record.kind == "addr" and normalize("NFC", present) != normalize("NFC", record.label):
        raise ValueError("the address already has another label, which an import never changes")


def _parse(line: str) -> _Record:
    """Parse a BIP 329 record, or raise ValueError with the reason."""
    try:
        entry = json.loads(line)
    except (ValueError, RecursionError):
        raise ValueError("it is not valid JSON") from None
    if not isinstance(entry, dict) or (kind := str(entry.get("type")).lower()) not in KINDS:
        raise ValueError(f"its `type` is none of {', '.join(KINDS)}")
    ref, label = canonical_ref(_text(entry, "ref").strip()), _text(entry, "label")
    shape = {"tx": _TXID, "input": OUTPOINT, "output": OUTPOINT}.get(kind)
    if not 0 < len(ref) <= _MAX_REF_CHARS or (shape is not None and not shape.fullmatch(ref)):
        raise ValueError(f"its `ref` is not valid for the type {kind}")
    spendable, warnings = entry.get("spendable") if kind == "output" else None, []
    if isinstance(spendable, str) and (word := spendable.lower()) in {
        "true",
        "false",
    }:  # as some wallets write it
        warnings.append(f'`spendable` is the text "{spendable}", which is read as {word}')
        spendable = word == "true"
    if spendable not in (None, True, False):
        raise ValueError("its `spendable` is neither true nor false")
    if len(label) > MAX_LABEL_CHARS:
        warnings.append(f"the label is cut to {MAX_LABEL_CHARS} characters")
    if kind != "output" and entry.get("spendable") not in (None, True):
        warnings.append(_ONLY_OUTPUTS)
    flag = None if spendable is None else bool(spendable)
    return _Record(kind, ref, label[:MAX_LABEL_CHARS], flag, tuple(warnings), tuple(_remarks(kind, entry)))


def _remarks(kind: str, entry: dict[str, object]) -> Iterator[str]:
    if kind not in ("tx", "addr", "output"):
        yield f"a label of the type {kind} is only kept for the next export"
    for field in entry:
        if field not in ("type", "ref", "label", "spendable"):
            yield f"the field `{shown(field, 40)}` is not stored"


def _text(entry: dict[str, object], key: str) -> str:
    value = entry.get(key)
    if value is None:
        return ""
    if not isinstance(value, str) or re.search(r"[\ud800-\udfff]", value):  # JSON allows lone surrogates
        raise ValueError(f"its `{key}` is not text")
    return value
