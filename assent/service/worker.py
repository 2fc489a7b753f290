"""Keeps one wallet synced and its payments loaded, and runs its queue, refunds, claims and rounds."""

from __future__ import annotations

import time
from dataclasses import replace
from typing import TYPE_CHECKING

from assent._client.books.holdings import freshness
from assent._client.datadir.file_watch import wake_log_watches
from assent._client.datadir.stamps import log_stamp
from assent._client.lightning.refund import request_due_refunds
from assent._client.payment_state.loading import Extent
from assent._client.payment_state.loop_outs import all_loops, open_loops
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import HOLDING, Payment, Status
from assent._client.payment_state.swaps import has_unfinished_swaps
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.authority import Authority
from assent._client.payments.drafting.frozen_coins import find_frozen_coins
from assent._client.payments.driving.broadcasting import state_version
from assent._client.payments.driving.driver import Driver
from assent._client.payments.driving.rounds import Rounds
from assent._client.payments.driving.signer import Signer
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.session import ClientSession
from assent._client.settings.service_config import ServiceConfig
from assent._client.stops.tagging import Tagger
from assent._client.syncing.state import SyncedWallet, backend_unreachable
from assent.service.events import ChainChecked, LoopOutsChecked, StatusChanged
from assent.service.holding import HoldWatch
from assent.service.queueing import QueueWorker
from assent.service.requests import OpenRequests
from assent.service.suspended import SuspendedDevices
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from taproot import Network

if TYPE_CHECKING:
    from assent._client.channels.loop_out.driver import LoopDriver

__all__ = ["WalletWorker"]

_SYNC_EVERY_S, _REGTEST_SYNC_EVERY_S = 10.0, 2.0
_LONGEST_RECONNECT_S = 60.0
_LONGEST_RETRY_S = 600.0

_URGENT_EVERY_S = 0.1
"""How often the urgent steps are looked for while a list of requests is awaited."""

_LOAD_ALL_EVERY_S = 60.0
"""How often all payments are loaded if neither a block nor an unusual record has made that necessary."""

_LONGEST_BUSY_REST_S = 2.0
"""The longest rest with open payments. No file announces a suspension, a lost connection or a freed quota."""


