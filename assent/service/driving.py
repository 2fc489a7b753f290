"""Runs the worker of one wallet, in a thread of its own, for as long as the wallet needs it."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import closing

from assent._client.datadir.file_watch import FileWatch
from assent._client.datadir.records import wallets_of_client
from assent._client.datadir.stamps import file_id, file_stamp
from assent._client.session import ClientSession
from assent._client.settings.service_config import ServiceConfig, service_file
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent.events import Event, Progress
from assent.service.late_deposits import LateDeposits
from assent.service.requests import OpenRequests
from assent.service.worker import WalletWorker
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.process.party import opened
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.machine.pacing import Backoff
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["drive_wallet"]

_LOOK_EVERY_S, _BUSY_LOOK_EVERY_S = 0.25, 0.1
"""How often a thread looks for what no file announces, and how soon after a round that had work."""

_SHORTEST_PAUSE_MS = 2


class _Outdated(BaseException):
    """The settings, roster or wallet database were replaced. Like an interrupt, this passes all error handling."""


def drive_wallet(
    progress: Progress,
    datadir: DataDir,
    keys: ConnectionKeys,
    requests: OpenRequests,
    settings: Callable[[], ServiceConfig],
    wallet_id: bytes,
    roster: Callable[[], Roster | None] = lambda: None,
) -> None:
    """Drive a wallet's payments, and return once none needs it.

    It starts over if config.yaml, the database, `settings()` or `roster()` changes. With a service.yaml it never
    returns, because programs wait for deposits.
    """
    while True:
        try:
            return _drive_until_outdated(progress, datadir, keys, requests, settings, wallet_id, roster)
        except _Outdated:
            continue


def _drive_until_outdated(
    progress: Progress,
    datadir: DataDir,
    keys: ConnectionKeys,
    requests: OpenRequests,
    settings: Callable[[], ServiceConfig],
    wallet_id: bytes,
    roster: Callable[[], Roster | None],
) -> None:
    config, database, members, in_force = file_stamp(datadir.config_file), None, roster(), settings()

    def check_files() -> None:
        is_replaced = database is not None and file_id(datadir.coins_file(wallet_id)) != database
        is_changed = roster() is not members or settings() != in_force
        if is_replaced or is_changed or file_stamp(datadir.config_file) != config:
            raise _Outdated

    def report(event: Event) -> None:
        progress(event)
        check_files()  # a long sync reports its progress, and must not go on with a backend that was replaced

    watch = FileWatch.of_log(datadir, datadir.config_file, datadir.coins_file(wallet_id))
    with closing(watch), opened(datadir, "client") as party:
        if exists(service_file(datadir)) and not party.store.snapshot.height:
            # Until its first snapshot, the whole log is verified each time that the lock is taken.
            write_snapshot(party.store, NEEDED["client"])
        client = ClientSession(progress, party, keys, wallets_of_client(party))
        with open_wallet(report, datadir, KnownWallet.of(client.book.of_wallet(wallet_id)), party) as wallet:
            database = file_id(datadir.coins_file(wallet_id))
            tidy = _tidying(client, wallet)
            worker = WalletWorker(client, wallet, requests, in_force)
            late = LateDeposits(client, wallet)
            if client.book.of_wallet(wallet_id).is_moved:
                worker.step()  # this syncs it, which no everyday command does any more
                late.report()
            # Nearly all records of a channel wallet are for its other thread, which must not wait for this one.
            pacer = Pacer(watch, is_eager=not is_channel_wallet(wallet.known.wallet.charter))
            while worker.has_work() or exists(service_file(datadir)):
                had_work = worker.step()
                late.report()
                tidy()
                check_files()
                pacer.wait(worker.rests_until(), had_work=had_work)
                check_files()
            tidy()  # `has_work` may have just found that a funding has expired


def _tidying(client: ClientSession, wallet: SyncedWallet) -> Callable[[], None]:
    """Return what cancels the channel of each newly stopped funding. For any other wallet it does nothing."""
    if not is_channel_wallet(wallet.known.wallet.charter):
        return lambda: None
    from assent._client.channels.opening.cancelling import tidying

    return tidying(client, wallet)


class Pacer:
    """Starts a round as soon as a file changes, for as long as changes bring work.

    All wallets share the record log, so each change that brings none doubles the pause. Without `is_eager`, or
    without inotify, the pause is always the longest.
    """

    def __init__(self, watch: FileWatch, *, is_eager: bool) -> None:
        self._watch = watch
        self._is_eager = is_eager
        self._backoff = Backoff(_SHORTEST_PAUSE_MS, round(1_000 * _LOOK_EVERY_S))

    def wait(self, rests_until_s: float, *, had_work: bool) -> None:
        """Sleep until the next round. Before the monotonic time `rests_until_s`, only a change can bring work."""
        look_s = _BUSY_LOOK_EVERY_S if had_work else _LOOK_EVERY_S
        if had_work:
            self._backoff.reset()
        if self._is_eager and self._watch.descriptor is not None:
            self._backoff.next_pause_ms()
        else:
            self._backoff.pause_ms = round(1_000 * look_s)
        pause_s = self._backoff.pause_ms / 1_000
        until_s = max(rests_until_s, time.monotonic() + look_s)
        if not self._watch.wait(pause_s, until_s, gather_s=min(pause_s, _BUSY_LOOK_EVERY_S)):
            self._backoff.reset()
