"""Pay a Lightning invoice: get an offer, fund the swap, then wait for the preimage or refund the coins."""

from __future__ import annotations

import time
from dataclasses import dataclass, replace

from assent._client.fees import Fee
from assent._client.lightning.events import ProviderReported, ReceiptAwaited
from assent._client.lightning.offers import check_payable, check_same_invoice, offer_for
from assent._client.lightning.refund import refund_coins
from assent._client.lightning.status import POLL_S, next_step, provider_status, refresh_reports
from assent._client.lightning.swaps import SwapInfo, swap_info
from assent._client.payments.command import PaymentCommand
from assent._client.payments.order import Order, output_of
from assent._client.payments.starting import PaymentPlanner
from assent._client.session import ClientSession
from assent._client.state import SyncedWallet
from cluster.errors import PeerError, Waiting
from cluster.walletdb.states import SwapState
from cluster.walletdb.swaps import StoredSwap
from taproot import Invoice

__all__ = ["InvoicePayment", "pay_invoice"]

_LOOK_EVERY_S = 3.0


@dataclass(frozen=True, slots=True)
class InvoicePayment:
    """A Lightning payment. `provider` is the URL of the swap provider, or "" for the one that was used last."""

    invoice: Invoice
    order: Order
    provider: str = ""

    def planner(self, wallet: SyncedWallet) -> PaymentPlanner:
        """Return the planner of the lockup. It gets and stores a verified offer if it needs a new transaction."""

        def with_lockup(order: Order) -> Order:
            offer = offer_for(wallet, self.invoice, self.provider)
            return replace(order, outputs=(output_of(offer.script, offer.sats),))

        order = replace(
            self.order, reference=self.invoice.payment_hash, expires_ms=self.invoice.expires_s * 1000
        )
        return PaymentPlanner(wallet, order, complete=with_lockup)


def pay_invoice(command: PaymentCommand, payment: InvoicePayment) -> SwapInfo:
    """Pay a Lightning invoice by sending on-chain coins to a swap provider. Calling again resumes the payment.

    Wait for the invoice's preimage, which proves that the provider paid.

    Raises:
        Waiting: the coins were sent, but the preimage has not appeared yet.
        PeerError: the provider never paid, and the coins are being refunded.
    """
    wallet, invoice = command.wallet, payment.invoice
    deadline, swaps = time.monotonic() + command.wait_s, wallet.swaps
    stored = swaps.of(invoice)
    if any(offer.preimage for offer in stored):
        check_payable(wallet, invoice)
    funded = [offer for offer in map(wallet.sync_swap, stored) if swaps.state(offer) is not SwapState.OFFERED]
    # One preimage unlocks every swap of the invoice, so a claim of any of them outweighs a refund of another.
    funded.sort(key=lambda offer: not (offer.preimage or swaps.claims_without_receipt(offer)))
    offer = funded[0] if funded else _fund(command, payment)
    check_same_invoice(offer, invoice)
    return swap_info(wallet, _await_receipt(command.unlock(), wallet, offer, payment.order.fee, deadline))


def _fund(command: PaymentCommand, payment: InvoicePayment) -> StoredSwap:
    """Sign and broadcast the transaction that funds a swap for the invoice, and return that swap."""
    plan = command.instruct(payment.planner(command.wallet))
    [offer] = command.wallet.swaps.at(plan.payment.outputs[0].script)
    check_same_invoice(offer, payment.invoice)
    command.settle(plan, until_confirmed=False)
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
