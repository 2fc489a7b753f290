"""Runs a command's instruction: plans it, has the user confirm it, stores it, and drives it while the user waits."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import cache, partial

from assent._client.coordinator import require_coordinator
from assent._client.keeping import keep_all, keep_change, must_keep
from assent._client.payment_state.refusals import is_perhaps_paid
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.authority import Authority
from assent._client.payments.commands.change_wait import ChangeWait
from assent._client.payments.commands.returned_stops import apply_stops
from assent._client.payments.drafting.frozen_coins import find_frozen_coins
from assent._client.payments.driving.attending import collect_signatures
from assent._client.payments.driving.broadcasting import Broadcaster
from assent._client.payments.driving.waiting import (
    LOOK_EVERY_S,
    Wait,
    has_service,
    next_steps,
    pause_watching,
)
from assent._client.payments.errors import perhaps_paid, stop_error
from assent._client.payments.events import CoinsAwaited
from assent._client.payments.order import Order
from assent._client.payments.planning.plan import Plan, Planner, StalePlan, commit
from assent._client.payments.planning.screening import screen_names, screen_plan
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.payments.planning.summary import report_plan
from assent._client.payments.planning.unstored import unstored_outcome
from assent._client.payments.repeats.other_clients import (
    SIGNED_ELSEWHERE,
    OtherClientFollowed,
    look_at_other_clients,
)
from assent._client.payments.repeats.repeats import Repeat
from assent._client.payments.results.results import (
    Outcome,
    PaymentInfo,
    PaymentResult,
    known_outcome,
    payment_info,
)
from assent._client.payments.results.standing import consequence
from assent._client.payments.wording import explain_stop
from assent._client.session import ClientSession
from assent._client.stops.sending import StopsUnsigned, send_new_stops
from assent._client.syncing.state import SyncedWallet
from cluster.errors import AlreadyPaid, ChainError, ClusterError, StateError, UsageError
from cluster.protocol.records.client.payments import PaymentKind, Role

__all__ = ["PROMPT_S", "PaymentCommand"]

_MOST_PLANS = 200
"""How often a command plans again because another one stored its payment first."""

_LEAST_S, PROMPT_S = 5.0, 30.0
"""How long a payment through channels gets under the shortest wait, and if the caller has set none."""

_NO_COINS = ("insufficient-funds", "earlier-attempt-pending")


@dataclass(slots=True)
class PaymentCommand:
    """One command that starts, bumps or cancels a payment.

    Attributes:
        unlock: returns the unlocked client. It may prompt for the passphrase, and is called once.
        confirm: asks the user to confirm the summary, and raises if they do not. None if nobody is at a terminal.
        wait_s: how long to wait for approvals and for the confirmation.
        is_timed: a `wait_s` of 0 was chosen, and is no default, so a payment through channels gets no extra time.
        payment_id: the payment that the command is about, once that is known.
        only_follows: the user did not choose this wallet, so the command starts no on-chain payment in it.
        bill: what the command is to pay, once that is read. It decides the outcome of an error without a payment.
        has_rows: the payees come from a file, so a new payment with a forbidden one is not stored.
    """

    wallet: SyncedWallet
    unlock: Callable[[], ClientSession]
    confirm: Callable[[], None] | None = None
    wait_s: float = 0
    payment_id: bytes | None = None
    only_follows: bool = False
    bill: Order | None = None
    has_rows: bool = False
    is_timed: bool = False
    _is_screened: bool = False
    _was_broadcast: bool | None = None
    _is_again: bool = False
    _has_instructed: bool = False
    _retried_id: bytes = b""
    _deadline: float = field(init=False)

    def __post_init__(self) -> None:
        self.unlock = cache(self.unlock)
        self._deadline = time.monotonic() + self.wait_s

    @contextmanager
    def reporting_outcome(self, *, needs_payment: bool = False, key: str | None = None) -> Iterator[None]:
        """Add `payment` and `outcome` to the facts of any ClusterError in the `with` block.

        If no payment was found or made, the outcome is None with `needs_payment`, and else `unstored_outcome`.
        """
        try:
            yield
        except ClusterError as error:
            info = self.info()
            if isinstance(error, AlreadyPaid):
                outcome: Outcome | None = Outcome.ALREADY_PAID
            elif info is not None:
                outcome = known_outcome(info, was_broadcast=self._was_broadcast is not False)
            else:
                outcome = None
                if not needs_payment and "outcome" not in error.facts:
                    info, outcome = unstored_outcome(self.wallet.ledger, key, self.bill)
                self._name_retried(error)
            error.facts = {"payment": info, "outcome": outcome, **error.facts}
            self._confirm_error(error, has_bill=key is not None or self.bill is not None)
            raise

    def _confirm_error(self, error: ClusterError, *, has_bill: bool) -> None:
        party = self.wallet.ledger.party
        if party is not None and must_keep(party.datadir):
            from assent._client.payments.results.confirming import confirm_error

            is_prompt = self.confirm is not None or not has_bill
            confirm_error(party, error, has_instructed=self._has_instructed, is_prompt=is_prompt)

    def _name_retried(self, error: ClusterError) -> None:
        """Say in the error of a retry that was not stored if the payment that it retries can still pay the bill."""
        state = self.wallet.ledger.state_of(self._retried_id)
        retried = state.payments.get(self._retried_id)
        if retried is not None and not state.is_final(retried) and error.code != "earlier-attempt-pending":
            error.args = (f"{error}; the stopped payment {retried.short_id} can still be mined",)

    def info(self) -> PaymentInfo | None:
        """Return the facts of the command's payment, or None if it has none."""
        state = self.wallet.ledger.state(self.payment_id or b"")
        payment = state.payments.get(self.payment_id or b"")
        return None if payment is None else payment_info(self.wallet.ledger, state, payment)

    @property
    def is_stored(self) -> bool:
        """True once the instruction is recorded, so that the payment goes on without the command."""
        return self._was_broadcast is not None

    def sync(self) -> None:
        """Sync the wallet. If nobody will be asked to confirm, unlock the client first, so as to fail early."""
        if self.confirm is None:
            self.unlock()
        self.wallet.sync()

    def prepare(self, planner: PaymentPlanner, *, is_dry_run: bool = False) -> None:
        """Sync, find the payment that an order repeats, and broadcast the others, whose change may be needed.

        Raise PeerError at once if this is a first attempt and this device's coordinator is stopped.
        """
        party, self._is_again = self.wallet.ledger.party, planner.order.again
        self.bill = self.bill or planner.order
        # An error may rest on outdated data. If it does not, it is raised again after the sync.
        with suppress(UsageError):
            repeat = self._find_repeat(planner)
            if party is not None and not is_dry_run and repeat.match is None and repeat.replaces is None:
                require_coordinator(party)
        self.sync()
        if is_dry_run:
            self._look_at_others()
        else:
            self._find_repeat(planner)
            skip = [self.payment_id or b""]
            if self.confirm is None and not has_service(self.wallet):
                collect_signatures(self.unlock(), self.wallet, skip)
            Broadcaster(self.wallet, force=True, awaits_store=self.confirm is None).resend_all(skip)

    def _find_repeat(self, planner: PaymentPlanner) -> Repeat:
        self.payment_id = None
        repeat = planner.repeat()
        self.payment_id = None if repeat.match is None else repeat.match.id
        self._retried_id = repeat.replaced_id
        return repeat

    def instruct(self, planner: Planner) -> Plan:
        """Plan the instruction, show it, and store it once the user has confirmed. Return the stored plan.

        If the coins are short only because other commands are signing their payments, wait for their change.
        That wait outlasts the deadline by up to ten minutes, while `ChangeWait` sees them make progress.
        """
        try:
            return self._instruct_in_turn(planner)
        except ClusterError:
            # Since `prepare`, a block or another command may have changed which payment the order means.
            if isinstance(planner, PaymentPlanner) and not self.is_stored:
                with suppress(UsageError):
                    self._find_repeat(planner)
            raise

    def _instruct_in_turn(self, planner: Planner) -> Plan:
        is_announced, stale_plans = False, 0
        started_s = time.monotonic()
        wait = ChangeWait(self.wallet, started_s)
        while True:
            revision = self.wallet.ledger.revision
            was_expected = wait.expects_change(time.monotonic(), self._deadline)
            try:
                return self._instruct_once(planner)
            except StalePlan:
                stale_plans += 1
                if stale_plans < _MOST_PLANS:
                    continue
                raise StateError(
                    "other payments keep starting at the same time; run this command again",
                    code="concurrent-payment",
                ) from None
            except ChainError as error:
                if error.code == SIGNED_ELSEWHERE:
                    return self._follow_other_client(planner, error)
                if error.code not in _NO_COINS:
                    raise
                is_expected = wait.expects_change(time.monotonic(), self._deadline)
                # Another payment may have been started and broadcast between the two looks.
                if not (was_expected or is_expected or revision != self.wallet.ledger.revision):
                    raise
                if reason := wait.reason_to_end(time.monotonic(), self._deadline):
                    error.args = (f"{error}; {reason}",)
                    raise
            if isinstance(planner, PaymentPlanner) and time.monotonic() > self._deadline:
                self._check_store()
            if not is_announced:
                self.wallet.progress(CoinsAwaited())
                is_announced = True
            pause_watching(started_s)

    def _check_store(self) -> None:
        """Raise NotKept if the state store is down, since the service's payments then make no change to wait for."""
        if (party := self.wallet.ledger.party) is not None and has_service(self.wallet):
            keep_all(party.datadir)

    def _instruct_once(self, planner: Planner) -> Plan:
        refresh(self.wallet.ledger)
        planner = partial(_without_start, planner) if self.only_follows else planner
        plan = planner(None)
        if not self._is_screened:
            screen_names(self.wallet, plan)
        if self.confirm is not None:
            started = time.monotonic()
            report_plan(self.wallet, plan, with_approvers=True)
            self.confirm()
            self.unlock()
            self._deadline += time.monotonic() - started
            if time.monotonic() - started > LOOK_EVERY_S:
                self.wallet.disconnect()
                self.wallet.sync()
                plan = replace(plan, revision=-1)  # check it against the blocks that have come meanwhile
        # Asking the coordinator needs the client's key, so it comes after the confirmation.
        self._ask_for_missed(plan)
        if plan.attempt is not None and not plan.is_urgent and self._look_at_others():
            plan = replace(plan, revision=-1)
        if plan.attempt is not None and find_frozen_coins(
            self.unlock(), self.wallet, self.wallet.ledger.state()
        ):
            plan = replace(plan, revision=-1)
        if plan.is_new and not self._is_screened:
            screen_plan(self.unlock(), self.wallet, plan, has_rows=self.has_rows)
            self._is_screened = True  # the nodes allow few dry runs, and a new plan has the same payees
        authority = Authority.of(self.unlock(), self.wallet.ledger.wallet_id)
        plan = commit(
            self.wallet, plan, planner, authority, was_shown=self.confirm is not None, only_summary=True
        )
        self.payment_id, self._was_broadcast = plan.payment.id, plan.was_broadcast
        self._has_instructed = not plan.is_urgent
        if self.confirm is None:
            report_plan(self.wallet, plan, with_approvers=False)
        return plan

    def _ask_for_missed(self, plan: Plan) -> None:
        """Ask whether a later copy of this client has paid, before a key or a queued payment is trusted."""
        ledger = self.wallet.ledger
        is_queued = plan.role is Role.PAY and plan.transaction is None
        if not ledger.has_asked and (is_queued or (plan.order is not None and plan.order.relies_on_key)):
            # Imported late: only a keyed or queued payment asks.
            from assent._client.payments.commands.missed_requests import ask_for_missed

            ask_for_missed(self.unlock(), self.wallet)

    def _look_at_others(self) -> bool:
        party = self.wallet.ledger.party
        is_shared = party is not None and party.need_roster().has_had_several_clients
        return is_shared and look_at_other_clients(self.unlock(), self.wallet)

    def _follow_other_client(self, planner: Planner, pending: ChainError) -> Plan:
        """Wait until another client's equal payment is mined, and return a plan that only follows it."""
        # A mined sweep or invoice is imported as a plain payment, and would then not be recognised.
        is_plain = isinstance(planner, PaymentPlanner) and planner.order.kind is PaymentKind.PAY
        if not is_plain or time.monotonic() >= self._deadline:
            raise pending
        self.wallet.progress(OtherClientFollowed())
        while time.monotonic() < self._deadline:
            time.sleep(max(0.0, min(LOOK_EVERY_S, self._deadline - time.monotonic())))
            self.wallet.sync()
            try:
                plan = planner(None)
            except ChainError as error:
                if error.code == SIGNED_ELSEWHERE:
                    continue
                raise
            if not plan.was_broadcast:
                raise ChainError(
                    "the other client's payment was cancelled or displaced; to pay from here, run the command again",
                    code="payment-conflict",
                )
            self.payment_id, self._was_broadcast = plan.payment.id, plan.was_broadcast
            return plan
        raise pending

    def settle(self, plan: Plan, *, until_confirmed: bool = True) -> PaymentResult:
        """Drive a stored plan while the command waits; see `Wait.settle`."""
        try:
            result = self._wait(plan).settle(until_confirmed=until_confirmed)
        except ClusterError:
            self.send_stops()
            raise
        self.send_stops()
        if result.outcome is Outcome.NOT_PAID:
            self.wallet.locks.close()
            done = "the payment is stopped here, but do not pay another way until a repeat says that it has ended"
            keep_change(self.unlock().party, done, fresh=True)
        return result

    def send_stops(self) -> None:
        """Sign the new stops, and apply those that have come back. No failure changes the command's result."""
        try:
            send_new_stops(self.unlock(), self.wallet.ledger)
            apply_stops(self.unlock(), self.wallet.ledger)
        except ClusterError as error:
            self.wallet.progress(StopsUnsigned(str(error)))

    @property
    def deadline(self) -> float:
        """The monotonic time at which the command stops waiting."""
        return self._deadline

    def extend_wait(self, seconds: float) -> None:
        """Postpone the deadline, after a step that has had its own waiting time."""
        self._deadline += seconds

    def ask_to_confirm(self) -> None:
        """Have the user, if one is present, confirm the summary that was just shown. That time is not waiting time."""
        if self.confirm is not None:
            started = time.monotonic()
            self.confirm()
            self._deadline += time.monotonic() - started

    def unlocked(self) -> ClientSession:
        """Return the unlocked client. The time at the passphrase's prompt is not waiting time."""
        started, client = time.monotonic(), self.unlock()
        self._deadline += time.monotonic() - started
        return client

    def channel_wait_s(self) -> float:
        """Return how long the host of a channel wallet may take from now on."""
        return max(self._deadline - time.monotonic(), _LEAST_S if self.wait_s or self.is_timed else PROMPT_S)

    def note_stored(self, payment_id: bytes, *, was_paid: bool) -> None:
        """Make this the command's payment, which was stored without `instruct`."""
        self.payment_id, self._was_broadcast = payment_id, was_paid

    def settle_signed(self, plan: Plan) -> tuple[PaymentResult, bytes, ChainError | None]:
        """Drive a refund or a rescue; see `Wait.settle_signed`."""
        return self._wait(plan).settle_signed()

    def _wait(self, plan: Plan) -> Wait:
        # At a terminal, the key that collects other payments' signatures was not available before the summary.
        client = self.unlock()
        collects = self.confirm is not None and not (plan.is_urgent and must_keep(client.party.datadir))
        return Wait(self.wallet, client, plan, self._deadline, self._is_again, collects)

    def check_not_stopped(self) -> None:
        """Raise the error of the command's payment if it has been stopped, and is not in a block."""
        state = self.wallet.ledger.state(self.payment_id or b"")
        payment = state.payments.get(self.payment_id or b"")
        if payment is not None and payment.stop is not None and not state.confirmations(payment):
            if is_perhaps_paid(payment):
                raise perhaps_paid(explain_stop(payment.stop))
            raise stop_error(payment.stop, consequence(state, payment))

    def advice(self) -> str:
        """Return what happens next to the stored payment, and how to stop it."""
        assert self.payment_id is not None
        return next_steps(self.wallet, self.payment_id, is_again=self._is_again)


def _without_start(planner: Planner, earlier: Plan | None) -> Plan:
    if (plan := planner(earlier)).is_new:
        raise StateError(
            "this repeats a payment of another wallet, which cannot go on as it is; repeat it there, or cancel it",
            code="concurrent-payment",
        )
    return plan
