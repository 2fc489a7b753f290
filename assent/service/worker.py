"""Drives the payments of one wallet in rounds. A round takes every step that is due, from one look at the wallet."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, nullcontext
from dataclasses import replace
from enum import Enum, auto
from itertools import groupby, islice
from typing import TYPE_CHECKING, NamedTuple

from assent._client.holdings import freshness
from assent._client.lightning.refund import request_due_refunds
from assent._client.payment_state.loading import Extent
from assent._client.payment_state.loop_outs import all_loops, open_loops
from assent._client.payment_state.machine import PaymentState
from assent._client.payment_state.model import HOLDING, Attempt, Payment, Status
from assent._client.payment_state.swaps import has_unfinished_swaps
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.authority import Authority
from assent._client.payments.broadcasting import Broadcaster, state_version
from assent._client.payments.driver import Driver
from assent._client.payments.frozen_coins import find_frozen_coins
from assent._client.payments.other_clients import look_at_other_clients
from assent._client.service_config import ServiceConfig
from assent._client.session import ClientSession
from assent._client.stamps import log_stamp
from assent._client.state import SyncedWallet, backend_unreachable
from assent.service.events import ChainChecked, LoopOutsChecked, ServiceTrouble, StatusChanged
from assent.service.holding import HoldWatch
from assent.service.queueing import QueueWorker
from assent.service.requests import OpenRequests
from assent.service.retrying import Retry
from assent.service.signer import ServiceSigner
from assent.service.suspended import SuspendedDevices
from cluster.protocol.records.payments import PaymentKind
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from taproot import Network

if TYPE_CHECKING:
    from assent._client.channels.loop_out.driver import LoopDriver

__all__ = ["WalletWorker"]

_SYNC_EVERY_S, _REGTEST_SYNC_EVERY_S = 10.0, 2.0
_LONGEST_RECONNECT_S = 60.0
_LONGEST_RETRY_S = 600.0

_LOAD_ALL_EVERY_S = 60.0
"""How often all payments are loaded if neither a block nor an unusual record has made that necessary."""

_MOST_REQUESTS, _MOST_BROADCASTS = 50, 100
"""The limits of one round, which holds its payments' locks. With two, neither backlog stops the other."""

_REQUESTS_IN_A_COMMIT = 10
"""The nodes sign these while the next are prepared."""

_MOST_ROUND_S = 1.0
"""How long a round starts further requests, and then further broadcasts. One of those can take seconds."""

_LONGEST_BUSY_REST_S = 2.0
"""The longest rest with open payments. No file announces a suspension, a lost connection or a freed quota."""

_URGENT = (PaymentKind.RESCUE, PaymentKind.REFUND)

