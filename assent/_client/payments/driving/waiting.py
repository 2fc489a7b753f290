"""Drives a stored payment while a command waits, or watches the process that is driving it."""

from __future__ import annotations

import time
from collections.abc import Collection
from contextlib import closing
from dataclasses import dataclass, field

from assent._client.events import BackendLost, Broadcast, ConfirmationAwaited
from assent._client.keeping import may_drive
from assent._client.pauses import pause_after
from assent._client.payment_state.database.links import linked_hashes
from assent._client.payment_state.refusals import is_perhaps_paid
from assent._client.payment_state.refused_coins import refusal_codes
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import HOLDING, Attempt, Payment, Status
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.drafting.frozen_coins import find_frozen_coins
from assent._client.payments.driving.attending import collect_signatures
from assent._client.payments.driving.broadcasting import Broadcaster
from assent._client.payments.driving.own_rounds import OwnRounds
from assent._client.payments.driving.steps import STALL_S, Steps
from assent._client.payments.errors import frozen_coin_advice, perhaps_paid
from assent._client.payments.planning.plan import Plan
from assent._client.payments.results import standing
from assent._client.payments.results.results import PaymentResult, payment_info, payment_result
from assent._client.payments.wording import cancel_advice, shown_txid
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet, backend_unreachable
from assent.events import Event
from cluster.errors import ChainError, ClusterError, Refused
from cluster.process.control_socket import process_at
from cluster.protocol.records.client.payments import PaymentKind, Role
from policy.judging.lightning.channel_tags import FROZEN

__all__ = [
    "LOOK_EVERY_S",
    "WATCH_EVERY_S",
    "Wait",
    "expects_change",
    "has_service",
    "pause_watching",
    "next_steps",
]

LOOK_EVERY_S = 3.0
"""How often a waiting command looks for a new block."""

WATCH_EVERY_S = 0.2
"""How often a command looks at a payment that another process is driving."""

_LONGEST_WATCH_S = 2.0


