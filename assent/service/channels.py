"""Drives the payments and follows the invoices of one channel wallet.

This has a thread of its own, so that neither waits for the chain backend, and no transaction waits for the host.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from contextlib import closing
from typing import TYPE_CHECKING

from assent._client.channels.accounting.forwards import ForwardWatch
from assent._client.channels.accounting.history import HistoryUpkeep
from assent._client.channels.accounting.movements import MovementWatch
from assent._client.channels.capacity import CapacityWatch
from assent._client.channels.invoices.receiving import InvoiceWatch
from assent._client.channels.loop_out.proving import Prover
from assent._client.channels.loop_out.recovering import LoopSearch
from assent._client.channels.news_line import NewsLine, news_line
from assent._client.channels.offer_replies import OfferDesk
from assent._client.channels.payments.driver import PaymentDriver
from assent._client.channels.receivable import theft_warning
from assent._client.channels.sales import configured_sales
from assent._client.channels.status.health import free_coins_sats, health_of, without_host
from assent._client.channels.status.unexplained import UnexplainedWatch
from assent._client.datadir.file_watch import FileWatch
from assent._client.datadir.records import wallets_of_client
from assent._client.datadir.stamps import file_id, file_stamp, log_stamp
from assent._client.payment_state.events.reporting import Reporter
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent.events import Progress
from assent.service.events import ChannelsChecked, ChannelsFollowed
from assent.service.suspended import SuspendedDevices
from cluster.admin.control.channel_replies import ChannelHealth
from cluster.features.channels.protocol.clients.requests import Status
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.roster.roster import Roster

if TYPE_CHECKING:
    from assent._client.channels.invoices.receipts import ReceiptWatch
    from assent.service.receiver import ReceiverWorker

__all__ = ["ChannelWorker", "drive_channels", "worker_for"]

_BUSY_PAUSE_S, _IDLE_PAUSE_S = 0.03, 0.1
"""The shortest pause between rounds. What arrives meanwhile shares the next round's commits."""

_QUEUE_PAUSE_S = 0.25
"""The pause while the host has a queue, so that members judge and store the further requests in large batches."""

_PING_LATER_S = 3.0
"""While no news is expected, the client pings every 5 s, since after 6 s it would turn to another coordinator."""

_GATHER_S = 0.01
_LOOK_EVERY_S, _CHECK_EVERY_S = 1.0, 10.0
_MOST_EXAMINED = 128


