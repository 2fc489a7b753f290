"""Connects an air-gapped signer's round trip to the payment that this client started."""

from __future__ import annotations

from dataclasses import dataclass

from assent._client.datadir.records import wallets_of_client
from assent._client.keeping import NotKept, keep_all
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.errors import stop_error
from assent._client.payments.repeats.repeats import was_broadcast
from assent._client.payments.results.results import Outcome, outcome_of, payment_info
from assent._client.syncing.state import KnownWallet, open_wallet
from assent.events import ignore
from cluster.errors import ClusterError, Refused
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.records.client.payments import StopReason

__all__ = ["RequestedAttempt", "find_wanted", "why_unwanted"]


@dataclass(frozen=True, slots=True)
class RequestedAttempt:
    """The transaction of a payment that a signing request is for."""

    wallet: KnownWallet
    payment_id: bytes
    txid: bytes
    was_broadcast: bool


def find_wanted(datadir: DataDir, request_prefix: str) -> RequestedAttempt | None:
    """Return the attempt whose request's id starts with these hex digits, or None unless this client has just one.

    Raises:
        ClusterError: the attempt was stopped. Its round trip must end here, or it could be mined after all.
    """
    if not read_config(datadir).is_client_or_viewer:
        return None
    with opened(datadir, "client") as party:
        entries = wallets_of_client(party).wallets.values()
        wallets = [KnownWallet.of(entry) for entry in entries if entry.wallet is not None]
    for known in wallets:
        with open_wallet(ignore, datadir, known) as wallet:
            requested = wallet.ledger.index.requested(request_prefix)
            if len(requested) != 1:
                continue
            [(payment_id, txid)] = requested
            state = refresh(wallet.ledger, payment_id)
            _await_store(datadir, state, txid)
            if (error := why_unwanted(state, txid)) is not None:
                info = payment_info(wallet.ledger, state, state.payments[payment_id])
                error.facts = {"payment": info, "outcome": outcome_of(info, was_broadcast=True)}
                raise error
            return RequestedAttempt(known, payment_id, txid, was_broadcast(state, state.payments[payment_id]))
    return None


def _await_store(datadir: DataDir, state: PaymentState, txid: bytes) -> None:
    """Make sure that no later log says otherwise about an attempt, unless it is urgent."""
    payment, attempt = state.owner(txid), state.attempt(txid)
    if payment and attempt and payment.is_urgent(attempt) and why_unwanted(state, txid) is None:
        return
    try:
        keep_all(datadir, fresh=True)
    except NotKept as error:
        error.facts = {"outcome": Outcome.PENDING}
        raise


def why_unwanted(state: PaymentState, txid: bytes) -> ClusterError | None:
    """Return the error that ends the round trip of a stopped attempt, or None if it is still wanted."""
    payment, attempt = state.owner(txid), state.attempt(txid)
    assert payment is not None and attempt is not None  # noqa: PT018
    if state.confirmations(payment) or state.graph.confirmations(txid) or attempt in state.intended(payment):
        return None
    consequence = (
        f"this request of payment {payment.short_id} is not signed or broadcast, so discard its bundles"
    )
    if attempt.pays and payment.stop is not None:
        return stop_error(payment.stop, consequence)
    assert attempt.stop is not None
    if attempt.stop.reason is StopReason.WITHDRAW:
        return Refused(f"a newer transaction has replaced it; {consequence}", code="request-superseded")
    return stop_error(attempt.stop, consequence)
