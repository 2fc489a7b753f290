"""Looks up payments for display."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice

from assent._client.keeping import must_keep
from assent._client.payment_state.importing import imported_id
from assent._client.payments.repeats.other_clients import glance_at_own_node
from assent._client.payments.repeats.repeats import find_named
from assent._client.payments.results.paging import payment_with_id
from assent._client.payments.results.results import PaymentInfo, payment_info
from assent._client.payments.results.signed_elsewhere import info_elsewhere, named_elsewhere, signed_elsewhere
from assent._client.syncing.state import SyncedWallet
from cluster.errors import UsageError

__all__ = [
    "as_confirmed",
    "find_payment",
    "kept_payment",
    "list_elsewhere",
    "list_payments",
    "listed_with_id",
]


def find_payment(wallet: SyncedWallet, name: str) -> PaymentInfo:
    """Return the payment with this key, id or txid. Raise UsageError unless exactly one matches."""
    if (spend := named_elsewhere(wallet, name)) is not None:
        return info_elsewhere(wallet, spend)
    payment_id = find_named(wallet.ledger, name)
    state = wallet.ledger.state_of(payment_id)
    return payment_info(wallet.ledger, state, state.payments[payment_id])


def list_elsewhere(wallet: SyncedWallet) -> tuple[PaymentInfo, ...]:
    """Return the unconfirmed transactions that were signed elsewhere, newest first."""
    glance_at_own_node(wallet)
    return tuple(info_elsewhere(wallet, spend) for spend in reversed(signed_elsewhere(wallet)))


def listed_with_id(wallet: SyncedWallet, payment_id: bytes) -> PaymentInfo:
    """Act as `payment_with_id`, but also find a transaction that was signed elsewhere."""
    try:
        return payment_with_id(wallet, payment_id)
    except UsageError:
        for spend in signed_elsewhere(wallet):
            if imported_id(spend.txid) == payment_id:
                return info_elsewhere(wallet, spend)
        raise


def list_payments(wallet: SyncedWallet, most: int) -> tuple[PaymentInfo, ...]:
    """Return the newest `most` payments and all open ones that have a transaction, oldest first.

    The unconfirmed transactions that were signed elsewhere follow, as far as `look_for_payments` has found them.
    """
    newest = set(islice(wallet.ledger.index.newest(), most))
    newest |= {requested.payment for requested in wallet.ledger.index.channels.requested()}
    state = wallet.ledger.state(*newest)
    shown = newest | {payment.id for payment in state.holders()}
    own = (payment_info(wallet.ledger, state, p) for p in state.payments.values() if p.id in shown)
    return (*own, *(info_elsewhere(wallet, spend) for spend in signed_elsewhere(wallet)))


def as_confirmed(wallet: SyncedWallet, payments: Sequence[PaymentInfo]) -> list[PaymentInfo]:
    """Return payments with the stopped ones as `cancelling`, unless the state store confirms them. This may wait."""
    party = wallet.ledger.party
    if party is None or not must_keep(party.datadir):
        return list(payments)
    from assent._client.payments.results.confirming import confirmed_payments

    return confirmed_payments(party, payments)


def kept_payment(wallet: SyncedWallet, name: str) -> PaymentInfo:
    """Return one payment `as_confirmed`. Raise NotKept if a takeover could still lose it."""
    info = find_payment(wallet, name)
    if (party := wallet.ledger.party) is not None and must_keep(party.datadir):
        from assent._client.payments.results.confirming import await_payment

        await_payment(party, info)
    return as_confirmed(wallet, [info])[0]