class ChannelWorker:
    """Takes, in each round, all steps that are due for all payments and invoices."""

    def __init__(
        self,
        client: ClientSession,
        wallet: SyncedWallet,
        line: NewsLine,
        desk: OfferDesk | None = None,
        is_checking: Callable[[], bool] = lambda: False,
    ) -> None:
        self._datadir, self._ledger, self._line = client.party.datadir, wallet.ledger, line
        self._desk = desk or OfferDesk(self._datadir)
        self._suspended = SuspendedDevices(client, wallet)
        self._payments = PaymentDriver(
            wallet, line, client, holds_back=self._suspended.bars, is_checking=is_checking
        )
        self._invoices, self._capacity = (
            InvoiceWatch(wallet.ledger, line),
            CapacityWatch(wallet, line, self._check),
        )
        self._prover = Prover(wallet.ledger, line)
        self._lost_loops = LoopSearch(wallet.ledger, line, client.keys)
        self._forwards = ForwardWatch(wallet.ledger, line)
        self._movements = MovementWatch(wallet.ledger, line)
        self._unexplained = UnexplainedWatch(wallet.ledger, line, self._movements)
        self._history = HistoryUpkeep(wallet.ledger, line)
        self._progress, self._wallet, self._keys = client.progress, wallet, client.keys
        self._receipt_watch: ReceiptWatch | None = None
        self._health: ChannelHealth | None = None
        self._sales = configured_sales(self._datadir, wallet.known.wallet.charter.name)
        self._check_at = 0.0
        self._indexed, self._look_at = b"", 0.0
        self._version: object = None

    def step(self) -> bool:
        """Take a round without waiting for the network. Return True while a payment or an answer is awaited."""
        self._line.connection.poll()
        arrived, stamp = self._line.take(), log_stamp(self._datadir)
        was_asked = self._desk.is_busy  # the next batch of public invoices often follows an answer at once
        self._desk.step(self._line, lambda: theft_warning(self._wallet))
        is_due, has_changed = time.monotonic() >= self._look_at, False
        if is_due and stamp != self._indexed:
            self._indexed = stamp
            self._report_leftovers(stamp)
        if is_due:
            self._look_at = time.monotonic() + _LOOK_EVERY_S
            self._withdraw_suspended()
        version = self._ledger.book.version()
        has_news = bool(arrived) or self._line.inbox.has_verdicts or self._payments.gate.has_opened()
        if has_news or is_due or version != self._version:
            has_changed = self._payments.step(arrived)
            has_changed |= self._invoices.step(arrived)
            self._prover.step()
            self._lost_loops.step()
        if self._receipt_watch or any(item.metadata for news in arrived for item in news.invoices):
            has_changed |= self._receipts().step(arrived)
        has_changed |= self._forwards.step()
        has_changed |= self._movements.step()
        self._version = version
        self._history.step()
        if self._desk.take_silence():
            self._capacity.note_silence()
        self._capacity.step(has_changed=has_changed | self._desk.take_change())
        return self._payments.is_busy or self._desk.is_busy or was_asked

    @property
    def busy_pause_s(self) -> float:
        """The shortest pause after a round for which `step` returned True."""
        return _QUEUE_PAUSE_S if self._payments.has_queue else _BUSY_PAUSE_S

    def rests_until(self) -> float:
        """Return the monotonic time until which only a message, a new record or a commit can make a step due."""
        if self._payments.gate.is_waiting:  # the store's answer changes no watched file
            return 0.0
        channels = self._ledger.index.channels
        is_open = bool(channels.requested()) or next(channels.waiting_tokens(), None) is not None
        must_look = is_open or self._payments.has_calls or log_stamp(self._datadir) != self._indexed
        look_at = (
            self._look_at
            if must_look
            else max(self._look_at, min(self._invoices.due_at, self._prover.due_at, self._lost_loops.due_at))
        )
        expects_news = look_at < math.inf or self._capacity.is_asking or self._desk.is_busy
        return min(look_at, self._capacity.due_at, self._line.due_at + (0 if expects_news else _PING_LATER_S))

    def _receipts(self) -> ReceiptWatch:
        from assent._client.channels.invoices.receipts import ReceiptWatch  # only public routes need it

        self._receipt_watch = self._receipt_watch or ReceiptWatch(self._ledger, self._line, self._keys)
        return self._receipt_watch

    def _report_leftovers(self, stamp: bytes) -> None:
        """Index and report what a killed process, or a token's revocation, has stored."""
        ledger, index = self._ledger, self._ledger.index
        if not ledger.has_indexed(stamp) or index.channels.unreported(1) or index.invoices.unreported(1):
            with ledger.locked():
                Reporter(ledger).report_channels()

    def _check(self, status: Status | None) -> None:
        """Report the wallet's figures. A busy wallet gets a status every second, which is more often than needed."""
        wallet = self._line.wallet
        self._desk.note_status(status)
        if status is not None and (status.receipts_end or self._line.former_hosts()):
            self._receipts().ask(status.receipts_end)
        if status is not None:
            self._forwards.ask(status)
            self._movements.ask(status)
            self._unexplained.take(status)
        if status is None:
            self._health, self._check_at = without_host(wallet, self._health, self._sales), 0.0
        elif status.refused is None and time.monotonic() >= self._check_at:
            roster, self._check_at = self._line.connection.client.roster, time.monotonic() + _CHECK_EVERY_S
            self._health = health_of(
                wallet, roster, status, free_coins_sats(self._wallet, status.tip), self._sales
            )
        else:
            return
        self._progress(ChannelsChecked(self._health))

    def _withdraw_suspended(self) -> None:
        channels = self._ledger.index.channels
        ids = [row.payment for row in channels.requested() if not row.token and not row.is_stopped]
        if ids := [*ids, *channels.waiting(b"", _MOST_EXAMINED)]:
            self._suspended.withdraw(self._ledger.state_of(*ids))


def worker_for(
    client: ClientSession,
    wallet: SyncedWallet,
    line: NewsLine,
    desk: OfferDesk | None = None,
    is_checking: Callable[[], bool] = lambda: False,
) -> ChannelWorker | ReceiverWorker:
    """Return the worker of a client or of a receiver."""
    if client.party.receiver is None:
        return ChannelWorker(client, wallet, line, desk, is_checking)
    from assent.service.receiver import ReceiverWorker

    return ReceiverWorker(client, wallet, line, desk)


def drive_channels(
    progress: Progress,
    datadir: DataDir,
    keys: ConnectionKeys,
    wallet_id: bytes,
    roster: Callable[[], Roster | None],
    desk: OfferDesk | None = None,
    is_checking: Callable[[], bool] = lambda: False,
) -> None:
    """Run a wallet's worker until config.yaml, the wallet database or `roster()` is replaced."""
    watch = FileWatch.of_log(datadir, datadir.config_file, datadir.coins_file(wallet_id))
    with closing(watch), opened(datadir, "client") as party:
        client = ClientSession(progress, party, keys, wallets_of_client(party))

        def files() -> tuple[object, ...]:
            return file_stamp(datadir.config_file), file_id(datadir.coins_file(wallet_id)), id(roster())

        entry = client.book.of_wallet(wallet_id)
        if entry.wallet and entry.wallet.may_receive:
            progress(ChannelsFollowed(entry.charter.name))
        with open_wallet(progress, datadir, KnownWallet.of(entry), party) as wallet:
            before = files()
            with news_line(client, wallet.known.wallet) as line:
                worker = worker_for(client, wallet, line, desk, is_checking)
                while files() == before:
                    pause_s = worker.busy_pause_s if worker.step() else _IDLE_PAUSE_S
                    watch.wait(pause_s, worker.rests_until(), line.connection.pollables, gather_s=_GATHER_S)
