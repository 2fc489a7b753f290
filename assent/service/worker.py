"""Drives the payments of one wallet for as long as any of them needs it. Each wallet has a thread of its own."""

from __future__ import annotations

import time
from collections.abc import Iterator
from enum import Enum, auto
from typing import NamedTuple

from assent._client.lightning.refund import request_due_refunds
from assent._client.payment_state.machine import PaymentState
from assent._client.payment_state.model import HOLDING, Attempt, Payment, Status
from assent._client.payment_state.swaps import has_unfinished_swaps
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.authority import Authority
from assent._client.payments.broadcasting import Broadcaster
from assent._client.payments.driver import Driver
from assent._client.payments.other_clients import look_at_other_clients
from assent._client.records import wallets_of_client
from assent._client.session import ClientSession
from assent._client.state import KnownWallet, SyncedWallet, backend_unreachable, open_wallet
from assent.events import Event, Progress
from assent.service.changes import file_id, file_stamp, log_stamp
from assent.service.events import ServiceTrouble, StatusChanged
from assent.service.requests import OpenRequests
from assent.service.retrying import Retry
from assent.service.signer import ServiceSigner
from cluster.keys.seed import ConnectionKeys
from cluster.process.party import opened
from cluster.storage.datadir import DataDir
from taproot import Network

__all__ = ["WalletWorker", "drive_wallet"]

_LOOK_EVERY_S = 0.25
_SYNC_EVERY_S, _REGTEST_SYNC_EVERY_S = 10.0, 2.0
_LONGEST_RECONNECT_S = 60.0
_LONGEST_RETRY_S = 600.0

_QUIET_TRIES = 3
"""How often a step may fail for an ordinary reason before that is reported.

Bitcoin Core's P2P gives no evidence at the first broadcast, and a redraft waits for its new parent's broadcast.
"""


class _Outdated(BaseException):
    """The settings or the wallet database were replaced. Like an interrupt, this passes all error handling."""


def drive_wallet(
    progress: Progress, datadir: DataDir, keys: ConnectionKeys, requests: OpenRequests, wallet_id: bytes
) -> None:
    """Drive a wallet's payments, and return once none needs it. Start over if config.yaml or the database changes."""
    while True:
        try:
            return _drive_until_outdated(progress, datadir, keys, requests, wallet_id)
        except _Outdated:
            continue


def _drive_until_outdated(
    progress: Progress, datadir: DataDir, keys: ConnectionKeys, requests: OpenRequests, wallet_id: bytes
) -> None:
    config, database = file_stamp(datadir.config_file), None

    def check_files() -> None:
        is_replaced = database is not None and file_id(datadir.coins_file(wallet_id)) != database
        if is_replaced or file_stamp(datadir.config_file) != config:
            raise _Outdated

    def report(event: Event) -> None:
        progress(event)
        check_files()  # a long sync reports its progress, and must not go on with a backend that was replaced

    with opened(datadir, "client") as party:
        client = ClientSession(progress, party, keys, wallets_of_client(party))
        with open_wallet(report, datadir, KnownWallet.of(client.book.of_wallet(wallet_id)), party) as wallet:
            database = file_id(datadir.coins_file(wallet_id))
            worker = WalletWorker(client, wallet, requests)
            while worker.has_work():
                if not worker.step():
                    time.sleep(_LOOK_EVERY_S)
                check_files()


class _Action(Enum):
    REDRAFT = auto()
    REQUEST = auto()
    BROADCAST = auto()


class _Step(NamedTuple):
    action: _Action
    payment: Payment
    attempt: Attempt