@dataclass(slots=True)
class Wait:
    """A command's wait for a stored plan, until the monotonic time `deadline`.

    `is_again` means that the command has `--again`. With `collects`, the signatures of the wallet's other payments
    are fetched after the plan's own.
    """

    wallet: SyncedWallet
    client: ClientSession
    plan: Plan
    deadline: float
    is_again: bool = False
    collects: bool = False
    _reported: set[bytes | Event] = field(default_factory=set)

    def settle(self, *, until_confirmed: bool = True) -> PaymentResult:
        """Drive the plan until its transaction is broadcast and then, while time is left, until it confirms.

        Raises:
            AlreadyPaid: a cancellation came too late.
            ClusterError: the plan's attempt has failed, or is not signed and broadcast yet.
        """
        was_signed, is_first, is_announced = self._is_signed(), True, False
        started_s = time.monotonic()
        steps = Steps(self._attempts(), started_s)
        while True:
            is_driven = self._advance(is_first=is_first)
            is_first &= not is_driven
            state, payment = self._checked_state()
            if not standing.is_sent(state, payment, self.plan.role):
                steps.note(self._attempts(), time.monotonic())
                self._check_time_is_left(state, payment, steps, is_driven=is_driven)
                if not is_driven:
                    self._report_request(state, payment)
                self._await_block() if is_driven else pause_watching(started_s)
                continue
            self._report_broadcast(state, payment)
            if not until_confirmed or standing.is_over(state, payment) or time.monotonic() >= self.deadline:
                return self._result(state, payment, was_signed=was_signed)
            if not is_announced:
                self.wallet.progress(ConfirmationAwaited())
                is_announced = True
            self._await_block()

    def settle_signed(self) -> tuple[PaymentResult, bytes, ChainError | None]:
        """Drive a refund or a rescue, whose signed transaction the user can also broadcast by other means.

        Return the result, that transaction, and the error if it could not be broadcast. Raise as `settle` does if the
        plan's attempt is unsigned or stopped.
        """
        was_signed, fault = self._is_signed(), None
        try:
            self.settle(until_confirmed=False)
        except ChainError as error:
            fault = error
        state, payment = self._checked_state()
        if fault is not None and not self._is_signed():
            raise fault
        result = self._result(state, payment, was_signed=was_signed)
        attempt = next(attempt for attempt in payment.attempts if shown_txid(attempt.txid) == result.txid)
        return result, attempt.raw or self.wallet.book.raw(attempt.txid) or b"", fault

    def _advance(self, *, is_first: bool) -> bool:
        """Take rounds until the payment is sent, and return True. Return False if another process is driving it."""
        state, payment = self._indexed()
        client, wallet, payment_id = self.client, self.wallet, state.carrier(payment).id
        if self.plan.role is Role.PAY and self._is_cancelling():
            self._checked_state()  # `pay` exits by the stop, and not by another command's cancellation
        with closing(
            OwnRounds(client, wallet, payment_id, self.plan.role, self.deadline, is_first)
        ) as rounds:
            try:
                if not rounds.take():
                    return False
            except Refused as refusal:
                find_frozen_coins(client, wallet, wallet.ledger.state())
                self._advise_on(refusal)
                raise
            except ClusterError as error:
                raise self._with_advice(error) from None
            finally:
                self._reported |= rounds.reported
        if is_first and self.collects and not has_service(wallet):
            collect_signatures(client, wallet, [payment_id])
            Broadcaster(wallet).resend_all([payment_id])
        return True

    def _advise_on(self, refusal: Refused) -> None:
        state, payment = self._indexed()
        if is_perhaps_paid(payment):
            raise perhaps_paid(str(refusal)) from None
        kind, own = payment.record.kind, state.attempt(self._txid)
        is_frozen = own is not None and FROZEN in refusal_codes(own)
        if is_frozen and self.plan.role is Role.CANCEL:
            advice = (
                "the payment can still be mined; a freeze stopped this cancellation, so run the command again"
            )
        elif is_frozen and kind is PaymentKind.RESCUE:
            advice = (
                "a freeze allows a rescue only to the address under `rescue` in those policies, so check that"
            )
        elif kind is PaymentKind.PAY and self.wallet.ledger.refused.bar_retry(state, payment):
            advice = frozen_coin_advice(is_link=bool(linked_hashes(self.wallet.book, payment.id)))
        elif self.plan.role is not Role.PAY:
            advice = "the original payment is unchanged, and can still be mined"
        else:
            return
        refusal.args = (f"{refusal}; {advice}",)

    def _report_request(self, state: PaymentState, payment: Payment) -> None:
        """Say who must approve a request that another process, such as the wallet service, has made."""
        attempt = state.to_request(payment)
        if attempt is not None and _needs_people(self.wallet, attempt):
            from assent._client.payments.results.waits import waits_of  # few commands only watch

            for event in waits_of(payment_info(self.wallet.ledger, state, payment)):
                if event not in self._reported:
                    self._reported.add(event)
                    self.wallet.progress(event)

    def _report_broadcast(self, state: PaymentState, payment: Payment) -> None:
        """Report a broadcast that another process, such as the wallet service, has made for this command."""
        sent = state.best(payment) or state.attempt(self._txid)
        is_news = self.plan.attempt is not None or not self.plan.was_broadcast
        if is_news and sent is not None and sent.has_evidence and sent.txid not in self._reported:
            self._reported.add(sent.txid)
            self.wallet.progress(Broadcast(shown_txid(sent.txid)))

    def _is_cancelling(self) -> bool:
        state, payment = self._indexed()
        return state.status(payment) is Status.CANCELLING

    def _indexed(self) -> tuple[PaymentState, Payment]:
        state = self.wallet.ledger.state(self.plan.payment.id)
        return state, state.payments[self.plan.payment.id]

    def _attempts(self) -> Collection[Attempt]:
        state, payment = self._indexed()
        return state.carrier(payment).attempts

    def _checked_state(self) -> tuple[PaymentState, Payment]:
        state = refresh(self.wallet.ledger, self.plan.payment.id)
        payment = state.payments[self.plan.payment.id]
        standing.check_not_failed(state, payment, self.plan.role, self._txid)
        return state, payment

    def _check_time_is_left(
        self, state: PaymentState, payment: Payment, steps: Steps, *, is_driven: bool
    ) -> None:
        """Raise the error for a transaction that is not on the network, if the command should wait no longer."""
        wallet, unsigned = self.wallet, state.to_request(payment)
        if wallet.source is None and payment.has_given_inputs and self._is_signed():
            raise backend_unreachable(wallet.trouble)  # the caller prints the transaction instead
        is_prompt = (
            not is_driven
            and not state.carrier(payment).is_waiting
            and not (unsigned is not None and _needs_people(wallet, unsigned))
        )
        # The deadline may have passed long ago, while the command waited for coins.
        if time.monotonic() < (max(self.deadline, steps.latest_s) + STALL_S if is_prompt else self.deadline):
            return
        is_offline = wallet.source is None and unsigned is None
        raise self._with_advice(
            backend_unreachable(wallet.trouble) if is_offline else standing.still_open(state, payment)
        )

    def _await_block(self) -> None:
        wallet = self.wallet
        time.sleep(min(LOOK_EVERY_S, max(0.0, self.deadline - time.monotonic())))
        was_online = wallet.source is not None
        wallet.sync()
        if was_online and wallet.source is None:
            wallet.progress(BackendLost(wallet.trouble))

    @property
    def _txid(self) -> bytes:
        return b"" if self.plan.transaction is None else self.plan.transaction.txid

    def _is_signed(self) -> bool:
        attempt = self.wallet.ledger.state(self.plan.payment.id).attempt(self._txid)
        return attempt is not None and bool(attempt.raw)

    def _result(self, state: PaymentState, payment: Payment, *, was_signed: bool) -> PaymentResult:
        return payment_result(
            self.wallet, state, payment, was_broadcast=self.plan.was_broadcast, was_signed=was_signed
        )

    def _with_advice(self, error: ClusterError) -> ClusterError:
        advice = next_steps(self.wallet, self.plan.payment.id, is_again=self.is_again)
        state, payment = self._indexed()
        if (unsigned := state.to_request(payment)) and (cancel := cancel_advice(payment, unsigned.verdicts)):
            return type(error)(f"{cancel}; until then: {error}", code=error.code)
        return type(error)(f"{error}; {advice}", code=error.code)


