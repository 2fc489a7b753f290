"""Labels for addresses, coins and transactions, with BIP 329 import and export.

Change inherits the label of the coin that `coin_source` names. A row in `stale_sources` has that table filled again.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from sqlite3 import Connection
from typing import Protocol
from unicodedata import normalize

from cluster.io.presence import exists
from cluster.io.walletdb.bip329 import OUTPOINT, LabelFile, LabelImport
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.schema import TRACE_SOURCES
from cluster.protocol.records.client.own import LabelRecord
from cluster.protocol.records.log import Body
from taproot import Coin, OutPoint, address_to_script, script_to_address

_TABLES = """
CREATE TABLE IF NOT EXISTS label
    (kind TEXT, ref TEXT, label TEXT, spendable INTEGER, PRIMARY KEY (kind, ref)) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS label_text ON label (label, kind);
CREATE INDEX IF NOT EXISTS label_frozen ON label (kind, ref) WHERE spendable = 0;
CREATE TABLE IF NOT EXISTS unrecorded_label AS SELECT kind, ref FROM label;
CREATE INDEX IF NOT EXISTS unrecorded_label_ref ON unrecorded_label (kind, ref);
"""
"""`unrecorded_label` names the labels that the record log lacks. It starts with those of releases up to 13."""

_UNRECORDED = "SELECT DISTINCT label.* FROM unrecorded_label CROSS JOIN label USING (kind, ref)"

_MARK_STALE = """
INSERT OR IGNORE INTO stale_sources SELECT 1 FROM coin_source CROSS JOIN spend USING (txid, vout)
    WHERE txid = ? AND vout = ? AND ? <> EXISTS (SELECT 1 FROM label WHERE kind = 'output' AND ref = ? AND label <> '')
"""
"""Notes that spent change is about to get its first label, or to lose it."""

_State = tuple[str, bool | None]
"""A label, and whether a coin is spendable."""

_UNSET: _State = ("", None)


class LabelLog(Protocol):
    """A client's record log. `append` must pass each record to `index_label`."""

    def now_ms(self) -> int:
        """Return the current Unix time in milliseconds."""

    def locked(self) -> AbstractContextManager[None]:
        """Keep other processes from appending during a `with` block."""

    def append(self, bodies: Sequence[Body]) -> None:
        """Store records, all or none."""


def index_label(db: Connection, entry: LabelRecord) -> None:
    """Apply a record of the log. Call `pass_on_labels` after the last one."""
    key = entry.kind, entry.ref
    if entry.kind == "output" and (outpoint := OUTPOINT.fullmatch(entry.ref)):
        txid, vout = bytes.fromhex(outpoint[1])[::-1], int(outpoint[2])
        db.execute(_MARK_STALE, (txid, vout, bool(entry.label), entry.ref))
    db.execute("DELETE FROM unrecorded_label WHERE kind = ? AND ref = ?", key)
    if (entry.label, entry.spendable) == _UNSET:
        db.execute("DELETE FROM label WHERE kind = ? AND ref = ?", key)
    else:
        db.execute("REPLACE INTO label VALUES (?, ?, ?, ?)", (*key, entry.label, entry.spendable))


def pass_on_labels(db: Connection) -> None:
    """Find the sources of all change again, if labels were given to change that is already spent, or taken from it."""
    if db.execute("SELECT 1 FROM stale_sources").fetchone():
        for statement in TRACE_SOURCES.split(";"):
            db.execute(statement)


def mark_labels_unrecorded(db: Connection) -> None:
    """Prepare for a log that is indexed from its start. That may be another log, which lacks these labels."""
    db.execute("DELETE FROM unrecorded_label")
    db.execute("INSERT INTO unrecorded_label SELECT kind, ref FROM label")


