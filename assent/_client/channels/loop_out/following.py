"""Drives loop outs while a command waits for one of them."""

from __future__ import annotations

import time
from contextlib import ExitStack

from assent._client.channels.kept import has_store, keep_ledger
from assent._client.channels.loop_out.driver import LoopDriver
from assent._client.channels.loop_out.proving import Prover
from assent._client.channels.loop_out.results import LoopOut, LoopOutStatus, failure_of, loop_out_of
from assent._client.channels.news_line import NewsLine, news_line
from assent._client.channels.payments.driver import PaymentDriver
from assent._client.keeping import NotKept
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import loop_of
from assent._client.payment_state.rules.by_channel import SENDING
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.driving.unsent_claims import has_claims_out, may_be_revealed
from assent._client.payments.driving.waiting import LOOK_EVERY_S, has_service
from assent.events import Event
from cluster.errors import ClusterError, Waiting

__all__ = ["WHOLE_WAIT", "LoopOutWaits", "follow_loop_out"]

WHOLE_WAIT = "30d"
"""This outlasts every timeout. A provider could time its lockup so that a shorter wait ends just after the claim."""

_TURN_S, _PROOF_S = 2.0, 60.0
"""How long the host is heard between two looks at the chain at least, and how long a command stays for receipts."""

_EXTRA_S = 10.0
"""How much longer the host is heard while the approval, or the certificate of the fee, is missing."""

_CONSEQUENCES = {
    LoopOutStatus.FAILED: "nothing was paid",
    LoopOutStatus.FAILING: "the amount returns to the channel when the payment fails, at the latest at its expiry",
    LoopOutStatus.LOST: "money has left the channel, so ask the provider for it",
}


class LoopOutWaits(Event, frozen=True):
    """A loop out waits for something else than before. `reason` is escaped."""

    loop_out: str
    reason: str

    def describe(self) -> str:
        """Return what it waits for."""
        return f"loop out {self.loop_out}: {self.reason}"


def follow_loop_out(command: PaymentCommand, shown: LoopOut) -> LoopOut:
    """Return a loop out once its coins are back. Raise Waiting or its failure otherwise, with the fact `loop_out`."""
    if not shown.final:
        with ExitStack() as stack:
            shown = _Follower(command, bytes.fromhex(shown.id), stack).run()
    if shown.received_sats is not None:
        return shown
    ledger, name = command.wallet.ledger, shown.id[:12]
    loop, payment = loop_of(ledger.book, bytes.fromhex(shown.id)), ledger.index.load(bytes.fromhex(shown.id))
    if shown.code or not (loop and may_be_revealed(ledger, loop)):
        _keep(ledger, shown)
    if shown.code and loop and payment and (error := failure_of(loop, payment)):
        result = _CONSEQUENCES[shown.status]
        if loop.claims and shown.status is LoopOutStatus.FAILING:
            result = "the provider may have the preimage, and can then take the payment"
        error.args = (f"loop out {name} has failed: {error}; {result}",)
    else:
        advice = f"start `assent run`, or run `assent channel loop-outs {name} --wait {WHOLE_WAIT}`"
        if has_service(command.wallet):
            advice = "the wallet service finishes it"
        elif shown.status is LoopOutStatus.CLAIMING:
            advice = f"the amount is AT RISK unless you {advice}"
        error = Waiting(
            f"loop out {name} is {shown.status}: {shown.detail}; {advice}", code="loop-out-pending"
        )
    error.facts = {"loop_out": shown}
    raise error


def _keep(ledger: Ledger, shown: LoopOut) -> None:
    """Wait for the state store. Without its answer, another writer may still finish what has failed here."""
    try:
        keep_ledger(ledger, fresh=bool(shown.code))
    except NotKept as error:
        pending = NotKept(f"loop out {shown.id[:12]} is pending: {error}", code=error.code)
        pending.facts = {} if shown.code else {"loop_out": shown}
        raise pending from None


class _Follower:
    def __init__(self, command: PaymentCommand, payment_id: bytes, stack: ExitStack) -> None:
        self._command, self._wallet, self._id, self._stack = command, command.wallet, payment_id, stack
        self._client = command.unlocked()
        self._host: tuple[NewsLine, PaymentDriver, Prover] | None = None
        self._told = {""}

    def run(self) -> LoopOut:
        """Take turns at the chain and the host, at least one each, and return the newest facts."""
        driver, end_s = LoopDriver(self._wallet, self._client.keys, self._id), self._command.deadline
        self._look(driver)
        while True:
            self._await_store()
            self._hear_host(time.monotonic() + max(_TURN_S, min(LOOK_EVERY_S, end_s - time.monotonic())))
            shown = self._look(driver)
            if shown.final or shown.code or time.monotonic() >= end_s:
                return shown
            self._tell(shown.detail)
            is_back = shown.status is LoopOutStatus.PROVING
            end_s = min(end_s, time.monotonic() + _PROOF_S) if is_back else self._command.deadline

    def _look(self, driver: LoopDriver) -> LoopOut:
        self._wallet.sync()
        for error in driver.step():
            self._tell(str(error))
        loop = loop_of(self._wallet.book, self._id)
        assert loop is not None
        return loop_out_of(self._wallet.ledger, loop)

    def _await_store(self) -> None:
        """Give the store time for the order or the first claim. The drivers withhold them until it has answered."""
        ledger = self._wallet.ledger
        if has_store(ledger) and not has_claims_out(ledger):
            try:
                keep_ledger(ledger)
            except NotKept as error:
                self._tell(str(error))

    def _hear_host(self, until_s: float) -> None:
        try:
            line, payments, prover = self._host = self._host or self._connect()
            while (left_s := until_s + _EXTRA_S * self._expects_news() - time.monotonic()) > 0:
                was_waiting = payments.gate.is_waiting
                payments.step(line.take())
                if payments.gate.is_waiting and not was_waiting:
                    self._await_store()
                prover.step()
                line.wait(min(left_s, 0.5))
        except ClusterError as error:  # the claim must go on without the host
            self._tell(str(error))
            time.sleep(max(0.0, until_s - time.monotonic()))

    def _expects_news(self) -> bool:
        paying = self._wallet.ledger.index.channels.load(self._id)
        return (
            paying is not None
            and paying.sent_msat is None
            and bool(paying.preimage or paying.progress != SENDING)
        )

    def _connect(self) -> tuple[NewsLine, PaymentDriver, Prover]:
        wallet = self._wallet
        line = self._stack.enter_context(news_line(self._client, wallet.known.wallet))
        return line, PaymentDriver(wallet, line, self._client, only=self._id), Prover(wallet.ledger, line)

    def _tell(self, reason: str) -> None:
        if reason not in self._told:
            self._told.add(reason)
            self._wallet.progress(LoopOutWaits(self._id.hex()[:12], reason))
