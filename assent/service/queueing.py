"""Decides when the wallet service forms batches and drafts queued payments."""

from __future__ import annotations

from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payments.authority import Authority
from assent._client.payments.planning.batches import BatchLimit, form_batches, is_batch_due
from assent._client.payments.programs.queued import draft_next, next_to_draft
from assent._client.payments.repeats.other_clients import look_at_other_clients
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.session import ClientSession
from assent._client.settings.service_config import ServiceConfig
from assent._client.syncing.state import SyncedWallet
from assent.service.holding import HoldWatch

__all__ = ["QueueWorker"]

_LONGEST_RETRY_S = 60.0


class QueueWorker:
    """Takes one wallet's queued payments up to their first draft. One that must wait does not hold up the others."""

    def __init__(
        self,
        client: ClientSession,
        wallet: SyncedWallet,
        settings: ServiceConfig,
        limit: BatchLimit,
        hold: HoldWatch,
    ) -> None:
        self._limit, self._hold = limit, hold
        self._client, self._wallet, self._settings = client, wallet, settings
        self._authority = Authority.of(client, wallet.ledger.wallet_id)
        self._batching, self._retry = Retry(_LONGEST_RETRY_S), Retry(_LONGEST_RETRY_S)
        self._blocked: set[bytes] = set()
        self._coins: object = None

    def step(self, state: PaymentState) -> bool:
        """Form the batches that are due, and draft some payments. Return True if anything may have been recorded."""
        ledger = self._wallet.ledger
        if not (state.graph.is_current and ledger.index.queue.has_waiting()):
            return False
        if not ledger.has_asked:
            expiring = self._hold.expiring()
            return bool(expiring) and self._draft(state, set(ledger.index.queue.all_waiting()) - expiring)
        has_batched = self._form_batches()
        return self._draft(state, set()) or has_batched

    def _form_batches(self) -> bool:
        ledger, settings = self._wallet.ledger, self._settings
        terms = settings.batch_every_s, min(settings.batch_size, self._limit.outputs)
        groups = ledger.index.queue.batch_groups() if self._batching.is_due else ()
        if not any(is_batch_due(group, ledger.now_ms(), *terms) for group in groups):
            return False
        if form_batches(ledger, self._authority, *terms):
            self._batching.restart()
            return True
        self._batching.postpone()  # only forged records are left, which expire
        return False

    def _draft(self, state: PaymentState, skip: set[bytes]) -> bool:
        wallet, coins = self._wallet, self._coins_stamp()
        if coins != self._coins:
            self._retry.restart()
        if self._retry.is_due:
            self._blocked.clear()
        self._coins = coins
        if not (ids := next_to_draft(wallet, state, self._blocked | skip)):
            return False
        if self._client.party.need_roster().has_had_several_clients:
            look_at_other_clients(self._client, wallet)
        errors = draft_next(wallet, self._authority, ids)
        self._blocked |= errors.keys()
        if errors and self._retry.is_due:
            self._retry.postpone()
        for error in errors.values():
            if error.code != "insufficient-funds" or self._retry.tries > 3:  # change is usually on its way
                self._retry.report(wallet.progress, ServiceTrouble.of("a queued payment", error))
        return True

    def _coins_stamp(self) -> object:
        """Return a value that changes with a block, a stop or a broadcast, each of which may make coins spendable."""
        ledger = self._wallet.ledger
        return self._wallet.backend_and_tip, ledger.stops_and_attempts[0], ledger.index.count_broadcast()
