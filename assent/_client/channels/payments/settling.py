"""Asks a host for a quote, and drives one payment through channels while a command waits."""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import nullcontext, suppress
from typing import ClassVar

from assent._client.channels.kept import keep_ledger
from assent._client.channels.news_line import NewsLine, news_line
from assent._client.channels.payments.driver import REPEAT_S, PaymentDriver
from assent._client.channels.payments.proofs import trouble_of
from assent._client.channels.payments.results import refresh_books
from assent._client.keeping import NotKept
from assent._client.payment_state.loop_outs import loop_of
from assent._client.payment_state.rules.by_channel import SENDING, UNDECIDED
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Payment, Status
from assent._client.payments.commands.command import PROMPT_S, PaymentCommand
from assent._client.payments.driving.unsent_claims import may_be_revealed
from assent._client.payments.driving.waiting import has_service
from assent._client.payments.errors import trouble_error
from assent._client.payments.planning.plan import Plan
from assent._client.payments.results import standing
from assent._client.payments.results.results import Outcome, PaymentResult, payment_result
from assent._client.payments.wording import explain_channel
from assent._client.syncing.state import SyncedWallet
from assent.events import Event, Level
from cluster.errors import AuthenticationError, ClusterError, Misbehaviour, PeerError, Waiting
from cluster.features.channels.protocol.clients.payments import AskQuote, News, Quote
from cluster.protocol.records.client.payments import Role
from taproot import Invoice

__all__ = ["ask_quote", "settle"]

_VERDICTS_S = 3.0
"""How long a command stays for the verdicts that say who must approve."""

_RECEIPT_S = 2.0
"""How long a command that does not wait stays after slow verdicts."""

FEE_S = 3.0
"""How long a command stays after the receipt for the certificate of the fee."""

_SLOW_S = REPEAT_S + 0.5
"""After how long without progress a command says what its payment waits for. A repeat brings the news."""

_LOOK_EVERY_S = 0.25


class HtlcsSent(Event, frozen=True):
    """The host says that the members have approved a payment, and that it is on its way."""

    level: ClassVar[Level] = Level.DETAIL

    def describe(self) -> str:
        """Return a message that the payment is being sent."""
        return "approved; sending it through the channels"


class StillPending(Event, frozen=True):
    """A payment that waits for no person takes longer than usual. `reason` is escaped."""

    payment: str
    reason: str

    def describe(self) -> str:
        """Return what the payment waits for."""
        return f"waiting for payment {self.payment}: {self.reason}"


def ask_quote(
    line: NewsLine, invoice: Invoice, max_fee_msat: int, timeout_s: float, channel_id: bytes = b""
) -> Quote:
    """Return the host's estimate for an invoice. Raise the reason if it says that channels cannot pay it now."""
    news = line.ask(AskQuote(invoice.text, max_fee_msat, channel_id or None, invoice.amount_msat), timeout_s)
    if (refused := news.refused) is not None:
        raise trouble_error(refused.tag, f"the channels cannot pay this invoice: {trouble_of(refused)}")
    if news.quote is None:
        raise Misbehaviour("the host's answer has no quote; check that machine", code="channel-host-invalid")
    return news.quote


def settle(command: PaymentCommand, plan: Plan, quoted: NewsLine | None = None) -> PaymentResult:
    """Drive a stored payment until it is paid or, if the plan cancels it, until it can no longer succeed.

    `quoted` is a connection on which the host has just given a quote.

    Raises:
        AlreadyPaid: a cancellation came too late.
        Waiting: the time is up, or the host is away during a cancellation, and the payment can still succeed.
        ClusterError: the payment has failed.
    """
    wallet = command.wallet
    wallet.locks.release(plan.payment.id)
    if plan.stops:  # first, since the members may still be judging the request
        command.send_stops()
    state, payment = _load(wallet, plan)
    if not (state.is_final(payment) or state.is_in_doubt(payment)):  # the host has no request of a held one
        _drive(command, plan, quoted)
        state, payment = _load(wallet, plan)
    if state.has_paid(payment):
        with suppress(NotKept):  # the store has the order, with which a standby gets the same receipt
            keep_ledger(wallet.ledger)
    else:
        _keep(wallet, payment, fresh=payment.stop is not None)
    standing.check_not_failed(state, payment, plan.role, b"")
    if not (state.has_paid(payment) or state.is_final(payment) or state.is_in_doubt(payment)):
        pending = standing.still_open(state, payment)
        if reason := _held_by_provider(wallet, payment):
            raise Waiting(f"loop out {payment.short_id} {reason}", code=pending.code)
        raise Waiting(f"{pending}; {command.advice()}", code=pending.code)
    return payment_result(wallet, state, payment, was_broadcast=plan.was_broadcast, was_signed=False)


def _keep(wallet: SyncedWallet, payment: Payment, *, fresh: bool = False) -> None:
    """Wait for the state store. Without its answer, another writer may still pay what has ended here."""
    try:
        keep_ledger(wallet.ledger, fresh=fresh)
    except NotKept as error:
        pending = NotKept(f"payment {payment.short_id} is pending: {error}", code=error.code)
        pending.facts = {"outcome": Outcome.PENDING}
        raise pending from None


