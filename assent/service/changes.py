"""Notices what commands and the owner change in the client's data directory, without taking its lock to look."""

from __future__ import annotations

from assent._client.records import wallets_of_client
from assent._client.stamps import log_stamp
from cluster.process.party import Party, opened
from cluster.storage.datadir import DataDir

__all__ = ["LogWatch", "log_stamp"]

_PAYMENT_KINDS = frozenset({"payment", "payment-attempt", "payment-stop", "final"})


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
