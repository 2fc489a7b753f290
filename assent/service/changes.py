"""Notices what commands and the owner change in the client's data directory, without taking its lock to look."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from assent._client.records import wallets_of_client
from cluster.process.party import Party, opened
from cluster.storage.datadir import DataDir
from cluster.storage.witness import Witness

__all__ = ["LogWatch", "file_id", "file_stamp", "log_stamp"]

_PAYMENT_KINDS = frozenset({"payment", "payment-attempt", "payment-stop", "final"})


def log_stamp(datadir: DataDir) -> bytes:
    """Return a value that changes whenever a record is added to the log."""
    with suppress(OSError):
        return Witness.beside(datadir.database).read_bytes()
    return b""


def file_stamp(path: Path) -> tuple[int, ...]:
    """Return a value that changes whenever a file is written, replaced or deleted."""
    with suppress(OSError):
        status = path.stat()
        return status.st_ino, status.st_size, status.st_ctime_ns
    return ()


def file_id(path: Path) -> int | None:
    """Return a value that changes when an open file is replaced or deleted, but not when it is written."""
    with suppress(OSError):
        return path.stat().st_ino
    return None


class LogWatch:
    """Reads the new records of a client's log, to learn which wallets may have work."""

    def __init__(self, datadir: DataDir) -> None:
        self._datadir = datadir
        self._party: Party | None = None
        self._stamp = b""

    def changed_wallets(self, *, all_of_them: bool = False) -> set[bytes]:
        """Return the ids of the wallets whose payments have changed. The first call, or one after an error, has all."""
        party, self._party, stamp = self._party, None, log_stamp(self._datadir)
        if party is None or all_of_them:
            with opened(self._datadir, "client") as party:
                changed = set(wallets_of_client(party).by_id)
        else:
            changed = set() if stamp == self._stamp else _read_new_records(party)
        self._party, self._stamp = party, stamp
        return changed


def _read_new_records(party: Party) -> set[bytes]:
    assert party.left is not None
    first = party.left.height
    party.enter()
    try:
        changed = {record.wallet_id for record in party.store.read(first) if record.kind in _PAYMENT_KINDS}
        party.leave()
    finally:
        party.close()
    return changed
