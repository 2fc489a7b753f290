"""Notices what commands and the owner change in the client's data directory, without taking its lock to look."""

from __future__ import annotations

from assent._client.datadir.records import wallets_of_client
from assent._client.datadir.stamps import log_stamp
from cluster.errors import AuthenticationError
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import check_member
from cluster.process.party import Party, opened
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["LogWatch", "read_new_records"]

_PAYMENT_KINDS = frozenset(
    {"payment", "payment-attempt", "payment-intent", "payment-renewed", "payment-stop", "final"}
)


class LogWatch:
    """Reads the new records of a client's log, to learn which wallets may have work."""

    def __init__(self, datadir: DataDir) -> None:
        self._datadir = datadir
        self._party: Party | None = None
        self._stamp = b""
        self.wallet_ids: set[bytes] = set()
        self.channel_wallet_ids: set[bytes] = set()
        self.is_receiver = False
        self.roster: Roster | None = None
        """The client's roster. It stays the same object until a link changes it."""
        self.removal: AuthenticationError | None = None
        """The error that says that the client has been removed, once it knows that."""

    @property
    def is_current(self) -> bool:
        """True if `changed_wallets` has read all records."""
        return self._party is not None and log_stamp(self._datadir) == self._stamp

    def changed_wallets(self, *, all_of_them: bool = False) -> set[bytes]:
        """Return the wallets that are new or whose payments have changed; at first, or after an error, all."""
        party, self._party, stamp = self._party, None, log_stamp(self._datadir)
        records = set() if party is None or all_of_them or stamp == self._stamp else read_new_records(party)
        changed = {wallet_id for wallet_id, kind in records if kind in _PAYMENT_KINDS}
        has_new_wallet = bool({wallet_id for wallet_id, _ in records} - self.wallet_ids - {NO_WALLET})
        has_new_link = any(kind == "roster-link" for _, kind in records)
        if party is None or all_of_them or has_new_wallet or has_new_link:
            with opened(self._datadir, "client") as party:
                self._note_roster(party)
                wallets = wallets_of_client(party).by_id
                before, self.wallet_ids = self.wallet_ids, set(wallets)
                if party.is_viewer and not party.receiver:  # a host answers no other viewer
                    wallets = {}
                self.channel_wallet_ids = {id_ for id_, w in wallets.items() if is_channel_wallet(w.charter)}
            changed |= self.wallet_ids - before if has_new_wallet else self.wallet_ids
        self.is_receiver = party.receiver is not None
        if self.is_receiver:  # it has no on-chain work, and so needs no chain backend
            changed = set()
        self._party, self._stamp = party, stamp
        return changed

    def _note_roster(self, party: Party) -> None:
        if party.roster is not None and party.roster != self.roster:
            self.roster = party.roster
            try:
                check_member(party)
            except AuthenticationError as error:
                self.removal = error


def read_new_records(party: Party) -> set[tuple[bytes, str]]:
    """Return the wallet ids and kinds of the records that were added since `party` left the log."""
    assert party.left is not None
    first = party.left.height
    party.enter()
    try:
        changed = {(record.wallet_id, record.kind) for record in party.store.read(first)}
        party.leave()
    finally:
        party.close()
    return changed
