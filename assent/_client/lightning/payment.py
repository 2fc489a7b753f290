"""Pay a Lightning invoice: get an offer, fund the swap, then wait for the preimage or refund the coins."""

from __future__ import annotations

import time
from collections.abc import Collection
from dataclasses import dataclass, field

from assent._client.coin_selection import draft_payment
from assent._client.dry_run import Preview, preview_draft
from assent._client.events import report_payment
from assent._client.fees import Fee, choose_rate, terms_of
from assent._client.lightning.events import ProviderReported, ReceiptAwaited
from assent._client.lightning.offers import check_payable, check_same_invoice, offer_for
from assent._client.lightning.refund import refund_coins
from assent._client.lightning.status import POLL_S, next_step, provider_status, refresh_reports
from assent._client.lightning.swaps import SwapInfo, swap_info
from assent._client.payment import begin, read_payment, resume_or_draft, sign_and_broadcast
from assent._client.restore import restore_payments
from assent._client.session import ClientSession
from assent._client.state import SyncedWallet
from cluster.errors import PeerError, Waiting
from cluster.walletdb.payments import invoice_key
from cluster.walletdb.states import SwapState
from cluster.walletdb.swaps import StoredSwap
from taproot import Invoice, OutPoint, Payment
from taproot.choose import Draft

__all__ = ["InvoicePayment", "pay_invoice", "preview_invoice"]

_LOOK_EVERY_S = 3.0


@dataclass(frozen=True, slots=True)
class InvoicePayment:
    """A Lightning payment as the user describes it.

    Attributes:
        provider: the URL of the swap provider; "" for the one that was used last.
        coins: spend exactly these UTXOs. By default they are selected.
    """

    invoice: Invoice
    fee: Fee = field(default_factory=Fee)
    provider: str = ""
    coins: Collection[OutPoint] = ()

    @property
    def payment_key(self) -> str:
        """The database key of this payment. A retry uses it to find the earlier attempt instead of paying twice."""
        return invoice_key(self.invoice)

    def draft(self, wallet: SyncedWallet) -> Draft:
        """Get a verified offer and build the transaction that funds it. Only the offer is stored."""
        offer = offer_for(wallet, self.invoice, self.provider)
        terms = terms_of(wallet, choose_rate(wallet, self.fee))
        return draft_payment(
            wallet, terms, [Payment(offer.script, offer.sats)], self.payment_key, coins=self.coins
        )


def preview_invoice(client: ClientSession, wallet: SyncedWallet, order: InvoicePayment) -> Preview:
    """Dry-run the payment of an invoice to get the nodes' verdicts. Only the swap provider's offer is stored."""
    _prepare(client, wallet)
    return preview_draft(client, wallet, order.draft(wallet))


def pay_invoice(
    client: ClientSession, wallet: SyncedWallet, order: InvoicePayment, wait_s: float
) -> SwapInfo:
    """Pay a Lightning invoice by sending on-chain coins to a swap provider. Calling again resumes the payment.

    Wait up to `wait_s` seconds for the invoice's preimage, which proves that the provider paid.

    Raises:
        Waiting: the coins were sent, but the preimage has not appeared yet.
        PeerError: the provider never paid, and the coins are being refunded.
    """
    _prepare(client, wallet)
    deadline, swaps = time.monotonic() + wait_s, wallet.swaps
    stored = swaps.of(order.invoice)
    if any(offer.preimage for offer in stored):
        check_payable(wallet, order.invoice)
    funded = [offer for offer in map(wallet.sync_swap, stored) if swaps.state(offer) is not SwapState.OFFERED]
    # One preimage unlocks every swap of the invoice, so a claim of any of them outweighs a refund of another.
    funded.sort(key=lambda offer: not (offer.preimage or swaps.claims_without_receipt(offer)))
    offer = funded[0] if funded else _fund(client, wallet, order, wait_s)
    check_same_invoice(offer, order.invoice)
    client.party.leave()
    return swap_info(wallet, _await_receipt(client, wallet, offer, order.fee, deadline))


