"""Read the figures of a client's wallets from their databases, without a sync and without writing a payment."""

from __future__ import annotations

import sqlite3
import time
from collections.abc import Iterator
from functools import lru_cache
from pathlib import Path

from assent._client.books.holdings import balance
from assent._client.datadir.records import wallets_of_client
from assent._client.deliveries.store import webhook_backlog
from assent._client.payment_state.forwards import forward_totals
from assent._client.payments.results.counting import count_payments
from assent._client.settings.service_config import read_service_config
from assent._client.syncing.state import KnownWallet, SyncedWallet, stored_wallet
from assent._device.monitoring.catalogue import Sample
from assent._device.monitoring.readings import Reading
from assent._device.monitoring.service_status import ServiceStatus
from cluster.errors import ClusterError
from cluster.io.presence import paths_in
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = ["wallet_samples"]

_LOCK_WAIT_S = 2.0
_READ_ERRORS = (ClusterError, sqlite3.Error, OSError, ValueError)


def wallet_samples(client: Reading) -> Iterator[Sample]:
    """Yield the samples of each wallet that has a database. What cannot be read is left out."""
    is_readable = True
    try:
        wallets = _wallets(client.datadir)
    except _READ_ERRORS:
        wallets, is_readable = {}, False
    for name, known in wallets.items():
        if isinstance(client.status, ServiceStatus):
            yield Sample("wallet_followed", known.wallet.wallet_id.hex() in client.status.wallets, (name,))
        try:
            yield from _figures(client.datadir, name, known, has_service=client.status is not None)
        except _READ_ERRORS:
            is_readable = False
    yield Sample("wallets_readable", is_readable)


def _wallets(datadir: DataDir) -> dict[str, KnownWallet]:
    databases = frozenset(paths_in(datadir.path, "coins-*.sqlite3"))
    return _wallets_with(datadir.root, datadir.network, databases) if databases else {}


@lru_cache(maxsize=4)
def _wallets_with(root: Path, network: str, databases: frozenset[Path]) -> dict[str, KnownWallet]:
    """Read the wallets from the record log. Only this needs the client's lock, so it is done once for each set."""
    datadir = DataDir(root, network)
    datadir.lock(_LOCK_WAIT_S).release()  # `opened` would wait for longer than a scrape may take
    with opened(datadir, "client") as party:
        wallets = {name: KnownWallet.of(entry) for name, entry in wallets_of_client(party).wallets.items()}
    return {
        name: known
        for name, known in wallets.items()
        if datadir.coins_file(known.wallet.wallet_id) in databases
    }


def _figures(datadir: DataDir, name: str, known: KnownWallet, *, has_service: bool) -> Iterator[Sample]:
    with stored_wallet(datadir, known) as wallet:
        for sample in (*_payments(wallet), *_coins(wallet), *_forwards(wallet)):
            yield sample._replace(labels=(name, *sample.labels))
        if not has_service and is_channel_wallet(known.wallet.charter):  # a service reports these itself
            from assent._client.channels.loop_out.findings import loop_findings

            found = {(name, it.code, it.severity) for it in loop_findings(wallet.ledger, has_service=False)}
            yield from (Sample("channel_finding", 1, labels) for labels in sorted(found))
        # This comes last, so that an invalid service.yaml hides nothing else.
        yield Sample("webhook_backlog", webhook_backlog(wallet.book, read_service_config(datadir)), (name,))


def _payments(wallet: SyncedWallet) -> Iterator[Sample]:
    counts, now_ms = count_payments(wallet), wallet.ledger.now_ms()
    yield from (Sample("payments", count, (status,)) for status, count in counts.by_status.items())
    yield Sample("oldest_open_payment_seconds", max(0, now_ms - (counts.oldest_open_ms or now_ms)) // 1000)


def _forwards(wallet: SyncedWallet) -> Iterator[Sample]:
    if is_channel_wallet(wallet.known.wallet.charter):
        totals = forward_totals(wallet.book)
        yield Sample("forwards_total", totals.settled, ("settled",))
        yield Sample("forwards_total", totals.lost, ("lost",))
        yield Sample("forward_earned_msat_total", totals.earned_msat)
        yield Sample("forward_lost_msat_total", totals.lost_msat)


def _coins(wallet: SyncedWallet) -> Iterator[Sample]:
    tip_s = wallet.ledger.synced_s
    if tip_s is None:
        return
    sums = balance(wallet)
    for kind in ("available", "reserved", "unconfirmed", "frozen", "in_swaps"):
        yield Sample("balance_sats", getattr(sums, f"{kind}_sats"), (kind,))
    if wallet.book.height >= 0:
        yield Sample("chain_height", wallet.book.height)
    if tip_s:
        yield Sample("chain_tip_age_seconds", max(0, int(time.time()) - tip_s))
