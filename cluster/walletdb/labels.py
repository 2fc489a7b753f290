"""Labels for addresses, coins and transactions, with BIP 329 import and export."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator

from cluster.walletdb.database import WalletDb

_TABLES = """
CREATE TABLE IF NOT EXISTS label
    (kind TEXT, ref TEXT, label TEXT, spendable INTEGER, PRIMARY KEY (kind, ref)) STRICT, WITHOUT ROWID;
"""

_PUT = """
INSERT INTO label VALUES (?, ?, ?, ?) ON CONFLICT (kind, ref) DO UPDATE SET
    label = CASE WHEN excluded.label = '' AND excluded.spendable IS NOT NULL THEN label ELSE excluded.label END,
    spendable = coalesce(excluded.spendable, spendable);
"""
"""An upsert that sets either the label or `spendable` without clearing the other."""

KINDS = ("tx", "addr", "pubkey", "input", "output", "xpub")
"""The record types of BIP 329."""

_MAX_LABEL_CHARS = 255


class Labels:
    """The labels of one wallet, stored in its database."""

    def __init__(self, book: WalletDb) -> None:
        self._database = book
        book.lay_out(_TABLES)

    def put(self, kind: str, ref: str, label: str, *, spendable: bool | None = None) -> None:
        """Set the label or `spendable` flag of the address, output or transaction `ref`. Pass neither to unlabel it."""
        self._store([(kind, ref, label, spendable)])

    def _store(self, rows: Iterable[tuple[str, str, str, bool | None]]) -> None:
        with self._database.writing() as db:
            db.executemany(_PUT, rows)
            db.execute("DELETE FROM label WHERE label = '' AND spendable IS NULL")

    def of(self, kind: str) -> dict[str, str]:
        """Return {address, outpoint or txid: label} for all labels of the BIP 329 type `kind`, such as `addr`."""
        return dict(self._database.rows("SELECT ref, label FROM label WHERE kind = ?", kind))

    def addresses_named(self, name: str) -> list[str]:
        """Return the addresses that have this label."""
        return [
            ref
            for (ref,) in self._database.rows("SELECT ref FROM label WHERE kind = 'addr' AND label = ?", name)
        ]

    def frozen(self) -> set[str]:
        """Return the outpoints (`TXID:INDEX`) that are marked as not spendable."""
        return {
            ref
            for (ref,) in self._database.rows("SELECT ref FROM label WHERE kind = 'output' AND spendable = 0")
        }

    def lines(self) -> Iterator[str]:
        """Yield all labels in BIP 329 format, one JSON object per line."""
        for kind, ref, label, spendable in self._database.rows("SELECT * FROM label ORDER BY kind, ref"):
            entry = {"type": kind, "ref": ref, "label": label}
            yield json.dumps(entry if spendable is None else {**entry, "spendable": bool(spendable)})

    def take(self, lines: Iterable[str]) -> tuple[int, int]:
        """Import BIP 329 lines, and return the numbers of imported and skipped lines.

        An address's existing label is never overwritten, because users pay to addresses by label.
        """
        named, valid_rows, skipped = self.of("addr"), [], 0
        for line in lines:
            if not line.strip():
                continue
            try:
                entry = json.loads(line)
                kind, ref, label = entry["type"], entry["ref"], entry.get("label") or ""
                spendable = entry.get("spendable")
                is_valid = kind in KINDS and isinstance(ref, str) and isinstance(label, str)
                is_valid = (
                    is_valid and spendable in {None, True, False} and not (kind == "addr" and named.get(ref))
                )
                f"{ref}{label}".encode()  # JSON strings can contain lone surrogates
            except (ValueError, KeyError, TypeError, RecursionError):
                is_valid = False
            if is_valid:
                valid_rows.append((kind, ref, label[:_MAX_LABEL_CHARS], spendable))
            skipped += not is_valid
        self._store(valid_rows)
        return len(valid_rows), skipped