def _prepare(client: ClientSession, wallet: SyncedWallet) -> None:
    wallet.book.prepare_payment(wallet.next_change())
    restore_payments(client, wallet)


def _fund(client: ClientSession, wallet: SyncedWallet, order: InvoicePayment, wait_s: float) -> StoredSwap:
    """Sign and broadcast the transaction that funds a swap for the invoice, and return that swap."""
    key = order.payment_key
    pending = begin(client, wallet, key, resume_or_draft(wallet, key, lambda: order.draft(wallet)))
    subject = read_payment(client, wallet, pending.psbt, "")
    [offer] = wallet.swaps.at(subject.spend.outputs_to_others[0].script_pubkey)
    check_same_invoice(offer, order.invoice)
    report_payment(client.progress, subject.spend)
    sign_and_broadcast(client, wallet, pending, subject, wait_s)
    return offer


def _await_receipt(
    client: ClientSession, wallet: SyncedWallet, offer: StoredSwap, fee: Fee, deadline: float
) -> StoredSwap:
    """Wait for proof that the swap provider paid the Lightning invoice, and return the updated swap.

    The proof is the invoice's preimage, which the provider reveals on chain when it claims the coins. The
    provider's own status reports are displayed, but never accepted as proof.
    """
    if wallet.swaps.state(offer) is SwapState.OFFERED:
        client.progress(ReceiptAwaited(offer.id))
    max_age_s, last_status = 0, ""
    while not (offer := wallet.sync_swap(offer)).preimage:
        if wallet.swaps.claims_without_receipt(offer):
            raise Waiting(f"swap {offer.id}: {next_step(wallet, offer)}", code="claimed-without-receipt")
        _refund_if_due(client, wallet, offer, fee, max(60, deadline - time.monotonic()))
        refresh_reports(wallet, [offer], max_age_s=max_age_s)
        max_age_s, status = POLL_S, provider_status(wallet, offer)
        has_failed = wallet.swaps.report(offer).reports_failure
        report = ProviderReported(offer.id, status, next_step(wallet, offer) if has_failed else "")
        if time.monotonic() >= deadline:
            raise _no_receipt(offer, report)
        if status and status != last_status:
            client.progress(report)
        last_status = status
        time.sleep(_LOOK_EVERY_S)
        wallet.sync()
    return offer


def _no_receipt(offer: StoredSwap, report: ProviderReported) -> Waiting:
    if report.next_step:
        return Waiting(report.describe(), code="provider-failed")
    status = f"{report.status}; " if report.status else ""
    return Waiting(
        f"swap {offer.id}: the invoice's preimage has not appeared, so there is no receipt yet; {status}"
        f"run the same command again to keep waiting, or from block {offer.swap.timeout:_} on to get a refund",
        code="awaiting-receipt",
    )


def _refund_if_due(
    client: ClientSession, wallet: SyncedWallet, offer: StoredSwap, fee: Fee, wait_s: float
) -> None:
    """Refund the swap if its timeout has passed. Raise PeerError if it was refunded, now or earlier."""
    if wallet.swaps.state(offer) is SwapState.REFUNDED:
        raise PeerError(
            "the provider did not claim the coins, and they are back in the wallet; "
            "to pay again, ask for a new invoice",
            code="swap-refunded",
        )
    is_due = wallet.source is not None and wallet.book.height >= offer.swap.timeout
    if is_due and (locked := wallet.swaps.locked(offer)):
        refund = refund_coins(client, wallet, offer, locked, fee, wait_s)
        raise PeerError(
            f"the provider did not claim the coins in time; do not pay again until `assent swap show {offer.id}` "
            f"shows refunded; the refund's txid is {refund.txid_hex}",
            code="swap-refund-pending",
        )
