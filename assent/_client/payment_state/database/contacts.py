"""A wallet's labels as the names of payees, with what the nodes last said about listed and removed ones."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.labels import LabelLog, Labels
from cluster.protocol.inputs.likeness import address_looks, name_looks
from taproot import address_to_script, script_to_address

__all__ = ["Contacts"]

_TABLES = """
CREATE TABLE IF NOT EXISTS listed_payee (address TEXT PRIMARY KEY, name TEXT) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS contact_looks (looks TEXT, address TEXT, PRIMARY KEY (looks, address)) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS contact_looks_by_address ON contact_looks (address);
CREATE TABLE IF NOT EXISTS stale_contact AS SELECT ref FROM label WHERE kind = 'addr';
CREATE TRIGGER IF NOT EXISTS note_contact AFTER INSERT ON label WHEN NEW.kind = 'addr'
    BEGIN INSERT INTO stale_contact VALUES (NEW.ref); END;
"""
"""A removed payee's `name` is NULL. `stale_contact` queues the labels that `contact_looks` lacks."""

_WITH_LOOKS = """
SELECT address, label FROM contact_looks CROSS JOIN label ON kind = 'addr' AND ref = address
WHERE looks = ? AND label <> '' ORDER BY address
"""

_AT_ONCE = 2_000


class Contacts(Labels):
    """The labels of one wallet, which are also its owner's `Directory`. A removed payee's label names nobody.

    Call `named`, `alike` and `addresses_named` outside `reading`, since they first index the new labels.
    """

    def __init__(self, book: WalletDb, log: LabelLog | None = None) -> None:
        super().__init__(book, log)
        book.lay_out(_TABLES)

    def listing(self) -> dict[str, str | None]:
        """Return the name of each listed address, and None for each removed one."""
        return dict(self._database.rows("SELECT address, name FROM listed_payee ORDER BY address"))

    def store_listing(self, names: Mapping[str, str], removed: Collection[str]) -> None:
        """Replace what `listing` returns."""
        listing = {**dict.fromkeys(removed), **names}
        if listing != self.listing():
            with self._database.writing() as db:
                db.execute("DELETE FROM listed_payee")
                db.executemany("INSERT INTO listed_payee VALUES (?, ?)", listing.items())

    def is_removed(self, address: str) -> bool:
        """Return True if the nodes have removed this payee, and do not list it again."""
        return bool(
            self._database.rows("SELECT 1 FROM listed_payee WHERE address = ? AND name IS NULL", address)
        )

    def addresses_named(self, name: str) -> list[str]:
        """Return the payees that have this label, and then those whose label only looks the same.

        The wallet's own addresses are returned only if no payee has the label.
        """
        exact = [address for address in super().addresses_named(name) if not self.is_removed(address)]
        if not exact or self.is_own(exact[0]):
            return exact
        return list(dict.fromkeys([*exact, *self.addresses_like(name)]))

    def was_removed(self, name: str) -> bool:
        """Return True if this is the label of a removed payee."""
        return any(map(self.is_removed, super().addresses_named(name)))

    def addresses_like(self, name: str) -> list[str]:
        """Return the payees whose label looks like this name."""
        looks = name_looks(name.encode(errors="replace").decode())
        return [address for address, _ in self._with_looks(looks) if not self.is_removed(address)]

    def name_of(self, payee: bytes) -> str | None:
        """Return the label of a payee's address, or None."""
        address = script_to_address(payee, self._database.wallet.network) or ""
        label = self.get("addr", address)
        return label if label and not self.is_removed(address) else None

    def named(self, looks: str) -> Iterator[tuple[bytes, str]]:
        """Yield each payee whose label has these `name_looks`."""
        return self._as_scripts(entry for entry in self._with_looks(looks) if not self.is_removed(entry[0]))

    def alike(self, looks: Sequence[str]) -> Iterator[tuple[bytes, str]]:
        """Yield each labelled payee whose address has one of these `address_looks`."""
        return self._as_scripts(entry for part in looks for entry in self._with_looks(part))

    def _with_looks(self, looks: str) -> Iterator[tuple[str, str]]:
        self._index_new_labels()
        # An own address may have been labelled before it was watched.
        return (entry for entry in self._database.rows(_WITH_LOOKS, looks) if not self.is_own(entry[0]))

    def _as_scripts(self, entries: Iterable[tuple[str, str]]) -> Iterator[tuple[bytes, str]]:
        for address, label in entries:
            with suppress(ValueError):  # an import takes any text as an address
                yield address_to_script(address, self._database.wallet.network), label

    def _index_new_labels(self) -> None:
        while self._database.rows("SELECT 1 FROM stale_contact LIMIT 1"):
            with self._database.writing() as db:
                queued = db.execute("SELECT rowid, ref FROM stale_contact LIMIT ?", (_AT_ONCE,)).fetchall()
                for row_id, address in queued:
                    db.execute("DELETE FROM stale_contact WHERE rowid = ?", (row_id,))
                    db.execute("DELETE FROM contact_looks WHERE address = ?", (address,))
                    if (label := self.get("addr", address)) and not self.is_own(address):
                        rows = [(looks, address) for looks in {name_looks(label), *address_looks(address)}]
                        db.executemany("INSERT INTO contact_looks VALUES (?, ?)", rows)