class WalletWorker:
    """Decides when a wallet is synced and its payments are read again. Call `step` again and again."""

    def __init__(
        self, client: ClientSession, wallet: SyncedWallet, requests: OpenRequests, settings: ServiceConfig
    ) -> None:
        self._client, self._datadir, self._wallet = client, client.party.datadir, wallet
        self._signer = Signer(wallet, requests)
        authority = Authority.of(client, wallet.ledger.wallet_id)
        self._driver = Driver(wallet, authority, self._signer, Tagger.of(client.keys))
        self._suspended = SuspendedDevices(client, wallet)
        self._hold = HoldWatch(client, wallet)
        self._queue = QueueWorker(client, wallet, settings, self._driver.batch_limit, self._hold)
        self._rounds = Rounds(
            client,
            self._driver,
            lambda step: self._suspended.holds_back(step.payment),
            wake=lambda: wake_log_watches(self._datadir),
        )
        self._reconnect = Retry(_LONGEST_RECONNECT_S)
        self._refunds = Retry(_LONGEST_RETRY_S)
        self._loops: LoopDriver | None = None
        self._claims = Retry(_LONGEST_RETRY_S)
        self._urgent = Retry(_LONGEST_RETRY_S)
        self._sync_at = self._load_all_at = self._urgent_at = 0.0
        wallet.meanwhile = self._while_asking
        self._statuses: dict[bytes, Status] = {}
        self._due_ids: set[bytes] = set()
        self._unusual: object = None
        self._stamp = b""
        self._synced: object = None
        self._load()

    def has_work(self) -> bool:
        """Return True if a payment, a swap or a loop out is unfinished. Otherwise, stop following all requests."""
        if (stamp := log_stamp(self._datadir)) != self._stamp and not self._is_unaffected(stamp):
            self._load()
        index = self._wallet.ledger.index
        if any(_needs_following(self._state, payment) for payment in self._state.driven):
            return True
        if self._hold.is_held:  # `assent health` reports only the wallets that are followed
            return True
        if index.queue.has_unfinished() or has_unfinished_swaps(self._wallet.book, self._wallet.swaps):
            return True
        self._signer.with_news(self._state)
        return bool(open_loops(self._wallet.book))

    def step(self) -> bool:
        """Sync with the chain if that is due, and take a round of steps. Return False if there was none."""
        self._urgent_at = time.monotonic() + _URGENT_EVERY_S
        # The first question comes before the first sync, which may stop payments.
        if self._hold.is_first and self._hold.ask(self._state):
            self._load()
        has_raced = self._take_urgent_steps()
        if self._hold.ask(self._state):
            self._load()
        if has_drafted := self._queue.step(self._state):
            self._load()
        if has_stepped := self._rounds.take(self._load_if_changed):
            self._stamp = b""  # load again before the next round, together with what arrives until then
        return has_raced or has_drafted or has_stepped

    def _take_urgent_steps(self) -> bool:
        """Sync, which makes the claims, and take the steps that race. Return False if there was no such step."""
        if self._reconnect.is_due and time.monotonic() >= self._sync_at:
            self._sync()
        elif not self._stamp:
            self._load()
        if self._suspended.withdraw(self._state):
            self._load()
        if has_raced := self._rounds.take_races(self._load_if_changed):
            self._load()
        return has_raced

    def _while_asking(self) -> None:
        """Go on with the urgent steps while a coordinator or the node is slow to list requests."""
        if time.monotonic() < self._urgent_at:
            return
        try:
            self._load_if_changed()
            if not self._hold.is_first or self._hold.has_urgent_work(self._state):
                self._take_urgent_steps()
            elif self._suspended.withdraw(self._state):
                self._load()
        except Exception as error:  # the question must not take it for a failure of its own
            self._urgent.report(self._wallet.progress, ServiceTrouble.of("urgent steps", error))
        self._urgent_at = time.monotonic() + _URGENT_EVERY_S

    def rests_until(self) -> float:
        """Return the monotonic time until which only a new record or a commit can make a step due."""
        sync_at = max(self._sync_at, self._reconnect.due_at)
        if self._is_at_rest():
            return sync_at
        if not self._stamp or self._wallet.ledger.index.queue.batch_groups():
            return 0.0
        return min(sync_at, self._rounds.due_at, time.monotonic() + _LONGEST_BUSY_REST_S)

    def _is_at_rest(self) -> bool:
        has_open = any(self._state.holders()) or self._wallet.ledger.index.queue.has_unfinished()
        return bool(self._stamp) and not has_open

    def _is_unaffected(self, stamp: bytes) -> bool:
        """Return True if a channel wallet's new records concern no transaction, and so can wait for the next sync."""
        wallet = self._wallet
        if not is_channel_wallet(wallet.known.wallet.charter) or not wallet.ledger.has_indexed(stamp):
            return False
        is_same = (
            wallet.ledger.stops_and_attempts == self._attempts and self._unusual_records() == self._unusual
        )
        return is_same and self._is_at_rest()

    def _load(self) -> None:
        """Read the payments, close the requests of stopped ones, and report each new status."""
        ledger = self._wallet.ledger
        with ledger.locked():
            if (unusual := self._unusual_records()) != self._unusual or time.monotonic() >= self._load_all_at:
                self._load_all()
                self._unusual = unusual
            version = state_version(ledger)
            with ledger.limited_to(Extent.ACTIVE):
                state = self._state = refresh(ledger, *self._due_ids)
            self._stamp = log_stamp(self._datadir)
            self._attempts = ledger.stops_and_attempts
            self._hold.report()
        self._rounds.use_state(state, version)
        if state.to_close():
            self._driver.close_requests()
        if state.graph.is_current:
            find_frozen_coins(self._client, self._wallet, state)
        self._note(state)
        if all_loops(ledger.book, 1):
            from assent._client.channels.loop_out.findings import loop_findings

            found = tuple(loop_findings(ledger, has_service=True))
            self._wallet.progress(LoopOutsChecked(self._wallet.known.wallet.charter.name, found))

    def _load_if_changed(self) -> bool:
        if has_changed := log_stamp(self._datadir) != self._stamp:
            self._load()
        return has_changed

    def _load_all(self) -> None:
        state = refresh(self._wallet.ledger, *self._statuses)
        self._note(state)
        self._due_ids |= {p.id for p in state.driven if state.unwanted_requests(p)}
        self._load_all_at = time.monotonic() + _LOAD_ALL_EVERY_S

    def _unusual_records(self) -> object:
        """Return a value that changes with anything that could affect a payment that `Extent.ACTIVE` leaves out."""
        wallet = self._wallet
        return wallet.backend_and_tip, wallet.book.height, wallet.ledger.index.disturbances()

    def _note(self, state: PaymentState) -> None:
        """Report each new status, and remember which payments must be loaded again because a step is due."""
        for payment in state.driven:
            status, before = state.status(payment), self._statuses.pop(payment.id, None)
            if status is not before and (status in HOLDING or before is not None):
                self._wallet.progress(StatusChanged(payment.short_id, status))
            if status in HOLDING:
                self._statuses[payment.id] = status
            if status in HOLDING and not self._is_resting(state, payment):
                self._due_ids.add(payment.id)
            else:
                self._due_ids.discard(payment.id)

    def _is_resting(self, state: PaymentState, payment: Payment) -> bool:
        if payment.is_waiting:
            return True
        signed = state.best(payment)
        return payment.queued is not None and signed is not None and not self._rounds.must_send(signed)

    def _sync(self) -> None:
        wallet, before = self._wallet, self._wallet.backend_and_tip
        with wallet.ledger.limited_to(Extent.NONE):  # `_load` reads the payments
            has_news = self._sync_wallet()
        wallet.progress(ChainChecked(wallet.ledger.wallet_id, freshness(wallet).tip_time))
        if wallet.source is None:
            self._reconnect.postpone()
            trouble = ServiceTrouble.of("chain", backend_unreachable(wallet.trouble))
            self._reconnect.report(wallet.progress, trouble)
        else:
            is_regtest = wallet.book.wallet.network is Network.REGTEST
            self._sync_at = time.monotonic() + (_REGTEST_SYNC_EVERY_S if is_regtest else _SYNC_EVERY_S)
            self._reconnect = Retry(_LONGEST_RECONNECT_S)
            if wallet.backend_and_tip != before:
                self._on_new_tip(is_reconnected=not before)
            if has_news:
                self._record_refunds()
        self._drive_loop_outs()
        if has_news:
            self._load()

    def _sync_wallet(self) -> bool:
        """Sync, and return False if nothing can have changed. That case does without the client's lock."""
        wallet, before, self._synced = self._wallet, self._synced, None
        inputs = self._inputs()
        is_quiet = inputs == before and time.monotonic() < self._load_all_at and self._is_state_current()
        if is_quiet and not has_unfinished_swaps(wallet.book, wallet.swaps):
            wallet.read_blocks()
            if has_news := self._inputs() != inputs:
                wallet.follow_blocks()
        else:
            wallet.sync()
            has_news = True
        self._synced = inputs
        return has_news

    def _is_state_current(self) -> bool:
        """Return True if no step was taken since the payments were loaded, and no deadline has passed."""
        ledger = self._wallet.ledger
        state = replace(self._state, now_ms=ledger.now_ms())
        is_late = any(map(state.due_stop, state.driven)) or ledger.index.queue.overdue(state.now_ms)
        return bool(self._stamp) and not is_late

    def _inputs(self) -> object:
        return log_stamp(self._datadir), self._wallet.book.version(), self._wallet.backend_and_tip

    def _drive_loop_outs(self) -> None:
        if open_loops(self._wallet.book):
            from assent._client.channels.loop_out.driver import LoopDriver  # it loads channel code

            self._loops = self._loops or LoopDriver(self._wallet, self._client.keys)
            if not (errors := self._loops.step()):
                self._claims = Retry(_LONGEST_RETRY_S)
            for error in errors:
                self._claims.report(self._wallet.progress, ServiceTrouble.of("loop outs", error))

    def _record_refunds(self) -> None:
        try:
            request_due_refunds(self._wallet, self._driver.authority)
        except Exception as error:
            self._refunds.report(self._wallet.progress, ServiceTrouble.of("swap refunds", error))

    def _on_new_tip(self, *, is_reconnected: bool) -> None:
        if is_reconnected:  # the backend may have restarted with an empty mempool
            state = self._wallet.ledger.state()
            signed = filter(None, map(state.best, state.holders()))
            self._wallet.ledger.index.mark_unchecked(attempt.txid for attempt in signed)
        self._rounds.retry_on_new_tip()


def _needs_following(state: PaymentState, payment: Payment) -> bool:
    """Return True if a payment is open, or if a reorg could still reopen it."""
    status = state.status(payment)
    if status in (Status.CONFIRMED, Status.CANCELLED):
        return not payment.is_imported and not state.is_final(payment)
    return status in HOLDING
