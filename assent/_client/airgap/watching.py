"""Watches a payment while its request is on the way to an air-gapped signer."""

from __future__ import annotations

import time
from dataclasses import dataclass, replace

from assent._client.airgap.payments import why_unwanted
from assent._client.keeping import NotKept
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.driving.attending import collect_signatures
from assent._client.payments.driving.waiting import has_service
from assent._client.payments.planning.plan import Plan
from assent._client.payments.results.results import PaymentResult
from assent._client.signing import events
from assent.events import Event
from cluster.errors import NoQuorum, Waiting

__all__ = ["FETCH_S", "CarriedPayment"]

FETCH_S = 10
"""How long a busy coordinator has to send the signatures, which it is known to have."""

_SYNC_EVERY_S = 30.0

_ADVICE = (
    events.ActsAwaited,
    events.ApprovalAwaited,
    events.ApprovalsMissing,
    events.NumberNeeded,
    events.RequestIdentified,
    events.RequestResumed,
    events.RoundTripNeeded,
)
"""These tell the user to run commands whose work the round trip does."""


@dataclass(slots=True)
class CarriedPayment:
    """A stored plan of this device's client, whose transaction an air-gapped signer is to sign."""

    command: PaymentCommand
    plan: Plan
    _synced_at: float | None = None

    def __post_init__(self) -> None:
        client = self.command.unlock()

        def without_advice(event: Event) -> None:
            if not isinstance(event, _ADVICE):
                client.progress(event)

        self.command.unlock = lambda: replace(client, progress=without_advice)

    def request(self) -> bytes | PaymentResult:
        """Ask the online nodes. Return the open request's id, or the result if no round trip is needed."""
        try:
            return self.command.settle(self.plan, until_confirmed=False)
        except (Waiting, NoQuorum) as error:
            info = self.command.info()
            if info is None or info.request_id is None or isinstance(error, NotKept):
                raise
            return bytes.fromhex(info.request_id)

    def is_signed(self) -> bool:
        """Return True once the transaction is signed, or the payment mined. Raise if it is no longer wanted."""
        wallet, transaction = self.command.wallet, self.plan.transaction
        assert transaction is not None  # it has a request
        is_due = self._synced_at is not None and time.monotonic() > self._synced_at + _SYNC_EVERY_S
        if self._synced_at is None or (is_due and not has_service(wallet)):
            self._sync()
            collect_signatures(self.command.unlock(), wallet)
        state = refresh(wallet.ledger, self.plan.payment.id)
        if (error := why_unwanted(state, transaction.txid)) is not None:
            raise error
        attempt, payment = state.attempt(transaction.txid), state.payments[self.plan.payment.id]
        return bool((attempt is not None and attempt.raw) or state.confirmations(payment))

    def finish(self) -> PaymentResult:
        """Fetch and verify the signature, and broadcast. Raise the payment's error if it has failed."""
        self._sync()
        # The trip has used up the command's wait, and the wallet service may not have the signature yet.
        self.command.extend_wait(max(0.0, time.monotonic() + FETCH_S - self.command.deadline))
        return self.command.settle(self.plan, until_confirmed=False)

    def _sync(self) -> None:
        self.command.wallet.disconnect()  # the backend may have closed an idle connection
        self.command.wallet.sync()
        self._synced_at = time.monotonic()