class WalletWorker:
    """Chooses when each of the driver's steps runs. A step that fails is retried later, and the others go first."""

    def __init__(self, client: ClientSession, wallet: SyncedWallet, requests: OpenRequests) -> None:
        self._client, self._datadir, self._wallet = client, client.party.datadir, wallet
        self._signer = ServiceSigner(wallet, requests)
        self._driver = Driver(wallet, Authority.of(client, wallet.ledger.wallet_id), self._signer)
        self._retries: dict[tuple[_Action, int], Retry] = {}
        self._reconnect = Retry(_LONGEST_RECONNECT_S)
        self._refunds = Retry(_LONGEST_RETRY_S)
        self._sync_at = 0.0
        self._statuses: dict[bytes, Status] = {}
        self._load()

    def has_work(self) -> bool:
        """Return True if a payment or a swap is unfinished. Otherwise, stop following all requests."""
        if log_stamp(self._datadir) != self._stamp:
            self._load()
        if any(_needs_following(self._state, payment) for payment in self._state.payments.values()):
            return True
        if has_unfinished_swaps(self._wallet.book, self._wallet.swaps):
            return True
        self._signer.with_news(self._state)
        return False

    def step(self) -> bool:
        """Sync with the chain if that is due, and take the most urgent step. Return False if there was none."""
        if self._reconnect.is_due and time.monotonic() >= self._sync_at:
            self._sync()
        steps = [step for step in self._steps() if self._retry_of(step).is_due]
        for step in sorted(steps, key=self._rank):
            if self._wallet.locks.take(step.payment.id):
                try:
                    self._take(step)
                finally:
                    self._wallet.locks.release(step.payment.id)
                self._load()
                return True
        return False

    def _load(self) -> None:
        """Read the payments, close the requests of stopped ones, and report each new status."""
        self._stamp = log_stamp(self._datadir)
        state = self._state = refresh(self._wallet.ledger, *self._statuses)
        if state.to_close():
            self._driver.close_requests()
        for payment in state.payments.values():
            status = state.status(payment)
            if status is not self._statuses.get(payment.id) and (
                status in HOLDING or payment.id in self._statuses
            ):
                self._wallet.progress(StatusChanged(payment.short_id, status))
        self._statuses = {payment.id: state.status(payment) for payment in state.holders()}
        numbers = {attempt.number for payment in state.holders() for attempt in payment.attempts}
        self._retries = {key: retry for key, retry in self._retries.items() if key[1] in numbers}

    def _sync(self) -> None:
        wallet, before = self._wallet, self._wallet.backend_and_tip
        wallet.sync()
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
            self._record_refunds()
        self._load()

    def _record_refunds(self) -> None:
        try:
            request_due_refunds(self._wallet, self._driver.authority)
        except Exception as error:
            self._refunds.report(self._wallet.progress, ServiceTrouble.of("swap refunds", error))

    def _on_new_tip(self, *, is_reconnected: bool) -> None:
        if is_reconnected:  # the backend may have restarted with an empty mempool
            signed = filter(None, map(self._state.best, self._state.holders()))
            self._wallet.ledger.index.mark_unchecked(attempt.txid for attempt in signed)
        for (action, _), retry in self._retries.items():
            if action is not _Action.REQUEST:
                retry.restart()

    def _steps(self) -> Iterator[_Step]:
        state, checked = self._state, self._wallet.backend_and_tip
        for payment, unsigned in self._signer.with_news(state):
            yield _Step(_Action.REQUEST, payment, unsigned)
        for payment in state.holders() if checked else ():
            if (displaced := state.to_redraft(payment)) is not None:
                yield _Step(_Action.REDRAFT, payment, displaced)
            signed = state.to_broadcast(payment)
            if signed is not None and (not signed.has_evidence or signed.checked != checked):
                yield _Step(_Action.BROADCAST, payment, signed)

    def _rank(self, step: _Step) -> tuple[bool, bool, int]:
        """Put broadcasts last, as only they wait for the network, and among those the repeated ones."""
        is_broadcast = step.action is _Action.BROADCAST
        return is_broadcast, is_broadcast and step.attempt.was_offered, self._retry_of(step).tries

    def _retry_of(self, step: _Step) -> Retry:
        return self._retries.setdefault((step.action, step.attempt.number), Retry(_LONGEST_RETRY_S))

    def _take(self, step: _Step) -> None:
        retry, is_broadcast = self._retry_of(step), step.action is _Action.BROADCAST
        try:
            if step.action is _Action.REDRAFT:
                look_at_other_clients(self._client, self._wallet)
            if is_broadcast:
                Broadcaster(self._wallet, patient=False).broadcast(step.payment.id)
            else:
                self._driver.seek_signature(step.payment.id)
        except Exception as error:
            trouble = ServiceTrouble.of(f"payment {step.payment.short_id}", error)
            is_ordinary = is_broadcast or trouble.code == "earlier-attempt-pending"
            if not is_ordinary or retry.tries >= _QUIET_TRIES:
                retry.report(self._wallet.progress, trouble)
        else:
            if step.action is _Action.REQUEST:
                return  # it is due again only when there is news
        retry.postpone()


def _needs_following(state: PaymentState, payment: Payment) -> bool:
    """Return True if a payment is open, or if a reorg could still reopen it."""
    status = state.status(payment)
    if status in (Status.CONFIRMED, Status.CANCELLED):
        return not payment.is_imported and not state.is_final(payment)
    return status in HOLDING