class Labels:
    """The labels of one wallet. With a `log`, the database only indexes them; a node has no such log.

    `marker` is an empty file that exists while there are labels, so that their loss with the database is noticed.
    """

    def __init__(self, book: WalletDb, log: LabelLog | None = None) -> None:
        self._database, self._log = book, log
        self.marker = book.file.with_name(f"has-labels-{book.file.stem.removeprefix('coins-')}")
        book.lay_out(_TABLES)

    def put(self, kind: str, ref: str, label: str, *, spendable: bool | None = None) -> None:
        """Set the label or `spendable` flag of the address, output or transaction `ref`. Pass neither to unlabel it."""
        self._store([(kind, ref, label, spendable)])

    def put_transactions(self, txids: Iterable[str], label: str) -> None:
        """Give several transactions the same label, all or none. An empty label removes theirs."""
        self._store(("tx", txid, label, None) for txid in txids)

    def record_missing(self) -> None:
        """Add to the log the labels that only the database has."""
        if self._log is not None and self._database.rows(f"{_UNRECORDED} LIMIT 1"):
            with self._locked():
                rows = self._database.rows(_UNRECORDED)
                self._commit({(kind, ref): (label, _flag(spendable)) for kind, ref, label, spendable in rows})

    def _store(self, rows: Iterable[tuple[str, str, str, bool | None]]) -> None:
        """Set either the label or `spendable` of each row without clearing the other."""
        with self._locked():
            states: dict[tuple[str, str], _State] = {}
            for kind, ref, label, spendable in rows:
                old_label, old_flag = states.get((kind, ref)) or self._state(kind, ref)
                states[kind, ref] = (
                    (label, old_flag) if spendable is None else (label or old_label, spendable)
                )
            self._commit({key: state for key, state in states.items() if state != self._state(*key)})

    def _locked(self) -> AbstractContextManager[object]:
        return self._database.writing() if self._log is None else self._log.locked()

    def _state(self, kind: str, ref: str) -> _State:
        rows = self._database.rows("SELECT label, spendable FROM label WHERE kind = ? AND ref = ?", kind, ref)
        return (rows[0][0], _flag(rows[0][1])) if rows else _UNSET

    def _commit(self, states: Mapping[tuple[str, str], _State]) -> None:
        if not states:
            return
        at_ms = 0 if self._log is None else self._log.now_ms()
        entries = [LabelRecord(at_ms, *key, *state) for key, state in states.items()]
        if self._log is not None:
            self._log.append(entries)
        else:
            with self._database.writing() as db:
                for entry in entries:
                    index_label(db, entry)
                pass_on_labels(db)
        self._mark()

    def were_lost(self) -> bool:
        """Return True if there are no labels, although the user has not removed them."""
        if not self.has_any():
            return exists(self.marker)
        self._mark()  # the marker may be missing, as after a failed write
        return False

    def has_any(self) -> bool:
        """Return True if anything has a label or is frozen."""
        return bool(self._database.rows("SELECT 1 FROM label LIMIT 1"))

    def _mark(self) -> None:
        with suppress(OSError):  # the marker serves only a warning
            if not self.has_any():
                self.marker.unlink(missing_ok=True)
            elif not exists(self.marker):
                self.marker.touch(0o600)

    def labelled_outputs(self, txid: str) -> list[int]:
        """Return the indexes of a transaction's outputs that have a label or a `spendable` flag."""
        query = "SELECT ref FROM label WHERE kind = 'output' AND ref > ? AND ref < ?"
        refs = (ref for (ref,) in self._database.rows(query, f"{txid}:", f"{txid};"))
        return [
            int(match[2]) for match in map(OUTPOINT.fullmatch, refs) if match
        ]  # old imports were unchecked

    def move_output(self, old: str, new: str) -> None:
        """Move an outpoint's label and flag to another. That keeps a label of its own, and is frozen if either was."""
        with self._locked():
            if (moved := self._state("output", old)) != _UNSET:
                own = self._state("output", new)
                spendable = moved[1] if moved[1] is False or own == _UNSET else own[1]
                self._commit({("output", new): (own[0] or moved[0], spendable), ("output", old): _UNSET})

    def of(self, kind: str) -> dict[str, str]:
        """Return {address, outpoint or txid: label} for all labels of the BIP 329 type `kind`, such as `addr`."""
        return dict(self._database.rows("SELECT ref, label FROM label WHERE kind = ?", kind))

    def get(self, kind: str, ref: str) -> str:
        """Return the label of one address, outpoint or txid, or "" if it has none."""
        rows = self._database.rows("SELECT label FROM label WHERE kind = ? AND ref = ?", kind, ref)
        return str(rows[0][0]) if rows else ""

    def among(self, kind: str, refs: Collection[str]) -> dict[str, str]:
        """Return {ref: label} for those of these addresses, outpoints or txids that have a label."""
        query = "SELECT ref, label FROM label WHERE kind = ? AND label <> '' AND ref IN ({})"
        return dict(self._database.rows_among(query, refs, kind))

    def of_outputs(self, addresses: Mapping[OutPoint, str]) -> list[str]:
        """Return the label of each of these outputs, or else that of its address, or else ""."""
        outpoints = {str(point): address for point, address in addresses.items()}
        of_output, of_address = self.among("output", outpoints), self.among("addr", set(addresses.values()))
        return [of_output.get(point) or of_address.get(address, "") for point, address in outpoints.items()]

    def of_coins(self, coins: Sequence[Coin]) -> list[str]:
        """Act as `of_outputs` on coins of the wallet."""
        if not coins or not self.has_any():
            return [""] * len(coins)
        network, addresses = self._database.wallet.network, dict[tuple[int, int], str]()
        query = "SELECT place, script FROM script WHERE branch = ? AND place IN ({})"
        for branch in {coin.path.branch for coin in coins}:
            places = {coin.path.index for coin in coins if coin.path.branch == branch}
            for place, script in self._database.rows_among(query, places, branch):
                addresses[branch, place] = script_to_address(script, network) or ""
        paid = {coin.outpoint: addresses.get((coin.path.branch, coin.path.index), "") for coin in coins}
        labels = dict(zip(paid, self.of_outputs(paid), strict=True))
        return [labels[coin.outpoint] for coin in coins]

    def addresses_named(self, name: str) -> list[str]:
        """Return the addresses that have this label. The wallet's own count only if no payee has it."""
        name = name.encode(errors="replace").decode()  # arguments that are not UTF-8 have lone surrogates
        query = "SELECT ref FROM label WHERE kind = 'addr' AND label IN (?, ?, ?)"
        spellings = name, normalize("NFC", name), normalize("NFD", name)  # macOS writes accents separately
        named = [ref for (ref,) in self._database.rows(query, *spellings)]
        return [address for address in named if not self.is_own(address)] or named

    def is_own(self, address: str) -> bool:
        """Return True for a watched address of this wallet. Tokens and other devices can label those."""
        try:
            script = address_to_script(address, self._database.wallet.network)
        except ValueError:  # an import takes any text as an address
            return False
        return bool(self._database.rows("SELECT 1 FROM script WHERE script = ?", script))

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
        file = LabelFile(self.of("addr"), self.frozen(), self.get)
        for number, line in enumerate(lines, 1):
            if line.strip():
                file.read(number, line)
        self._store(
            [
                (record.kind, ref, record.label, record.spendable)
                for record in file.taken
                for ref in (attempts(record.ref) if record.kind == "tx" else [record.ref])
            ]
        )
        return file.result()


def _flag(stored: int | None) -> bool | None:
    return None if stored is None else bool(stored)
