"""Withdraws the unsigned payments that a suspended device started through the wallet service.

The nodes see only the client's name on such a payment, so their own suspensions do not stop it.
"""

from __future__ import annotations

import time

from assent._client.members.roster_stores import barred_parties, node_beside
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import Payment, Status
from assent._client.payment_state.upkeep import refresh
from assent._client.retrying import Retry, ServiceTrouble
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ClusterError
from cluster.process.control_socket import process_at
from cluster.protocol.records.client.payments import Origin, StopReason, StopRecord

__all__ = ["SuspendedDevices"]

_ASK_EVERY_S = 2.0
_UNAPPROVED = (Status.QUEUED, Status.AWAITING_APPROVAL)


class SuspendedDevices:
    """Asks the node on the client's device whom it has suspended, while another device has an unsigned payment."""

    def __init__(self, client: ClientSession, wallet: SyncedWallet) -> None:
        self._party, self._wallet = client.party, wallet
        self._names: frozenset[str] | None = None
        self._ask_at = 0.0
        self._trouble = Retry(_ASK_EVERY_S)

    def withdraw(self, state: PaymentState) -> bool:
        """Withdraw the unsigned payments of suspended devices, and return True if there were any."""
        if not (unsigned := _unsigned(state)):
            return False
        self._ask_node()
        names, ledger = self._names or (), self._wallet.ledger
        if not (ids := [payment.id for payment in unsigned if payment.record.device in names]):
            return False
        with ledger.locked():
            state = refresh(ledger, *ids)  # a signature may have arrived
            ledger.append(
                [_withdrawal(payment, state.now_ms) for payment in _unsigned(state) if payment.id in ids]
            )
        return True

    def holds_back(self, payment: Payment) -> bool:
        """Return True if no signature may be requested for a payment, because the node cannot say who is suspended."""
        return self._names is None and _is_unsigned(payment)

    def bars(self, payment: Payment) -> bool:
        """Return True if a payment through channels is from a device that is suspended, or may be."""
        if payment.record.origin is not Origin.DEVICE:
            return False
        self._ask_node()
        return self._names is None or payment.record.device in self._names

    def _ask_node(self) -> None:
        if time.monotonic() < self._ask_at:
            return
        try:
            node = node_beside(self._party.datadir)
            # A stopped node suspends nobody, and reading its records again could keep it from starting.
            if self._names is None or (node is not None and process_at(node.control_socket)):
                barred = barred_parties(self._party.datadir)
                self._names = frozenset(
                    n.name for n in self._party.need_roster().nodes if n.identity in barred
                )
        except ClusterError as error:
            self._names = None
            self._trouble.report(self._wallet.progress, ServiceTrouble.of("members", error))
        self._ask_at = time.monotonic() + _ASK_EVERY_S  # from now: the question can wait for the node's lock


def _unsigned(state: PaymentState) -> list[Payment]:
    by_channel = (
        p for p in state.payments.values() if p.channel is not None and state.status(p) in _UNAPPROVED
    )
    return [payment for payment in (*state.holders(), *by_channel) if _is_unsigned(payment)]


def _is_unsigned(payment: Payment) -> bool:
    """Return True for another device's payment that is not stopped, and of which no attempt was ever signed."""
    is_open = payment.record.origin is Origin.DEVICE and payment.stop is None
    return is_open and not any(attempt.raw for attempt in payment.attempts)


def _withdrawal(payment: Payment, now_ms: int) -> StopRecord:
    return StopRecord(now_ms, payment.id, b"", StopReason.WITHDRAW, f"{payment.record.device} was suspended")
