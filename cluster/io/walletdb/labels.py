"""Labels for addresses, coins and transactions, with BIP 329 import and export."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress

from msgspec import Struct

from cluster.io.walletdb.database import WalletDb

_TABLES = """
CREATE TABLE IF NOT EXISTS label
    (kind TEXT, ref TEXT, label TEXT, spendable INTEGER, PRIMARY KEY (kind, ref)) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS label_text ON label (label, kind);
CREATE INDEX IF NOT EXISTS label_frozen ON label (kind, ref) WHERE spendable = 0;
"""

_PUT = """
INSERT INTO label VALUES (?, ?, ?, ?) ON CONFLICT (kind, ref) DO UPDATE SET
    label = CASE WHEN excluded.label = '' AND excluded.spendable IS NOT NULL THEN label ELSE excluded.label END,
    spendable = coalesce(excluded.spendable, spendable);
"""
"""An upsert that sets either the label or `spendable` without clearing the other."""

_MOVE = """
INSERT INTO label SELECT kind, ?, label, spendable FROM label WHERE kind = 'output' AND ref = ?
ON CONFLICT (kind, ref) DO UPDATE SET
    label = iif(label = '', excluded.label, label), spendable = iif(excluded.spendable = 0, 0, spendable)
"""

KINDS = ("tx", "addr", "pubkey", "input", "output", "xpub")
"""The record types of BIP 329."""

MAX_LABEL_CHARS = 255
"""The length at which BIP 329 suggests to cut a label."""

_TXID = re.compile(r"[0-9a-f]{64}", re.IGNORECASE)
_OUTPOINT = re.compile(r"([0-9a-f]{64}):([0-9]{1,10})", re.IGNORECASE)
_BECH32 = re.compile(r"(BC|TB|BCRT)1[0-9A-Z]+")


class LineNote(Struct, frozen=True):
    """A remark on one line of an imported file."""

    line: int
    reason: str


class LabelImport(Struct, frozen=True):
    """The result of an import.

    Attributes:
        taken: the number of lines that set a label or `spendable`.
        skipped: the number of lines in `left_out`.
        records: the number of lines that are valid BIP 329 records, whether or not they were taken.
        warnings: remarks on lines that were taken.
    """

    taken: int
    skipped: int
    records: int
    left_out: tuple[LineNote, ...]
    warnings: tuple[LineNote, ...]


class _Record(Struct, frozen=True):
    """One line of a BIP 329 file. An empty `label` and a `spendable` of None change nothing."""

    kind: str
    ref: str
    label: str
    spendable: bool | None
    warnings: tuple[str, ...]


def label_type(ref: str) -> str:
    """Return the BIP 329 type of a reference: `output` for an outpoint, `tx` for a txid, and otherwise `addr`."""
    return "output" if _OUTPOINT.fullmatch(ref) else "tx" if _TXID.fullmatch(ref) else "addr"


def canonical_ref(ref: str) -> str:
    """Return a txid, outpoint or bech32 address as the wallet writes it, so that its label is found."""
    if outpoint := _OUTPOINT.fullmatch(ref):
        return f"{outpoint[1].lower()}:{int(outpoint[2])}"
    return ref.lower() if _TXID.fullmatch(ref) or _BECH32.fullmatch(ref) else ref


class Labels:
    """The labels of one wallet, stored in its database.

    `marker` is an empty file that exists while there are labels, so that their loss with the database is noticed.
    """

    def __init__(self, book: WalletDb) -> None:
        self._database = book
        self.marker = book.file.with_name(f"has-labels-{book.file.stem.removeprefix('coins-')}")
        book.lay_out(_TABLES)

    def put(self, kind: str, ref: str, label: str, *, spendable: bool | None = None) -> None:
        """Set the label or `spendable` flag of the address, output or transaction `ref`. Pass neither to unlabel it."""
        self._store([(kind, ref, label, spendable)])

    def put_transactions(self, txids: Iterable[str], label: str) -> None:
        """Give several transactions the same label, all or none. An empty label removes theirs."""
        self._store(("tx", txid, label, None) for txid in txids)

    def _store(self, rows: Iterable[tuple[str, str, str, bool | None]]) -> None:
        with self._database.writing() as db:
            had_any = self._has_any()
            db.executemany(_PUT, rows)
            db.execute("DELETE FROM label WHERE label = '' AND spendable IS NULL")
            if had_any or self._has_any():
                self._mark()

    def were_lost(self) -> bool:
        """Return True if there are no labels, although the user has not removed them."""
        if not self._has_any():
            return self.marker.exists()
        self._mark()  # earlier releases wrote no marker
        return False

    def _has_any(self) -> bool:
        return bool(self._database.rows("SELECT 1 FROM label LIMIT 1"))

    def _mark(self) -> None:
        with suppress(OSError):  # the marker serves only a warning
            if not self._has_any():
                self.marker.unlink(missing_ok=True)
            elif not self.marker.exists():
                self.marker.touch(0o600)

    def labelled_outputs(self, txid: str) -> list[int]:
        """Return the indexes of a transaction's outputs that have a label or a `spendable` flag."""
        query = "SELECT ref FROM label WHERE kind = 'output' AND ref > ? AND ref < ?"
        refs = (ref for (ref,) in self._database.rows(query, f"{txid}:", f"{txid};"))
        return [
            int(match[2]) for match in map(_OUTPOINT.fullmatch, refs) if match
        ]  # old imports were unchecked

    def move_output(self, old: str, new: str) -> None:
        """Move an outpoint's label and flag to another. That keeps a label of its own, and is frozen if either was."""
        with self._database.writing() as db:
            db.execute(_MOVE, (new, old))
            db.execute("DELETE FROM label WHERE kind = 'output' AND ref = ?", (old,))

    def of(self, kind: str) -> dict[str, str]:
        """Return {address, outpoint or txid: label} for all labels of the BIP 329 type `kind`, such as `addr`."""
        return dict(self._database.rows("SELECT ref, label FROM label WHERE kind = ?", kind))

    def get(self, kind: str, ref: str) -> str:
        """Return the label of one address, outpoint or txid, or "" if it has none."""
        rows = self._database.rows("SELECT label FROM label WHERE kind = ? AND ref = ?", kind, ref)
        return str(rows[0][0]) if rows else ""

    def addresses_named(self, name: str) -> list[str]:
        """Return the addresses that have this label."""
        name = name.encode(errors="replace").decode()  # arguments that are not UTF-8 have lone surrogates
        return [
            ref
            for (ref,) in self._database.rows("SELECT ref FROM label WHERE kind = 'addr' AND label = ?", name)
        ]

    def frozen(self) -> set[str]:
        """Return the outpoints (`TXID:INDEX`) that are marked as not spendable."""
        query = "SELECT ref FROM label INDEXED BY label_frozen WHERE kind = 'output' AND spendable = 0"
        return {ref for (ref,) in self._database.rows(query)}

    def lines(self, transactions: Mapping[str, str]) -> Iterator[str]:
        """Yield all labels in BIP 329 format, one JSON object per line. `transactions` replaces those of type `tx`."""
        rows = self._database.rows("SELECT * FROM label WHERE kind <> 'tx'")
        rows += [("tx", txid, label, None) for txid, label in transactions.items()]
        for kind, ref, label, spendable in sorted(rows):
            entry = {"type": kind, "ref": ref} | ({"label": label} if label else {})
            yield json.dumps(entry if spendable is None else {**entry, "spendable": bool(spendable)})

    def take(
        self, lines: Iterable[str], attempts: Callable[[str], list[str]] = lambda txid: [txid]
    ) -> LabelImport:
        """Import the lines of a BIP 329 file.

        An import erases no label. It does not rename an address either, because users pay to addresses by label.
        `attempts` returns the txids that share the label of a transaction.
        """
        named, frozen = self.of("addr"), self.frozen()
        taken, left_out, warnings, records = list[_Record](), list[LineNote](), list[LineNote](), 0
        for number, line in enumerate(lines, 1):
            if not line.strip():
                continue
            try:
                record = _parse(line)
                records += 1
                _check_applies(record, named)
            except ValueError as error:
                left_out.append(LineNote(number, str(error)))
                continue
            taken.append(record)
            warnings += [LineNote(number, warning) for warning in record.warnings]
            if record.spendable and record.ref in frozen:
                warnings.append(LineNote(number, "it makes a frozen coin spendable"))
        self._store(
            [
                (record.kind, ref, record.label, record.spendable)
                for record in taken
                for ref in (attempts(record.ref) if record.kind == "tx" else [record.ref])
            ]
        )
        return LabelImport(len(taken), len(left_out), records, tuple(left_out), tuple(warnings))


