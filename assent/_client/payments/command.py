"""Runs a command's instruction: plans it, has the user confirm it, stores it, and drives it while the user waits."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import cache

from assent._client.coordinator import require_coordinator
from assent._client.events import BackendLost, ConfirmationAwaited, report_payment
from assent._client.payment_state.machine import PaymentState
from assent._client.payment_state.model import HOLDING, Payment, Status
from assent._client.payment_state.upkeep import refresh
from assent._client.payments import standing
from assent._client.payments.authority import Authority
from assent._client.payments.broadcasting import Broadcaster
from assent._client.payments.drafting import read_payment
from assent._client.payments.driver import Driver
from assent._client.payments.errors import stop_error
from assent._client.payments.events import ApproversExpected, CoinsAwaited, WithdrawalPlanned
from assent._client.payments.other_clients import SIGNED_ELSEWHERE, OtherClientFollowed, look_at_other_clients
from assent._client.payments.plan import Plan, Planner, StalePlan, commit
from assent._client.payments.repeats import Repeat
from assent._client.payments.requesting import CommandSigner, collect_signatures
from assent._client.payments.results import (
    Outcome,
    PaymentInfo,
    PaymentResult,
    outcome_of,
    payment_info,
    payment_result,
)
from assent._client.payments.starting import PaymentPlanner
from assent._client.payments.wording import shown_txid, summarise
from assent._client.session import ClientSession
from assent._client.state import SyncedWallet, backend_unreachable
from cluster.errors import AlreadyPaid, ChainError, ClusterError, Refused, UsageError
from cluster.process.control_socket import process_at
from cluster.records.payments import PaymentKind, Role

__all__ = ["PaymentCommand"]

_LOOK_EVERY_S = 3.0
_QUEUE_EVERY_S = 0.2

_OVERRUN_S = 60.0
"""How long a command may wait past its deadline for another process to get first verdicts and evidence."""

_FRESH_MS = 15_000
"""How long the service gets to have a new payment signed and broadcast while a command waits for its change."""

_NO_COINS = ("insufficient-funds", "earlier-attempt-pending")


@dataclass(slots=True)
class PaymentCommand:
    """One command that starts, bumps or cancels a payment.

    Attributes:
        unlock: returns the unlocked client. It may prompt for the passphrase, and is called once.
        confirm: asks the user to confirm the summary, and raises if they do not. None if nobody is at a terminal.
        wait_s: how long to wait for approvals and for the confirmation.
        payment_id: the payment that the command is about, once that is known.
    """

    wallet: SyncedWallet
    unlock: Callable[[], ClientSession]
    confirm: Callable[[], None] | None = None
    wait_s: float = 0
    payment_id: bytes | None = None
    _was_broadcast: bool | None = None
    _is_again: bool = False
    _deadline: float = field(init=False)

    def __post_init__(self) -> None:
        self.unlock = cache(self.unlock)
        self._deadline = time.monotonic() + self.wait_s

    @contextmanager
    def reporting_outcome(self, *, needs_payment: bool = False) -> Iterator[None]:
        """Add `payment` and `outcome` to the facts of any ClusterError in the `with` block.

        If no payment was found or made, the outcome is `not_paid`, or None with `needs_payment`.
        """
        try:
            yield
        except ClusterError as error:
            info = self.info()
            if isinstance(error, AlreadyPaid):
                outcome: Outcome | None = Outcome.ALREADY_PAID
            elif info is not None:
                outcome = outcome_of(info, was_broadcast=self._was_broadcast is not False)
            else:
                outcome = None if needs_payment else Outcome.NOT_PAID
            error.facts = {"payment": info, "outcome": outcome, **error.facts}
            raise

    def info(self) -> PaymentInfo | None:
        """Return the facts of the command's payment, or None if it has none."""
        state = self.wallet.ledger.state(self.payment_id or b"")
        payment = state.payments.get(self.payment_id or b"")
        return None if payment is None else payment_info(self.wallet, state, payment)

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
        with suppress(
            UsageError
        ):  # it may rest on outdated data, and is raised after the sync if it does not
            repeat = self._find_repeat(planner)
            if party is not None and not is_dry_run and repeat.match is None and repeat.replaces is None:
                require_coordinator(party)
        self.sync()
        if is_dry_run:
            self._look_at_others()
        else:
            self._find_repeat(planner)
            skip = [self.payment_id or b""]
            if self.confirm is None:
                self._collect(skip)
            Broadcaster(self.wallet, force=True).resend_all(skip)

    def _find_repeat(self, planner: PaymentPlanner) -> Repeat:
        self.payment_id = None
        repeat = planner.repeat()
        self.payment_id = None if repeat.match is None else repeat.match.id
        return repeat

    def instruct(self, planner: Planner) -> Plan:
        """Plan the instruction, show it, and store it once the user has confirmed. Return the stored plan.

        If the coins are short only because other commands are signing their payments, wait for their change.
        """
        is_announced = False
        while True:
            before = self._coins_in_motion()
            try:
                return self._instruct_once(planner)
            except StalePlan:
                continue
            except ChainError as error:
                if error.code == SIGNED_ELSEWHERE:
                    return self._follow_other_client(planner, error)
                is_queued = error.code in _NO_COINS and (before or self._coins_in_motion())
                if not is_queued or time.monotonic() > self._deadline + _OVERRUN_S:
                    raise
            if not is_announced:
                self.wallet.progress(CoinsAwaited())
                is_announced = True
            time.sleep(_QUEUE_EVERY_S)

    def _instruct_once(self, planner: Planner) -> Plan:
        refresh(self.wallet.ledger)
        plan = planner(None)
        if self.confirm is not None:
            started = time.monotonic()
            self.show(plan)
            self.confirm()
            self.unlock()
            self._deadline += time.monotonic() - started
            if time.monotonic() - started > _LOOK_EVERY_S:
                self.wallet.disconnect()
                self.wallet.sync()
                plan = replace(plan, revision=-1)  # check it against the blocks that have come meanwhile
        # Asking the coordinator needs the client's key, so it comes after the confirmation.
        if plan.attempt is not None and self._look_at_others():
            plan = replace(plan, revision=-1)
        plan = commit(self.wallet, plan, planner, self._authority(), was_shown=self.confirm is not None)
        self.payment_id, self._was_broadcast = plan.payment.id, plan.was_broadcast
        if self.confirm is None:
            self.show(plan)
        return plan

    def _look_at_others(self) -> bool:
        party = self.wallet.ledger.party
        is_shared = party is not None and len(party.need_roster().clients) > 1
        return is_shared and look_at_other_clients(self.unlock(), self.wallet)

    def _follow_other_client(self, planner: Planner, pending: ChainError) -> Plan:
        """Wait until another client's equal payment is mined, and return a plan that only follows it."""
        # A mined sweep or invoice is imported as a plain payment, and would then not be recognised.
        is_plain = isinstance(planner, PaymentPlanner) and planner.order.kind is PaymentKind.PAY
        if not is_plain or time.monotonic() >= self._deadline:
            raise pending
        self.wallet.progress(OtherClientFollowed())
        while time.monotonic() < self._deadline:
            time.sleep(max(0.0, min(_LOOK_EVERY_S, self._deadline - time.monotonic())))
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

    def _coins_in_motion(self) -> bool:
        """Return True if another process is driving a payment whose change should soon be spendable."""
        state, is_patient = self.wallet.ledger.state(), time.monotonic() < self._deadline
        for payment in state.holders():
            attempt = next(reversed(state.wanted(payment)), None)
            if attempt is None or attempt.has_evidence or attempt.record.change_index is None:
                continue
            needs_people = not attempt.raw and any(v.decision in ("ask", "wait") for v in attempt.verdicts)
            if (is_patient or not needs_people) and self.wallet.locks.is_driven_elsewhere(payment.id):
                return True
            # The service locks a payment only for a moment, and may work on it for days.
            is_fresh = state.now_ms - attempt.record.at_ms < _FRESH_MS
            if is_fresh and not needs_people and self._has_service():
                return True
        return False

    def show(self, plan: Plan) -> None:
        """Report a plan's payees, amounts and fee, what else it does, and which nodes must approve it."""
        progress, record = self.wallet.progress, plan.transaction
        subject = read_payment(self.wallet, record.psbt, record.leaf) if record and record.psbt else None
        summary = summarise(Payment(plan.payment), self.wallet.book.wallet.network)
        if record is None and plan.stops:
            progress(WithdrawalPlanned(summary))
        if subject is not None:
            if plan.role is Role.CANCEL:
                progress(WithdrawalPlanned(summary, on_chain=True))
            report_payment(progress, subject.spend, None if plan.role is Role.CANCEL else plan.payment)
        for notice in plan.notices:
            progress(notice)
        party = self.wallet.ledger.party
        if (
            subject is not None
            and party is not None
            and plan.attempt is not None
            and self.confirm is not None
        ):
            members, roster = subject.wallet.charter.members, party.need_roster()
            nodes = tuple(roster.name_of(members[index].identity) for index in sorted(subject.route.nodes))
            progress(ApproversExpected(nodes, subject.route.approvals))

    def settle(self, plan: Plan, *, until_confirmed: bool = True) -> PaymentResult:
        """Drive a stored plan until its transaction is broadcast and then, while time is left, until it confirms.

        Raises:
            AlreadyPaid: a cancellation came too late.
            ClusterError: the plan's attempt has failed, or is not signed and broadcast yet.
        """
        wallet, payment_id, is_first, is_announced = self.wallet, plan.payment.id, True, False
        was_signed = _is_signed(wallet.ledger.state(payment_id), plan)
        while True:
            is_driven = self._advance(plan, force=is_first)
            is_first &= not is_driven
            state = refresh(wallet.ledger, payment_id)
            payment = state.payments[payment_id]
            standing.check_not_failed(
                state, payment, plan.role, plan.transaction.txid if plan.transaction else b""
            )
            is_sent = standing.is_sent(state, payment, plan.role)
            is_late = time.monotonic() >= self._deadline
            if is_sent and (is_late or not until_confirmed or state.status(payment) not in HOLDING):
                return payment_result(
                    wallet, state, payment, was_broadcast=plan.was_broadcast, was_signed=was_signed
                )
            if not is_sent and wallet.source is None and payment.has_given_inputs and _is_signed(state, plan):
                raise backend_unreachable(
                    wallet.trouble
                )  # its caller prints the transaction instead of waiting
            if not is_sent and is_late and (is_driven or self._has_watched_enough(state, payment)):
                is_offline = wallet.source is None
                raise self._with_advice(
                    backend_unreachable(wallet.trouble) if is_offline else standing.still_open(state, payment)
                )
            if is_sent and not is_announced:
                wallet.progress(ConfirmationAwaited())
                is_announced = True
            if is_driven or is_sent:
                self._await_block()
            else:
                time.sleep(_QUEUE_EVERY_S)

    def settle_signed(self, plan: Plan) -> tuple[PaymentResult, bytes, ChainError | None]:
        """Drive a refund or a rescue, whose signed transaction the user can also broadcast by other means.

        Return the result, that transaction, and the error if it could not be broadcast. Raise as `settle` does if the
        plan's attempt is unsigned or stopped.
        """
        wallet, fault = self.wallet, None
        was_signed = _is_signed(wallet.ledger.state(plan.payment.id), plan)
        try:
            self.settle(plan, until_confirmed=False)
        except ChainError as error:
            fault = error
        state = wallet.ledger.state(plan.payment.id)
        payment = state.payments[plan.payment.id]
        standing.check_not_failed(
            state, payment, plan.role, plan.transaction.txid if plan.transaction else b""
        )
        if fault is not None and not _is_signed(state, plan):
            raise fault
        result = payment_result(
            wallet, state, payment, was_broadcast=plan.was_broadcast, was_signed=was_signed
        )
        attempt = next(attempt for attempt in payment.attempts if shown_txid(attempt.txid) == result.txid)
        return result, attempt.raw or wallet.book.raw(attempt.txid) or b"", fault

    def check_not_stopped(self) -> None:
        """Raise the error of the command's payment if it has been stopped, and is not in a block."""
        state = self.wallet.ledger.state(self.payment_id or b"")
        payment = state.payments.get(self.payment_id or b"")
        if payment is not None and payment.stop is not None and not state.confirmations(payment):
            raise stop_error(payment.stop, "nothing was paid so far")

    def _advance(self, plan: Plan, *, force: bool) -> bool:
        """Run the driver once, and return True. Return False if another process is driving the payment."""
        wallet, payment_id = self.wallet, plan.payment.id
        driver = Driver(wallet, self._authority(), CommandSigner(self.unlock(), wallet, self._deadline))
        if not wallet.locks.take(payment_id):
            driver.close_requests()
            return False
        try:
            driver.advance(payment_id, Broadcaster(wallet, force=force))
        except ClusterError as error:
            state = wallet.ledger.state(payment_id)
            payment = state.payments[payment_id]
            if isinstance(error, Refused):
                driver.close_requests()
                raise
            if (
                plan.role is Role.PAY
                and state.best(payment) is not None
                and state.to_request(payment) is not None
            ):
                Broadcaster(wallet, force=force).broadcast(payment_id)  # only its fee bump is waiting
                return True
            raise self._with_advice(error) from None
        finally:
            wallet.locks.release(payment_id)
        if force and self.confirm is not None and self._collect([payment_id]):
            Broadcaster(wallet).resend_all([payment_id])
        return True

    def _collect(self, skip: list[bytes]) -> bool:
        """Fetch the signatures of other payments, unless the wallet service does. Return True if it does not run."""
        if self._has_service():
            return False
        collect_signatures(self.unlock(), self.wallet, skip)
        return True

    def _has_watched_enough(self, state: PaymentState, payment: Payment) -> bool:
        unsigned = state.to_request(payment)
        needs_people = unsigned is not None and any(v.decision in ("ask", "wait") for v in unsigned.verdicts)
        return needs_people or time.monotonic() > self._deadline + _OVERRUN_S

    def _await_block(self) -> None:
        wallet = self.wallet
        time.sleep(min(_LOOK_EVERY_S, max(0.0, self._deadline - time.monotonic())))
        was_online = wallet.source is not None
        wallet.sync()
        if was_online and wallet.source is None:
            wallet.progress(BackendLost(wallet.trouble))

    def advice(self) -> str:
        """Return what happens next to the command's open payment, and how to stop it."""
        short_id = (self.payment_id or b"").hex()[:12]
        info = self.info()
        if (
            info is None
            or info.status not in HOLDING
            or all(a.broadcast or a.stopped for a in info.attempts[-1:])
        ):
            return f"`assent payments {short_id}` shows its status"
        if self._has_service():
            next_step = f"the wallet service goes on with payment {short_id}"
        else:
            repeat = "without --again" if self._is_again else "again"
            next_step = (
                f"to resume payment {short_id}, run the same command {repeat}, or start `assent service run`"
            )
        return (
            next_step
            if info.status is Status.CANCELLING
            else f"{next_step}; `assent cancel {short_id}` stops it"
        )

    def _with_advice(self, error: ClusterError) -> ClusterError:
        return type(error)(f"{error}; {self.advice()}", code=error.code)

    def _has_service(self) -> bool:
        party = self.wallet.ledger.party
        return party is not None and bool(process_at(party.datadir.control_socket))

    def _authority(self) -> Authority:
        return Authority.of(self.unlock(), self.wallet.ledger.wallet_id)


def _is_signed(state: PaymentState, plan: Plan) -> bool:
    attempt = None if plan.transaction is None else state.attempt(plan.transaction.txid)
    return attempt is not None and bool(attempt.raw)