def _drive(command: PaymentCommand, plan: Plan, quoted: NewsLine | None) -> None:
    wallet, client = command.wallet, command.unlocked()
    try:
        with nullcontext(quoted) if quoted else news_line(client, wallet.known.wallet) as line:
            driver = PaymentDriver(wallet, line, client, only=plan.payment.id)
            driver.is_ready = quoted is not None
            if _follow(command, plan, line, driver) and not has_service(wallet):
                refresh_books(wallet, line)
    except (PeerError, AuthenticationError) as error:
        state, payment = _load(wallet, plan)
        if not (state.has_paid(payment) or state.is_final(payment)):
            raise _pending(command, payment, error) from None


def _follow(command: PaymentCommand, plan: Plan, line: NewsLine, driver: PaymentDriver) -> bool:
    """Run the driver until the wait is over. Return True if the payment has its final result."""
    since: dict[object, float] = {}
    explained: set[object] = set()
    end_s, absence = time.monotonic() + command.channel_wait_s(), None
    has_heard = False
    while True:
        arrived = _step(command.wallet, plan, line, driver)
        state, payment = _load(command.wallet, plan)
        has_heard |= _has_news(payment, arrived)
        if state.is_final(payment):
            return True
        if state.is_in_doubt(payment):
            return False
        status, now_s = state.status(payment), time.monotonic()
        stage = status, payment.channel and payment.channel.progress
        if status is Status.BROADCAST and stage not in since:
            command.wallet.progress(HtlcsSent())
        first_s = since.setdefault(stage, now_s)
        if line.fresh and now_s - first_s >= _RECEIPT_S and _held_by_provider(command.wallet, payment):
            return False
        if now_s - first_s >= _SLOW_S and stage not in explained and (reason := _delay(payment)):
            explained.add(stage)
            command.wallet.progress(StillPending(payment.short_id, reason))
        if status is Status.QUEUED and driver.obstacle is not None and now_s >= command.deadline:
            raise _pending(command, payment, driver.obstacle)
        if _is_over(
            payment, plan.role, now_s - first_s, is_late=now_s >= command.deadline, has_heard=has_heard
        ):
            return False
        if not command.wait_s and stage == (Status.AWAITING_APPROVAL, "") and line.fresh:
            # As for a transaction, not waiting still includes the members' first verdicts.
            end_s = max(end_s, min(now_s + _RECEIPT_S, first_s + PROMPT_S))
        if now_s >= end_s:
            if absence is not None or line.latest is None:
                raise line.silence()
            return False
        absence = _listen(command, plan, line, absence)


def _step(wallet: SyncedWallet, plan: Plan, line: NewsLine, driver: PaymentDriver) -> list[News]:
    """Take a step, and another once the store holds a withheld request. Return the news that had arrived."""
    driver.step(arrived := line.take())
    if driver.gate.is_waiting:
        state, payment = _load(wallet, plan)
        if not state.has_paid(payment):
            _keep(wallet, payment)
            driver.step(())
    return arrived


def _listen(
    command: PaymentCommand, plan: Plan, line: NewsLine, absence: PeerError | None
) -> PeerError | None:
    """Wait briefly for news. Return the error if the host is away, and report it unless it already was."""
    try:
        line.wait(_LOOK_EVERY_S)
    except PeerError as error:  # a host that restarts goes on with the payment
        if plan.role is not Role.PAY:
            raise
        if absence is None:
            command.wallet.progress(StillPending(plan.payment.id.hex()[:12], str(error)))
        return error
    return None


def _delay(payment: Payment) -> str:
    """Return what an unpaid payment waits for, or "" if the nodes' verdicts say that."""
    channel = payment.channel
    if channel is None or (channel.progress == UNDECIDED and payment.stop is None and not channel.trouble):
        return ""
    return explain_channel(channel, payment.stop)


def _held_by_provider(wallet: SyncedWallet, payment: Payment) -> str:
    """Return what becomes of a stopped loop out whose HTLCs are out, or "" for any other payment."""
    is_out = payment.channel is not None and payment.channel.progress == SENDING
    if not (payment.stop and is_out and (loop := loop_of(wallet.book, payment.id))):
        return ""
    if may_be_revealed(wallet.ledger, loop):
        return "is already claimed, so it goes on; keep the wallet service running"
    return "is given up; the provider can hold the amount for a day or more; see `assent channel loop-outs`"


def _has_news(payment: Payment, arrived: Sequence[News]) -> bool:
    request_id = b"" if payment.channel is None else payment.channel.open_request_id
    return any(account.id == request_id for news in arrived for account in news.payments)


def _is_over(payment: Payment, role: Role, unchanged_s: float, *, is_late: bool, has_heard: bool) -> bool:
    channel = payment.channel
    assert channel is not None
    if channel.preimage or channel.is_unproven:
        return unchanged_s >= FEE_S
    if role is Role.PAY and channel.progress == UNDECIDED and payment.stop is None:
        is_awaited = not channel.verdicts or any(
            v.reach == "online" and not v.decision for v in channel.verdicts
        )
        # The stored account may be days old, and a trouble means that the host is ending the payment.
        is_current = has_heard and not channel.trouble and not is_awaited
        return is_late and (is_current or unchanged_s >= _VERDICTS_S)
    return False


def _pending(command: PaymentCommand, payment: Payment, cause: ClusterError) -> Waiting:
    _keep(command.wallet, payment)  # the error acknowledges the payment
    return Waiting(
        f"payment {payment.short_id} is pending: {cause}; {command.advice()}", code="payment-pending"
    )


def _load(wallet: SyncedWallet, plan: Plan) -> tuple[PaymentState, Payment]:
    state = wallet.ledger.state_of(plan.payment.id)
    return state, state.payments[plan.payment.id]