def next_steps(wallet: SyncedWallet, payment_id: bytes, *, is_again: bool) -> str:
    """Return what happens next to a payment whose command is ending, and how to stop it."""
    state = wallet.ledger.state(payment_id)
    payment = state.payments[payment_id]
    status, short_id = state.status(payment), payment.short_id
    if payment.channel is not None:
        return _next_through_channels(wallet, short_id, status)
    is_sent = any(a.has_evidence or a.stop is not None for a in state.carrier(payment).attempts[-1:])
    if status not in HOLDING or is_sent:
        return f"`assent payments {short_id}` shows its status"
    if has_service(wallet):
        next_step = f"the wallet service goes on with payment {short_id}"
    elif state.carrier(payment).is_waiting:
        next_step = f"to resume payment {short_id}, start `assent service run`"
    else:
        repeat = "without --again" if is_again else "again"
        next_step = (
            f"to resume payment {short_id}, run the same command {repeat}, or start `assent service run`"
        )
    if payment.is_funding and not state.standing(payment):
        return f"{next_step}; `assent channel close {short_id}` cancels it"
    if status is Status.CANCELLING or payment.is_funding or (payment.batch_id and state.standing(payment)):
        return next_step
    if state.standing(payment) is not None and state.to_request(payment) is not None:
        return f"{next_step}; its earlier transaction stands until the new one is signed"
    return f"{next_step}; `assent cancel {short_id}` stops it"


def _next_through_channels(wallet: SyncedWallet, short_id: str, status: Status) -> str:
    named = f"{short_id} --wallet {wallet.known.wallet.charter.name}"
    if status not in HOLDING:
        return f"`assent payments {named}` shows its status"
    resume = (
        "the wallet service follows it" if has_service(wallet) else "run the same command again to follow it"
    )
    cancel = (
        f"; `assent cancel {named}` withdraws it"
        if status in (Status.QUEUED, Status.AWAITING_APPROVAL)
        else ""
    )
    return f"do not pay another way; {resume}{cancel}"


def expects_change(wallet: SyncedWallet, *, is_patient: bool, moving: Collection[bytes] = ()) -> bool:
    """Return True if another process is driving a payment whose change should soon be spendable.

    A payment that waits for an approval or a delay counts only if the caller `is_patient`. `moving` has the txids
    of the attempts that the caller has lately seen take a step.
    """
    state = wallet.ledger.state()
    for payment in state.holders():
        attempt = next(reversed(state.wanted(payment)), None)
        if attempt is None or attempt.has_evidence or attempt.record.change_index is None:
            continue
        needs_people = _needs_people(wallet, attempt)
        if (is_patient or not needs_people) and wallet.locks.is_attended_elsewhere(payment.id):
            return True
        # The service locks a payment only for a moment, and may work on it for days.
        is_recent = state.now_ms - attempt.record.at_ms < 1000 * STALL_S or attempt.txid in moving
        if is_recent and not needs_people and has_service(wallet):
            return True
    return False


def pause_watching(started_s: float) -> None:
    """Pause between two looks at what another process does. Each takes the client's lock, so they become rarer."""
    time.sleep(pause_after(time.monotonic() - started_s, WATCH_EVERY_S, _LONGEST_WATCH_S))


def has_service(wallet: SyncedWallet) -> bool:
    """Return True if the wallet service is running for this client, and is not a standby's."""
    party = wallet.ledger.party
    return party is not None and bool(process_at(party.datadir.control_socket)) and may_drive(party.datadir)


def _needs_people(wallet: SyncedWallet, attempt: Attempt) -> bool:
    """Return True if an attempt waits for an approval or a delay.

    A spare asks its owner also about payments that the other nodes sign by themselves, however slowly.
    """
    if attempt.raw or not any(verdict.decision in ("ask", "wait") for verdict in attempt.verdicts):
        return False
    willing = sum(
        verdict.reach == "online" and verdict.decision in ("approve", None) and verdict.wait_left_s is None
        for verdict in attempt.verdicts
    )
    route = wallet.known.wallet.routes.get(attempt.record.leaf)
    if route is None or willing < route.approvals:
        return True
    # A policy can demand more nodes than the threshold, or certain ones.
    is_judged = all(verdict.decision or verdict.reach != "online" for verdict in attempt.verdicts)
    return is_judged and any(verdict.waits_for for verdict in attempt.verdicts)