def _check_applies(record: _Record, address_labels: dict[str, str]) -> None:
    if not record.label and record.spendable is None:
        raise ValueError("it has no label, so it changes nothing")
    if record.kind == "addr" and (address_labels.get(record.ref) or record.label) != record.label:
        raise ValueError("the address already has another label, which an import never changes")


def _parse(line: str) -> _Record:
    """Parse a BIP 329 record, or raise ValueError with the reason."""
    try:
        entry = json.loads(line)
    except (ValueError, RecursionError):
        raise ValueError("it is not valid JSON") from None
    if not isinstance(entry, dict) or entry.get("type") not in KINDS:
        raise ValueError(f"its `type` is none of {', '.join(KINDS)}")
    kind, ref, label = entry["type"], canonical_ref(_text(entry, "ref").strip()), _text(entry, "label")
    shape = {"tx": _TXID, "input": _OUTPOINT, "output": _OUTPOINT}.get(kind)
    if not ref or (shape is not None and not shape.fullmatch(ref)):
        raise ValueError(f"its `ref` is not valid for the type {kind}")
    spendable, warnings = entry.get("spendable") if kind == "output" else None, []
    if spendable in ("true", "false"):  # as some wallets write it
        warnings.append(f'`spendable` is the text "{spendable}", which is read as {spendable}')
        spendable = spendable == "true"
    if spendable not in (None, True, False):
        raise ValueError("its `spendable` is neither true nor false")
    if len(label) > MAX_LABEL_CHARS:
        warnings.append(f"the label is cut to {MAX_LABEL_CHARS} characters")
    return _Record(
        kind, ref, label[:MAX_LABEL_CHARS], None if spendable is None else bool(spendable), tuple(warnings)
    )


def _text(entry: dict[str, object], key: str) -> str:
    value = entry.get(key)
    if value is None:
        return ""
    if not isinstance(value, str) or re.search(r"[\ud800-\udfff]", value):  # JSON allows lone surrogates
        raise ValueError(f"its `{key}` is not text")
    return value