_QUIET_TRIES = 3
"""How often a step may fail for an ordinary reason before that is reported.

Bitcoin Core's P2P gives no evidence at the first broadcast, and a redraft waits for its new parent's broadcast.
"""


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

    def __init__(
        self, client: ClientSession, wallet: SyncedWallet, requests: OpenRequests, settings: ServiceConfig
    ) -> None:
        self._client, self._datadir, self._wallet = client, client.party.datadir, wallet
        self._signer = ServiceSigner(wallet, requests)
        self._driver = Driver(wallet, Authority.of(client, wallet.ledger.wallet_id), self._signer)
        self._queue = QueueWorker(client, wallet, settings, self._driver.batch_limit)
        self._suspended = SuspendedDevices(client, wallet)
        self._hold = HoldWatch(client, wallet)
        self._retries: dict[tuple[_Action, int], Retry] = {}
        self._reconnect = Retry(_LONGEST_RECONNECT_S)
        self._refunds = Retry(_LONGEST_RETRY_S)
        self._loops: LoopDriver | None = None
        self._claims = Retry(_LONGEST_RETRY_S)
        self._sync_at = self._load_all_at = 0.0
        self._step_at = 0.0
        """When the first of the known steps is due."""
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
        if self._hold.ask(self._state):  # before the first sync, which may stop payments
            self._load()
        if self._reconnect.is_due and time.monotonic() >= self._sync_at:
            self._sync()
        elif not self._stamp:
            self._load()
        if self._suspended.withdraw(self._state):
            self._load()
        if has_drafted := self._queue.step(self._state):
            self._load()
        with ExitStack() as locks:
            steps = self._due_steps()
            locked = self._lock(locks, steps)
            if locked and log_stamp(self._datadir) != self._stamp:
                self._load()  # a command may have driven one of them until just now
                steps = self._due_steps()
            has_stepped = self._take_all([step for step in steps if step.payment.id in locked])
        if has_stepped:
            self._stamp = b""  # load again before the next round, together with what arrives until then
        return has_drafted or has_stepped

    def rests_until(self) -> float:
        """Return the monotonic time until which only a new record or a commit can make a step due."""
        sync_at = max(self._sync_at, self._reconnect.due_at)
        if self._is_at_rest():
            return sync_at
        if not self._stamp or self._wallet.ledger.index.queue.batch_groups():
            return 0.0
        return min(sync_at, self._step_at, time.monotonic() + _LONGEST_BUSY_REST_S)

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
            self._stamp, self._version = log_stamp(self._datadir), version
            self._attempts = ledger.stops_and_attempts
            self._hold.report()
        self._step_at = 0.0
        if state.to_close():
            self._driver.close_requests()
        if state.graph.is_current:
            find_frozen_coins(self._client, self._wallet, state)
        self._note(state)
        if all_loops(ledger.book, 1):
            from assent._client.channels.loop_out.findings import loop_findings

            found = tuple(loop_findings(ledger, has_service=True))
            self._wallet.progress(LoopOutsChecked(self._wallet.known.wallet.charter.name, found))
        numbers = {attempt.number for payment in state.holders() for attempt in payment.attempts}
        self._retries = {key: retry for key, retry in self._retries.items() if key[1] in numbers}

    def _load_all(self) -> None:
        state = refresh(self._wallet.ledger, *self._statuses)
        self._note(state)
        # A block can have a transaction whose signature the coordinator withheld. Its request must still be closed.
        self._due_ids |= {p.id for p in state.driven if any(attempt.request for attempt in p.attempts)}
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
        return payment.queued is not None and signed is not None and not self._must_send(signed)

    def _must_send(self, signed: Attempt) -> bool:
        return not signed.has_evidence or signed.checked != self._wallet.backend_and_tip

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
        for (action, _), retry in self._retries.items():
            if action is not _Action.REQUEST:
                retry.restart()

    def _due_steps(self) -> list[_Step]:
        steps = [step for step in self._steps() if not self._suspended.holds_back(step.payment)]
        self._step_at = min((self._retry_of(step).due_at for step in steps), default=math.inf)
        return sorted((step for step in steps if self._retry_of(step).is_due), key=self._rank)

    def _steps(self) -> Iterator[_Step]:
        state = self._state
        for payment, unsigned in self._signer.with_news(state):
            yield _Step(_Action.REQUEST, payment, unsigned)
        for payment in state.holders() if self._wallet.backend_and_tip else ():
            displaced = state.to_redraft(payment)
            if displaced is not None and (self._wallet.ledger.has_asked or not displaced.pays):
                yield _Step(_Action.REDRAFT, payment, displaced)
            if (signed := state.to_broadcast(payment)) is not None and self._must_send(signed):
                yield _Step(_Action.BROADCAST, payment, signed)

    def _rank(self, step: _Step) -> tuple[bool, bool, int]:
        """Put first what races another spender or has a channel's deadline, and then what was never sent."""
        payment, attempt = step.payment, step.attempt
        is_urgent = payment.record.kind in _URGENT or payment.is_funding or not attempt.pays
        is_repeat = attempt.was_offered or attempt.request is not None
        return not is_urgent, is_repeat, self._retry_of(step).tries

    def _retry_of(self, step: _Step) -> Retry:
        return self._retries.setdefault((step.action, step.attempt.number), Retry(_LONGEST_RETRY_S))

    def _lock(self, locks: ExitStack, steps: Sequence[_Step]) -> set[bytes]:
        locked = set[bytes]()
        for group, most in zip(_split(steps), (_MOST_REQUESTS, _MOST_BROADCASTS), strict=True):
            free = filter(self._wallet.locks.take, (step.payment.id for step in group))
            for payment_id in islice(free, most):
                locks.callback(self._wallet.locks.release, payment_id)
                locked.add(payment_id)
        return locked

    def _take_all(self, steps: Sequence[_Step]) -> bool:
        requests, broadcasts = _split(steps)
        end = time.monotonic() + _MOST_ROUND_S
        done = self._signer.store_news(
            [(step.payment, step.attempt) for step in filter(self._may_share_commit, requests)]
        )
        for group in self._grouped([step for step in requests if step.payment.id not in done]):
            self._request_together(group, end)
            if group[0].action is _Action.REDRAFT or time.monotonic() > end:
                break  # a redraft has sent a request that this round's state lacks
        self._broadcast(broadcasts)  # last, because only this waits for the network
        return bool(steps)

    def _grouped(self, steps: Sequence[_Step]) -> Iterator[list[_Step]]:
        for may_share, alike in groupby(steps, self._may_share_commit):
            while group := list(islice(alike, _REQUESTS_IN_A_COMMIT if may_share else 1)):
                yield group

    def _may_share_commit(self, step: _Step) -> bool:
        """Return True for a queued payment's request, unless it has failed before and could fail the others."""
        is_queued = step.action is _Action.REQUEST and step.payment.queued is not None
        return is_queued and not self._retry_of(step).tries

    def _request_together(self, steps: Sequence[_Step], end: float) -> None:
        try:
            with self._signer.gathering() if len(steps) > 1 else nullcontext():
                for step in steps:
                    self._request(step)
                    if time.monotonic() > end:
                        break
        except Exception as error:
            for step in steps:
                self._postpone(step, error)

    def _request(self, step: _Step) -> None:
        try:
            if step.action is _Action.REDRAFT:
                look_at_other_clients(self._client, self._wallet)
                self._driver.seek_signature(step.payment.id)
                self._postpone(step)
            else:
                self._driver.request(self._state, step.payment)  # it is due again only when there is news
        except Exception as error:
            self._postpone(step, error)

    def _broadcast(self, steps: Sequence[_Step]) -> None:
        broadcaster = Broadcaster(self._wallet, patient=False, loaded=(self._version, self._state))
        left = {step.payment: step for step in steps}
        try:
            with self._wallet.ledger.limited_to(Extent.ACTIVE):
                for payment, failure in broadcaster.broadcast_many(self._state, list(left), _MOST_ROUND_S):
                    self._postpone(left.pop(payment), failure)
        except Exception as error:
            if len(steps) == 1:
                self._postpone(steps[0], error)
            else:
                self._wallet.progress(ServiceTrouble.of("broadcasts", error))
                self._broadcast_singly(list(left.values()))

    def _broadcast_singly(self, steps: Sequence[_Step]) -> None:
        """Find the payment that has caused an unexpected error, so that it does not keep the others back."""
        end = time.monotonic() + _MOST_ROUND_S
        for step in steps:
            self._broadcast([step])
            if time.monotonic() > end:
                break

    def _postpone(self, step: _Step, error: Exception | None = None) -> None:
        retry = self._retry_of(step)
        if error is not None:
            trouble = ServiceTrouble.of(f"payment {step.payment.short_id}", error)
            is_ordinary = step.action is _Action.BROADCAST or trouble.code == "earlier-attempt-pending"
            if not is_ordinary or retry.tries >= _QUIET_TRIES:
                retry.report(self._wallet.progress, trouble)
        retry.postpone()


def _split(steps: Sequence[_Step]) -> tuple[list[_Step], list[_Step]]:
    """Return the steps that lead to a request, and the broadcasts."""
    broadcasts = [step for step in steps if step.action is _Action.BROADCAST]
    return [step for step in steps if step.action is not _Action.BROADCAST], broadcasts


def _needs_following(state: PaymentState, payment: Payment) -> bool:
    """Return True if a payment is open, or if a reorg could still reopen it."""
    status = state.status(payment)
    if status in (Status.CONFIRMED, Status.CANCELLED):
        return not payment.is_imported and not state.is_final(payment)
    return status in HOLDING
