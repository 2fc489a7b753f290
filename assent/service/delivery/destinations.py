"""Runs one thread for each entry of `webhooks` and `notify`, so that none can delay another, or a payment."""

from __future__ import annotations

import math
import time
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from threading import Lock, Thread

from assent._client.datadir.file_watch import FileWatch
from assent._client.datadir.records import wallets_of_client
from assent._client.datadir.stamps import file_id
from assent._client.deliveries.channels import publish, run_command
from assent._client.deliveries.posting import Poster
from assent._client.deliveries.store import DeliveryStore, forget_other_subscriptions
from assent._client.deliveries.subscriptions import Entry, Subscription, subscribe
from assent._client.keeping import is_kept
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.settings.service_config import ServiceConfig, WebhookConfig
from assent._client.store_gate import StoreGate
from assent.events import Progress
from assent.service.delivery.backlog import now_ms
from assent.service.delivery.notifier import Notifier
from assent.service.delivery.webhook import WebhookSender
from cluster.io.presence import paths_in
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from cluster.process.party import opened
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["Destination", "destinations", "start_deliveries"]

_LOOK_EVERY_S = 0.25
_LIST_EVERY_S = 2.0
_LONGEST_RETRY_S = 60.0


def start_deliveries(progress: Progress, datadir: DataDir, config: ServiceConfig) -> None:
    """Start to deliver events. Call this before the service logs any, because a new entry gets only later ones."""
    for destination in destinations(progress, datadir, config):
        Thread(target=destination.run, daemon=True).start()


def destinations(progress: Progress, datadir: DataDir, config: ServiceConfig) -> list[Destination]:
    """Subscribe the entries of service.yaml, and return a `Destination` for each."""
    subscriptions = subscribe(datadir.path, config, now_ms())
    shared = _Shared(
        progress, datadir, _WalletList(datadir), [subscription.id for subscription in subscriptions]
    )
    named: list[tuple[str, Entry]] = [
        *((f"webhook {n} ({entry.url.host})", entry) for n, entry in enumerate(config.webhooks, 1)),
        *(
            (f"notify {n} ({entry.ntfy.host if entry.ntfy else 'command'})", entry)
            for n, entry in enumerate(config.notify, 1)
        ),
    ]
    return [
        Destination(shared, *pair, subscription)
        for pair, subscription in zip(named, subscriptions, strict=True)
    ]


class _WalletList:
    """The client's wallets by name, for any thread. `get` reads the record log only when a database appears."""

    def __init__(self, datadir: DataDir) -> None:
        self._datadir, self._lock = datadir, Lock()
        self._files: set[Path] | None = None
        self._wallets: dict[str, Wallet] = {}
        self._moved, self._moved_until = set[bytes](), 0.0

    def get(self) -> dict[str, Wallet]:
        with self._lock:
            self._read()
            return self._wallets

    def is_moved(self, wallet: Wallet) -> bool:
        if time.monotonic() >= self._moved_until:  # a block can have thousands of deposits
            with opened(self._datadir, "client") as party:
                entries = wallets_of_client(party).wallets.values()
            self._moved = {entry.charter.wallet_id for entry in entries if entry.is_moved}
            self._moved_until = time.monotonic() + _LIST_EVERY_S
        return wallet.wallet_id in self._moved

    def _read(self) -> None:
        files = set(paths_in(self._datadir.path, "coins-*.sqlite3"))
        if files != self._files:
            with opened(self._datadir, "client") as party:
                entries = wallets_of_client(party).wallets.items()
            self._wallets = {name: entry.wallet for name, entry in entries if entry.wallet is not None}
            self._files = files


@dataclass(frozen=True, slots=True)
class _Shared:
    progress: Progress
    datadir: DataDir
    wallets: _WalletList
    subscription_ids: list[str]


@dataclass(frozen=True, slots=True)
class _OpenWallet:
    file_id: int
    book: WalletDb
    sender: WebhookSender | Notifier


