"""What people call addresses, coins and transactions, in the form that wallets share (BIP 329)."""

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
"""A name freezes and thaws nothing, and the other way round."""

KINDS = ("tx", "addr", "pubkey", "input", "output", "xpub")
"""What BIP 329 lets one label."""

_LONGEST = 255


class Labels:
    """The labels of one wallet, in its book's file."""

    def __init__(self, book: WalletDb) -> None:
        self._book = book
        book.lay_out(_TABLES)

    def put(self, kind: str, ref: str, label: str, *, spendable: bool | None = None) -> None:
        """Name something, or say whether it may be spent; an empty name takes the name back."""
        self._keep([(kind, ref, label, spendable)])

    def _keep(self, found: Iterable[tuple[str, str, str, bool | None]]) -> None:
        with self._book.writing() as db:
            db.executemany(_PUT, found)
            db.execute("DELETE FROM label WHERE label = '' AND spendable IS NULL")

    def of(self, kind: str) -> dict[str, str]:
        """All labels of a kind, by what they name."""
        return dict(self._book.rows("SELECT ref, label FROM label WHERE kind = ?", kind))

    def addresses_named(self, name: str) -> list[str]:
        """The addresses of this name."""
        return [
            ref for (ref,) in self._book.rows("SELECT ref FROM label WHERE kind = 'addr' AND label = ?", name)
        ]

    def frozen(self) -> set[str]:
        """The coins (`TXID:INDEX`) that somebody said are not to be spent."""
        return {
            ref for (ref,) in self._book.rows("SELECT ref FROM label WHERE kind = 'output' AND spendable = 0")
        }

    def lines(self) -> Iterator[str]:
        """As BIP 329 writes them, one JSON object a line."""
        for kind, ref, label, spendable in self._book.rows("SELECT * FROM label ORDER BY kind, ref"):
            found = {"type": kind, "ref": ref, "label": label}
            yield json.dumps(found if spendable is None else {**found, "spendable": bool(spendable)})

    def take(self, lines: Iterable[str]) -> tuple[int, int]:
        """Take those of another wallet; how many were taken, and how many lines were not.

        An address that has a name keeps it: people pay by these.
        """
        named, good_ones, skipped = self.of("addr"), [], 0
        for line in lines:
            if not line.strip():
                continue
            try:
                found = json.loads(line)
                kind, ref, label = found["type"], found["ref"], found.get("label") or ""
                spendable = found.get("spendable")
                good = kind in KINDS and isinstance(ref, str) and isinstance(label, str)
                good = good and spendable in {None, True, False} and not (kind == "addr" and named.get(ref))
                f"{ref}{label}".encode()  # JSON can hold what is not text
            except (ValueError, KeyError, TypeError, RecursionError):
                good = False
            if good:
                good_ones.append((kind, ref, label[:_LONGEST], spendable))
            skipped += not good
        self._keep(good_ones)
        return len(good_ones), skipped
