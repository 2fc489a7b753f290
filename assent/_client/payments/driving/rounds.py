"""Drives the payments of one wallet in rounds. A round takes every step that is due, from one look at the wallet."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, nullcontext
from enum import Enum, auto
from itertools import groupby, islice
from typing import NamedTuple

from assent._client.keeping import UploadAlarm
from assent._client.payment_state.loading import Extent
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Attempt, Payment
from assent._client.payments.driving.broadcasting import Broadcaster, FirstBroadcasts
from assent._client.payments.driving.driver import Driver
from assent._client.payments.repeats.other_clients import look_at_other_clients
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.session import ClientSession

__all__ = ["Action", "Rounds", "Step"]

_LONGEST_RETRY_S = 600.0

_MOST_REQUESTS, _MOST_BROADCASTS = 50, 100
"""The limits of one round, which holds its payments' locks. With two, neither backlog stops the other."""

_REQUESTS_IN_A_COMMIT = 10
"""The nodes sign these while the next are prepared."""

_MOST_ROUND_S = 1.0
"""How long a round starts further requests, and then further broadcasts. One of those can take seconds."""

_QUIET_TRIES = 3
"""How often a step may fail for an ordinary reason before that is reported.

Bitcoin Core's P2P gives no evidence at the first broadcast, and a redraft waits for its new parent's broadcast.
"""


class Action(Enum):
    """What a step does."""

    REDRAFT = auto()
    REQUEST = auto()
    BROADCAST = auto()


class Step(NamedTuple):
    """An action that is due for one attempt."""

    action: Action
    payment: Payment
    attempt: Attempt


