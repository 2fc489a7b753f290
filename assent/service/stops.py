"""Has the wallet service sign its client's revocations and withdrawals, and apply those that its log has lost."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import closing
from threading import Thread

from assent._client.datadir.records import wallets_of_client
from assent._client.datadir.stamps import log_stamp
from assent._client.payments.all_wallets import AllWallets
from assent._client.payments.commands.returned_stops import apply_returned_stops
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.session import ClientSession
from assent._client.stops.sending import exchange_stops, unsigned_stops
from assent.events import Progress
from assent.service.changes import read_new_records
from cluster.devices.tag_stops import TagStop
from cluster.io.storage.datadir import DataDir
from cluster.process.party import Party, opened
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.board import STATEMENT

__all__ = ["StopKeeper", "start_keeping_stops"]

_LOOK_EVERY_S = 1.0
_LONGEST_RETRY_S = 600.0

_EXCHANGE_EVERY_S = 300.0
"""How often an idle client or viewer connects, to learn that a wallet has been moved."""

_KINDS = frozenset({"token-revoked", "payment-stop", "closed", STATEMENT})
"""The kinds of record after which there may be a stop to sign or to apply. A refused request is `closed`."""


def start_keeping_stops(progress: Progress, datadir: DataDir, keys: ConnectionKeys) -> None:
    """Start the thread that runs a `StopKeeper`."""

    def keep() -> None:
        keeper, retry = StopKeeper(progress, datadir, keys), Retry(_LONGEST_RETRY_S)
        while True:
            try:
                keeper.step()
                retry.restart()
            except Exception as error:
                retry.postpone()
                retry.report(progress, ServiceTrouble.of("revocations and withdrawals", error))
                retry.wait()
            time.sleep(_LOOK_EVERY_S)

    Thread(target=keep, name="stops", daemon=True).start()


class StopKeeper:
    """Connects at the start, after each new stop and every few minutes, until all statements are exchanged."""

    def __init__(self, progress: Progress, datadir: DataDir, keys: ConnectionKeys) -> None:
        self._progress = progress
        self._datadir = datadir
        self._keys = keys
        self._stamp: bytes | None = None
        self._party: Party | None = None
        self._exchange: Retry | None = Retry(_LONGEST_RETRY_S)
        self._exchanged_at = time.monotonic()

    def step(self) -> None:
        """Look at the new records, if there are any, and connect if that is due."""
        if self._exchange is None and time.monotonic() - self._exchanged_at >= _EXCHANGE_EVERY_S:
            self._exchange = Retry(_LONGEST_RETRY_S)
        is_due = self._exchange is not None and self._exchange.is_due
        if not is_due and not self._has_news():
            return
        self._party = None
        with opened(self._datadir, "client") as party:
            stamp, head = log_stamp(self._datadir), party.store.head
            if party.roster is None or party.receiver:
                self._rest()
            elif not party.is_viewer:
                self._sign_and_apply(self._session(party), is_due=is_due)
            elif is_due:
                self._exchange_with(self._session(party), [])
        party.left = head  # others may have written while it was connected
        self._party, self._stamp = party, stamp

    def _has_news(self) -> bool:
        """Read only the new records, since each payment adds some and opening the whole directory is slow."""
        if self._party is None:
            return True
        if (stamp := log_stamp(self._datadir)) == self._stamp:
            return False
        party, self._party = self._party, None
        kinds = {kind for _, kind in read_new_records(party)}
        self._party, self._stamp = party, stamp
        return not kinds.isdisjoint(_KINDS)

    def _sign_and_apply(self, client: ClientSession, *, is_due: bool) -> None:
        with closing(AllWallets(client.party, client.book)) as wallets:
            stops = unsigned_stops(client, (ledger for _, ledger in wallets))
        if stops or is_due:
            self._exchange_with(client, stops)
        apply_returned_stops(client)

    def _session(self, party: Party) -> ClientSession:
        return ClientSession(self._progress, party, self._keys, wallets_of_client(party))

    def _exchange_with(self, client: ClientSession, stops: Sequence[TagStop]) -> None:
        retry = Retry(_LONGEST_RETRY_S) if stops or self._exchange is None else self._exchange
        retry.postpone()
        if exchange_stops(client, stops):
            self._rest()
        else:
            self._exchange = retry

    def _rest(self) -> None:
        self._exchange = None
        self._exchanged_at = time.monotonic()
