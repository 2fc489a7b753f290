"""Get and verify a swap provider's offer to pay a Lightning invoice, and keep the swaps in sync with the chain."""

from __future__ import annotations

import time

from assent._client.lightning.status import (
    POLL_S,
    connector_of,
    next_step,
    provider_status,
    refresh_reports,
    summary,
)
from assent._client.payment_state.database.unrecorded import Fact, note_fact
from assent._client.syncing.state import SyncedWallet
from cluster.errors import Refused, UsageError
from cluster.io.walletdb.provider import LEAST_BLOCKS, ask_provider
from cluster.io.walletdb.swap_history import SwapState
from cluster.io.walletdb.swaps import StoredSwap
from cluster.protocol.inputs.destinations import check_has_amount
from taproot import Invoice
from taproot.lightning.invoices import NotProven
from taproot.lightning.swaps import check_swappable

__all__ = ["check_payable", "check_same_invoice", "lockup_notes", "offer_for", "sync_swaps"]

_MIN_VALIDITY_S = 600
"""A provider pays only after one confirmation, so the nodes refuse an invoice that expires sooner than this."""


def sync_swaps(wallet: SyncedWallet) -> list[StoredSwap]:
    """Update the wallet's open swaps from the chain, and return all of its swaps, oldest first."""
    return [
        offer if wallet.swaps.has_ended(offer) else wallet.sync_swap(offer) for offer in wallet.swaps.all()
    ]


def lockup_notes(wallet: SyncedWallet) -> dict[str, str]:
    """Return a status line for each Lightning payment in the phone app's history, keyed by its on-chain txid."""
    swaps, offers = wallet.swaps, sync_swaps(wallet)
    refresh_reports(wallet, [offer for offer in offers if swaps.lockups(offer)], max_age_s=POLL_S)
    return {
        coin.txid[::-1].hex(): summary(wallet, offer) for offer in offers for coin in swaps.lockups(offer)
    }


def check_payable(wallet: SyncedWallet, invoice: Invoice) -> None:
    """Raise an error unless it is safe to pay a swap provider for this Lightning invoice.

    Raises:
        Refused: coins were already sent for this invoice. The provider could take both payments and pay
            the invoice only once.
        UsageError: the invoice has blinded paths or no amount, or expires within ten minutes.
    """
    try:
        check_swappable(invoice)
    except NotProven as error:
        raise UsageError(str(error), code="invalid-invoice") from None
    for stored in wallet.swaps.of(invoice):
        offer = wallet.sync_swap(stored)
        state = wallet.swaps.state(offer)
        if wallet.swaps.claims_without_receipt(offer):
            raise Refused(f"swap {offer.id}: {next_step(wallet, offer)}", code="claimed-without-receipt")
        if state is not SwapState.OFFERED:
            raise Refused(
                f"this invoice is {state} already (see `assent swap show {offer.id}`); "
                "pay a new invoice for this bill only after a refund, if the payee got nothing",
                code="invoice-already-paid" if state is SwapState.PAID else "invoice-already-funded",
            )
    check_has_amount(invoice)
    if invoice.expires_s <= time.time() + _MIN_VALIDITY_S:
        raise UsageError(
            "this invoice has expired, or expires within ten minutes; ask for one that is valid for a few hours",
            code="invoice-expired",
        )


def check_same_invoice(offer: StoredSwap, invoice: Invoice) -> None:
    """Raise Refused unless the stored swap `offer` was made for exactly this Lightning invoice.

    Swaps are looked up by payment hash, and two different invoices can have the same hash.
    """
    if offer.swap.invoice != invoice:
        raise _hash_reused(offer)


def offer_for(wallet: SyncedWallet, invoice: Invoice, provider: str) -> StoredSwap:
    """Get, verify and store a swap provider's offer to pay a Lightning invoice in exchange for on-chain coins.

    `provider` is the provider's URL, or "" for the provider used last. A stored offer is reused if it is still
    valid.
    """
    check_payable(wallet, invoice)
    wallet.online()
    provider, height = provider or wallet.swaps.last_provider(), wallet.book.height
    if not provider:
        raise UsageError(
            "this wallet has no swap provider yet, and pays an invoice only by a swap, not through a channel",
            code="no-provider",
        )
    for offer in wallet.swaps.of(invoice):
        is_same = (offer.provider, offer.swap.invoice) == (provider, invoice)
        if is_same and offer.swap.timeout >= height + LEAST_BLOCKS:
            _check_not_failed(wallet, offer)
            return offer
    public = wallet.known.wallet.public
    try:
        swap, lock_sats, provider_id = ask_provider(provider, invoice, public, height, connector_of(wallet))
    except NotProven as error:
        raise UsageError(str(error), code="offer-not-proven") from None
    with wallet.book.writing() as db:
        offer = wallet.swaps.keep(swap, lock_sats, provider, height, provider_id)
        note_fact(db, Fact.SWAP_PROVIDER, offer.script)
    if offer.swap != swap:
        raise _hash_reused(offer)
    return offer


def _check_not_failed(wallet: SyncedWallet, offer: StoredSwap) -> None:
    refresh_reports(wallet, [offer])
    if wallet.swaps.report(offer).reports_failure:
        raise Refused(
            f"swap {offer.id}: {provider_status(wallet, offer)}; do not fund this swap. "
            "If you have not funded it yet, use another provider",
            code="offer-failed",
        )


def _hash_reused(offer: StoredSwap) -> Refused:
    return Refused(
        f"another invoice has the same payment hash (see `assent swap show {offer.id}`); "
        "ask the payee whether this bill is paid",
        code="payment-hash-reused",
    )