class Destination:
    """One entry of `webhooks` or `notify`, which serves its wallets in turn. `name` has no secret."""

    def __init__(self, shared: _Shared, name: str, entry: Entry, subscription: Subscription) -> None:
        self._shared, self._name, self._entry, self._subscription = shared, name, entry, subscription
        url = entry.url if isinstance(entry, WebhookConfig) else entry.ntfy
        self._poster = None if url is None else Poster(shared.datadir, url)
        self._gate = StoreGate(shared.datadir)
        self._open: dict[str, _OpenWallet] = {}
        self._retries: dict[str, Retry] = {}
        self._unchecked = set(entry.only.wallets)
        self.is_at_rest = False
        """True if after the last `step` only a commit to a wallet database can bring work."""

    def run(self) -> None:
        """Deliver events until the process exits."""
        watch = FileWatch.of_databases(self._shared.datadir)
        while True:
            if not self.step():
                watch.wait(_LOOK_EVERY_S, math.inf if self.is_at_rest else 0.0)

    def step(self) -> bool:
        """Give each wallet a turn, and return True if more can be sent at once. Errors are reported, not raised."""
        is_recorded = isinstance(self._entry, WebhookConfig) and self._gate.is_on
        if is_recorded and not is_kept(self._shared.datadir, 0):  # an old copy has old webhooks too
            self.is_at_rest = False
            return False
        wallets, has_more = self._wallets(), False
        self.is_at_rest = True
        for name, wallet in wallets.items():
            since_ms = self._subscription.since_ms(name)
            if since_ms is None or (name in self._retries and not self._retries[name].is_due):
                continue
            try:
                has_more |= self._step(name, wallet, since_ms)
                self._retries.pop(name, None)
            except Exception as error:
                self._close(name)  # the next turn starts from what is stored
                self._postpone(name, error)
        self.is_at_rest &= not self._retries
        return has_more

    def close(self) -> None:
        """Close the databases and the connection. Call this in the thread that called `step`."""
        for name in list(self._open):
            self._close(name)
        if self._poster is not None:
            self._poster.close()

    def _wallets(self) -> dict[str, Wallet]:
        if "" in self._retries and not self._retries[""].is_due:
            return {}
        try:
            wallets = self._shared.wallets.get()
        except Exception as error:
            self._postpone("", error)
            return {}
        self._retries.pop("", None)
        if self._unchecked - wallets.keys():
            self._warn(
                "unknown-wallet", "`wallets` in service.yaml names a wallet that this client does not have"
            )
        self._unchecked.clear()
        return wallets

    def _step(self, name: str, wallet: Wallet, since_ms: int) -> bool:
        current = file_id(self._shared.datadir.coins_file(wallet.wallet_id))
        if name in self._open and self._open[name].file_id != current:
            self._close(name)
        if current is None:
            return False
        if name not in self._open:
            self._open[name] = self._opened(wallet, current, since_ms)
        sender = self._open[name].sender
        has_more = sender.step()
        self.is_at_rest &= sender.is_at_rest
        return has_more

    def _opened(self, wallet: Wallet, current: int, since_ms: int) -> _OpenWallet:
        with ExitStack() as on_error:
            book = WalletDb(self._shared.datadir.coins_file(wallet.wallet_id), wallet.public)
            on_error.callback(book.close)
            # Payments must not wait for these writes to reach the disk. Losing the last ones only repeats events.
            book.rows("PRAGMA synchronous = NORMAL")
            store = DeliveryStore(book, self._subscription.id, since_ms)
            forget_other_subscriptions(book, self._shared.subscription_ids)
            sender = self._sender(wallet, store)
            on_error.pop_all()
        return _OpenWallet(current, book, sender)

    def _sender(self, wallet: Wallet, store: DeliveryStore) -> WebhookSender | Notifier:
        entry, poster = self._entry, self._poster
        if isinstance(entry, WebhookConfig):
            assert poster is not None
            return WebhookSender(entry, poster, store, self._warn, self._gate)
        send = (
            partial(run_command, entry.command) if poster is None else partial(publish, poster, entry.token)
        )
        return Notifier(
            entry, send, wallet, store, self._warn, partial(self._shared.wallets.is_moved, wallet), self._gate
        )

    def _close(self, name: str) -> None:
        if name in self._open:
            self._open.pop(name).book.close()

    def _postpone(self, name: str, error: Exception) -> None:
        retry = self._retries.setdefault(name, Retry(_LONGEST_RETRY_S))
        retry.postpone()
        retry.report(self._shared.progress, ServiceTrouble.of(self._name, error))

    def _warn(self, code: str, text: str) -> None:
        self._shared.progress(ServiceTrouble(self._name, code, text))
