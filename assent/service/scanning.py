"""Scans for the client's commands and for the service's other threads, which so share one Electrum subscription.

To find a deposit that the server never announces, the service also fetches all histories in turn. A full turn takes
at least 4 hours for 2,000 addresses and 3 days for 10,000. `assent rescan` does not wait for it.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from threading import Condition, Thread

from msgspec import ValidationError, convert

from assent._client.backend.service_scan import ScanProgress, ScanRequest
from assent._client.datadir.records import wallets_of_client
from assent._client.datadir.stamps import file_stamp
from assent._client.retrying import ServiceTrouble
from assent.events import Progress
from chain.source import ChainFault, Reporter, Source, Step, Tip
from cluster.errors import UsageError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backends import connect_backends
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.sync import follow
from cluster.process.control_socket import Request
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.wallets.wallet import Wallet
from taproot.wallet import RECEIVE

__all__ = ["Scanners"]

_NOTIFIED_WITHIN_S = 2.0
"""How long after announcing a block a server may take to name the scripts that it changed. No message marks the end."""

_FIRST_REVIEW_S = 600.0
"""How long a new connection waits before its first review, since it asks about every script when it subscribes."""

_LIKELY_ADDRESSES = 50
"""How many of the newest receive addresses are reviewed more often than the rest."""

_KEEP_ALIVE_S = 30.0
_MOST_REQUESTS = 256


class Scanners:
    """Has a thread for each wallet for which a scan was asked."""

    def __init__(self, progress: Progress, datadir: DataDir) -> None:
        self._progress = progress
        self._datadir = datadir
        self._scanners: dict[bytes, _Scanner] = {}

    def answer(self, request: Request) -> ScanProgress:
        """Start a scan, or say how far it is. This never waits. Raise UsageError if the request is invalid."""
        try:
            scan = convert(request, ScanRequest)
        except ValidationError:
            raise UsageError("the request for a scan is malformed", code="invalid-field") from None
        if scan.wallet_id not in self._scanners:
            if len(scan.wallet_id) != 32 or not exists(self._datadir.coins_file(scan.wallet_id)):
                raise UsageError("the request for a scan names no wallet", code="invalid-field")
            self._scanners[scan.wallet_id] = _Scanner(self._progress, self._datadir)
        return self._scanners[scan.wallet_id].answer(scan)


class _Scanner:
    """Serves all requests that have arrived with one scan. After a failure, only a new request connects again."""

    def __init__(self, progress: Progress, datadir: DataDir) -> None:
        self._progress = progress
        self._subscription = _Subscription(datadir)
        self._changed = Condition()
        self._waiting: dict[bytes, ScanRequest] = {}
        self._served = deque[bytes](maxlen=2 * _MOST_REQUESTS)
        Thread(target=self._run, name="scans", daemon=True).start()

    def answer(self, request: ScanRequest) -> ScanProgress:
        with self._changed:
            if request.id in self._served:
                return ScanProgress(is_over=True)
            if len(self._waiting) < _MOST_REQUESTS:
                self._waiting[request.id] = request
                self._changed.notify()
        return ScanProgress(is_over=False, step=self._subscription.step)

    def _run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._waiting, _KEEP_ALIVE_S)
                requests = list(self._waiting.values())
            if requests:  # each sender has stored the addresses that it needs, so any request stands for all
                self._attempt(partial(self._subscription.scan, requests[-1]))
            else:
                self._attempt(self._subscription.keep_alive)
            with self._changed:
                for request in requests:
                    self._served.append(self._waiting.pop(request.id).id)
            self._attempt(self._subscription.review)

    def _attempt(self, work: Callable[[], None]) -> None:
        try:
            work()
        except Exception as error:
            self._subscription.disconnect()
            if not isinstance(error, ChainFault):  # the sender tries the backend itself, and reports that
                self._progress(ServiceTrouble.of("a command's scan", error))
        self._subscription.step = None


class _Subscription(Reporter):
    """One wallet's lasting connection to the chain backends. `step` is the progress of the running scan."""

    def __init__(self, datadir: DataDir) -> None:
        self._datadir = datadir
        self._wallet: Wallet | None = None
        self._source: Source | None = None
        self._config: tuple[int, ...] = ()
        self._tip: Tip | None = None
        self._notified_at_s = 0.0
        self._review_at_s = 0.0
        self._likely: Sequence[bytes] = ()
        self.step: tuple[Step, int, int] | None = None

    def progress(self, step: Step, done: int, total: int) -> None:
        self.step = step, done, total
        self._check_config()

    def keep_alive(self) -> None:
        if self._source is not None:
            self._check_config()
            self._note(self._source.follow())

    def review(self) -> None:
        """Ask about a few scripts again if that is due. The next scan stores what the server never announced."""
        if self._source is not None and time.monotonic() >= self._review_at_s:
            pause_s = self._source.review(self._likely)
            self._review_at_s = time.monotonic() + max(pause_s, _KEEP_ALIVE_S)

    def scan(self, request: ScanRequest) -> None:
        if self._wallet is None:
            with opened(self._datadir, "client") as party:
                self._wallet = wallets_of_client(party).by_id[request.wallet_id]
        with WalletDb.opened(self._datadir, self._wallet) as book:
            # `assent rescan` must ask about every script at once, so it gets a new connection.
            if self._source is not None and book.scans.state.requested_from is None:
                try:
                    return self._follow(book, self._source, request)
                except ChainFault:
                    pass  # the server may have closed the connection
            return self._follow(book, self._connect(), request)

    def disconnect(self) -> None:
        source = self._source
        self._source = self._tip = None
        self._notified_at_s = 0.0
        if source is not None:
            source.close()

    def _connect(self) -> Source:
        self.disconnect()
        datadir = self._datadir
        self._config = file_stamp(datadir.config_file)
        config = read_config(datadir)
        self._source = connect_backends(
            datadir.headers_file, config.network, config.chain, config.socks, self
        )
        self._review_at_s = time.monotonic() + _FIRST_REVIEW_S
        return self._source

    def _follow(self, book: WalletDb, source: Source, request: ScanRequest) -> None:
        def await_notifications(tip: Tip) -> None:
            # Every process believes a block that is marked as scanned, so this comes before the scan.
            self._note(tip)
            if self._notified_at_s > asked_s:
                time.sleep(max(0.0, self._notified_at_s - time.monotonic()))
                self._note(source.follow())  # the reply comes after all notifications so far

        def report(height: int, tip: int) -> None:
            self.progress(Step.BLOCKS, height, tip)

        self._check_config()
        asked_s = time.monotonic()
        follow(book, source, request.used, request.since_s, report, before_scan=await_notifications)
        issued = max(request.used[RECEIVE], book.next_index(RECEIVE))
        self._likely = book.watched_scripts.between((max(0, issued - _LIKELY_ADDRESSES), 0), (issued, 0))

    def _note(self, tip: Tip) -> None:
        if self._tip not in (None, tip):
            self._notified_at_s = time.monotonic() + _NOTIFIED_WITHIN_S
        self._tip = tip

    def _check_config(self) -> None:
        if file_stamp(self._datadir.config_file) != self._config:
            raise ChainFault("config.yaml has changed")
