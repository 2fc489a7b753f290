"""The output scripts that a wallet watches. They are stored to save deriving them, and checked before any use."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from chain.source import ChainTx
from cluster.io.walletdb.sqlite_file import SqliteFile
from taproot import PublicWallet, WalletPath
from taproot.wallet import BRANCHES, CHANGE

_PAGE = 500


class WatchedScripts:
    """The stored scripts of a wallet: on each branch, those from index 0 up to `count(branch)`."""

    def __init__(self, database: SqliteFile, wallet: PublicWallet) -> None:
        self._database, self._wallet = database, wallet
        self._is_cache = False

    def count(self, branch: int) -> int:
        """Return the number of stored scripts on a branch."""
        return self._database.scalar(
            "SELECT coalesce(max(place) + 1, 0) FROM script WHERE branch = ?", branch
        )

    def add(self, branch: int, indexes: range) -> None:
        """Derive and store the scripts at these indexes."""
        rows = ((self._wallet.script(WalletPath(branch, index)), branch, index) for index in indexes)
        with self._database.writing() as db:
            db.executemany("INSERT OR REPLACE INTO script VALUES (?, ?, ?)", rows)

    def repair(self) -> None:
        """Derive and store all scripts again."""
        with self._database.writing() as db:
            counts = {branch: self.count(branch) for branch in BRANCHES}
            db.execute("DELETE FROM script")
            for branch, count in counts.items():
                self.add(branch, range(count))

    def between(self, starts: Sequence[int], ends: Sequence[int]) -> list[bytes]:
        """Return the scripts from index `starts[branch]` up to, but without, `ends[branch]` of each branch."""
        query = "SELECT script FROM script WHERE branch = ? AND place >= ? AND place < ?"
        return [
            script
            for branch in BRANCHES
            for (script,) in self._database.rows(query, branch, starts[branch], ends[branch])
        ]

    def paid_by(self, seen: ChainTx) -> dict[int, WalletPath]:
        """Return the derivation path of each output that pays this wallet, by output index.

        Outputs are looked up in the stored scripts, and each match is verified by deriving its script again.
        """
        paths = {
            vout: WalletPath(*row)
            for vout, (script, _) in enumerate(seen.pays)
            for row in self._database.rows("SELECT branch, place FROM script WHERE script = ?", script)
        }
        with suppress(ValueError, TypeError):  # the stored path is corrupt
            if all(self._wallet.script(path) == seen.pays[vout][0] for vout, path in paths.items()):
                return paths
        self.repair()
        return self.paid_by(seen)

    def use_as_cache(self, next_change: int) -> None:
        """Let the wallet read scripts from here. If the one at change index `next_change` is wrong, repair all."""
        stored = self.between((0, next_change), (0, next_change + 1))
        if stored not in ([], [self._wallet.script(WalletPath(CHANGE, next_change))]):
            self.repair()
            self._is_cache = False
        elif not self._is_cache:  # each call makes the wallet start its search again
            self._wallet.use_cached_scripts(_ScriptCache(self._database))
            self._is_cache = True


class _ScriptCache(Mapping[tuple[int, int], bytes]):
    """Stored scripts by (branch, index), read a page at a time. Iterating covers only the last page read."""

    def __init__(self, database: SqliteFile) -> None:
        self._database = database
        self._page: tuple[int, int] | None = None
        self._scripts: dict[tuple[int, int], bytes] = {}

    def __getitem__(self, path: tuple[int, int]) -> bytes:
        branch, start = path[0], path[1] - path[1] % _PAGE
        if (branch, start) != self._page:
            self._page, self._scripts = (branch, start), {}
            query = "SELECT place, script FROM script WHERE branch = ? AND place >= ? AND place < ?"
            with suppress(
                sqlite3.ProgrammingError
            ):  # the database is closed, so the wallet derives the script
                rows = self._database.rows(query, branch, start, start + _PAGE)
                self._scripts.update(((branch, index), script) for index, script in rows)
        return self._scripts[path]

    def __iter__(self) -> Iterator[tuple[int, int]]:
        return iter(self._scripts)

    def __len__(self) -> int:
        return len(self._scripts)

    def __bool__(self) -> bool:
        return True  # the wallet checks its results only while it has a cache