class Rounds:
    """Chooses when each of the driver's steps runs. A step that fails is retried later, and the others go first.

    The wallet service runs this for all payments. A command runs it for `only` its own, whose lock it holds, and gets
    the `failures` to raise. It also waits for the state store and for evidence, and with `force` it sends even what
    the backend has. No step is taken for which `holds_back` returns True. `wake` is called when the state store
    has answered for a broadcast that the service holds back.
    """

    def __init__(
        self,
        client: ClientSession,
        driver: Driver,
        holds_back: Callable[[Step], bool],
        *,
        only: bytes = b"",
        force: bool = False,
        wake: Callable[[], object] = lambda: None,
    ) -> None:
        self._client = client
        self._wallet = wallet = driver.wallet
        self._driver = driver
        self._signer = driver.signer
        self._holds_back = holds_back
        self._only = only
        self._force = force
        self.failures: list[tuple[Step, Exception]] = []
        self.reported: set[bytes] = set()
        """The txids of the broadcasts that were reported to a command."""
        self._firsts = FirstBroadcasts(wallet.ledger)
        self._alarm = UploadAlarm(client.party.datadir, wake)
        self._retries: dict[tuple[Action, int], Retry] = {}
        self.due_at = 0.0
        """When the first of the known steps is due."""

    def use_state(self, state: PaymentState, version: object) -> None:
        """Take the next steps from `state`, which was loaded at this `state_version`. Call this before `take`."""
        self._state = state
        self._version = version
        self.due_at = 0.0
        self._firsts.forget_ended(state)
        numbers = {attempt.number for payment in state.holders() for attempt in payment.attempts}
        self._retries = {key: retry for key, retry in self._retries.items() if key[1] in numbers}

    def take(self, load_if_changed: Callable[[], bool]) -> bool:
        """Take a round, and return False if it had no step. `load_if_changed` is True if it has called `use_state`."""
        steps = self._due_steps()
        redrafts = [step for step in steps if _chooses_coins(step)]
        if not any(map(self._is_free, redrafts)):
            return self._take(steps, load_if_changed, lambda step: not _chooses_coins(step))
        # This comes before any payment is locked, since `take_races` runs while the answer is awaited.
        try:
            look_at_other_clients(self._client, self._wallet)
        except Exception as error:
            for step in redrafts:
                self._postpone(step, error)
        return self._take(self._due_steps(), load_if_changed, lambda _: True)

    def _is_free(self, step: Step) -> bool:
        """Return True unless a command drives the step's payment."""
        with ExitStack() as locks:
            return bool(self._lock(locks, [step]))

    def take_races(self, load_if_changed: Callable[[], bool]) -> bool:
        """Take a round of only the cancellations, refunds and rescues, which wait for no list of other payments."""
        if not any(map(_races, self._state.holders())):
            return False
        return self._take(self._due_steps(), load_if_changed, lambda step: _races(step.payment))

    def _take(
        self, steps: Sequence[Step], load_if_changed: Callable[[], bool], is_wanted: Callable[[Step], bool]
    ) -> bool:
        with ExitStack() as locks:
            locked = self._lock(locks, list(filter(is_wanted, steps)))
            if locked and load_if_changed():  # a command may have driven one of them until just now
                steps = self._due_steps()
            return self._take_all([step for step in steps if step.payment.id in locked and is_wanted(step)])

    def retry_on_new_tip(self) -> None:
        """End the pauses of the steps that depend on the chain."""
        for (action, _), retry in self._retries.items():
            if action is not Action.REQUEST:
                retry.restart()

    def must_send(self, signed: Attempt) -> bool:
        """Return True unless the chain backend was seen to have an attempt at its present tip."""
        return not signed.has_evidence or signed.checked != self._wallet.backend_and_tip

    def _due_steps(self) -> list[Step]:
        steps = [step for step in self._steps() if not self._holds_back(step)]
        self.due_at = min((self._retry_of(step).due_at for step in steps), default=math.inf)
        return sorted((step for step in steps if self._retry_of(step).is_due), key=self._rank)

    def _steps(self) -> Iterator[Step]:
        state = self._state
        for payment, unsigned in self._signer.with_news(state):
            if self._only in (b"", payment.id):
                yield Step(Action.REQUEST, payment, unsigned)
        is_command = bool(self._only)
        for payment in state.holders() if is_command or self._wallet.backend_and_tip else ():
            if self._only not in (b"", payment.id):
                continue
            displaced = state.to_redraft(payment)
            if displaced is not None and (is_command or self._wallet.ledger.has_asked or not displaced.pays):
                yield Step(Action.REDRAFT, payment, displaced)
            signed = state.to_broadcast(payment)
            if signed and (
                is_command or (self.must_send(signed) and not self._awaits_store(payment, signed))
            ):
                yield Step(Action.BROADCAST, payment, signed)

    def _awaits_store(self, payment: Payment, signed: Attempt) -> bool:
        if not self._firsts.needs_store(payment, signed):
            return False
        self._alarm.set()
        return not self._firsts.allows(payment, signed)

    def _rank(self, step: Step) -> tuple[bool, bool, int]:
        """Put first what races another spender or has a channel's deadline, and then what was never sent."""
        payment, attempt = step.payment, step.attempt
        is_urgent = payment.races(attempt) or payment.is_funding
        is_repeat = attempt.was_offered or attempt.request is not None
        return not is_urgent, is_repeat, self._retry_of(step).tries

    def _retry_of(self, step: Step) -> Retry:
        return self._retries.setdefault((step.action, step.attempt.number), Retry(_LONGEST_RETRY_S))

    def _lock(self, locks: ExitStack, steps: Sequence[Step]) -> set[bytes]:
        locked = set[bytes]()
        for group, most in zip(_split(steps), (_MOST_REQUESTS, _MOST_BROADCASTS), strict=True):
            free = filter(self._wallet.locks.take, (step.payment.id for step in group))
            for payment_id in islice(free, most):
                if not self._only:
                    locks.callback(self._wallet.locks.release, payment_id)
                locked.add(payment_id)
        return locked

    def _take_all(self, steps: Sequence[Step]) -> bool:
        requests, broadcasts = _split(steps)
        end = time.monotonic() + _MOST_ROUND_S
        done = self._signer.store_news(
            [(step.payment, step.attempt) for step in filter(self._may_share_commit, requests)]
        )
        for group in self._grouped([step for step in requests if step.payment.id not in done]):
            self._request_together(group, end)
            if group[0].action is Action.REDRAFT or time.monotonic() > end:
                break  # a redraft has sent a request that this round's state lacks
        self._broadcast(broadcasts)  # last, because only this waits for the network
        return bool(steps)

    def _grouped(self, steps: Sequence[Step]) -> Iterator[list[Step]]:
        for may_share, alike in groupby(steps, self._may_share_commit):
            while group := list(islice(alike, _REQUESTS_IN_A_COMMIT if may_share else 1)):
                yield group

    def _may_share_commit(self, step: Step) -> bool:
        """Return True for a queued payment's request, unless it has failed before and could fail the others."""
        is_queued = step.action is Action.REQUEST and step.payment.queued is not None
        return is_queued and not self._retry_of(step).tries

    def _request_together(self, steps: Sequence[Step], end: float) -> None:
        try:
            with self._signer.gathering() if len(steps) > 1 else nullcontext():
                for step in steps:
                    self._request(step)
                    if time.monotonic() > end:
                        break
        except Exception as error:
            for step in steps:
                self._postpone(step, error)

    def _request(self, step: Step) -> None:
        try:
            if step.action is Action.REDRAFT:
                self._driver.redraft(step.payment.id)
                self._postpone(step)
            else:
                self._driver.request(self._state, step.payment)  # it is due again only when there is news
        except Exception as error:
            self._postpone(step, error)

    def _broadcast(self, steps: Sequence[Step]) -> None:
        if not steps:
            return
        is_command = bool(self._only)
        broadcaster = Broadcaster(
            self._wallet,
            force=self._force,
            patient=is_command,
            is_own=is_command,
            loaded=(self._version, self._state),
            firsts=self._firsts,
        )
        left = {step.payment: step for step in steps}
        try:
            with self._wallet.ledger.limited_to(Extent.ALL if is_command else Extent.ACTIVE):
                for payment, failure in broadcaster.broadcast_many(self._state, list(left), _MOST_ROUND_S):
                    self._postpone(left.pop(payment), failure)
        except Exception as error:
            if len(steps) == 1:
                self._postpone(steps[0], error)
            else:
                self._wallet.progress(ServiceTrouble.of("broadcasts", error))
                self._broadcast_singly(list(left.values()))
        if is_command:
            self.reported |= broadcaster.reported
            self._force = False

    def _broadcast_singly(self, steps: Sequence[Step]) -> None:
        """Find the payment that has caused an unexpected error, so that it does not keep the others back."""
        end = time.monotonic() + _MOST_ROUND_S
        for step in steps:
            self._broadcast([step])
            if time.monotonic() > end:
                break

    def _postpone(self, step: Step, error: Exception | None = None) -> None:
        retry = self._retry_of(step)
        if error is not None and self._only:
            self.failures.append((step, error))
        elif error is not None:
            trouble = ServiceTrouble.of(f"payment {step.payment.short_id}", error, step.payment.short_id)
            is_ordinary = step.action is Action.BROADCAST or trouble.code == "earlier-attempt-pending"
            if not is_ordinary or retry.tries >= _QUIET_TRIES:
                retry.report(self._wallet.progress, trouble)
        retry.postpone()


def _races(payment: Payment) -> bool:
    return payment.stop is not None or payment.has_given_inputs  # see `Plan.is_urgent`


def _chooses_coins(step: Step) -> bool:
    return step.action is Action.REDRAFT and not _races(step.payment)


def _split(steps: Sequence[Step]) -> tuple[list[Step], list[Step]]:
    """Return the steps that lead to a request, and the broadcasts."""
    broadcasts = [step for step in steps if step.action is Action.BROADCAST]
    return [step for step in steps if step.action is not Action.BROADCAST], broadcasts
