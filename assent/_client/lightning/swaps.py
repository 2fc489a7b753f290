"""The individual steps of a swap: get an offer, inspect swaps, and record the provider's claim."""

from __future__ import annotations

from dataclasses import dataclass

from msgspec import Struct

from assent._client.lightning.invoices import InvoiceInfo
from assent._client.lightning.offers import offer_for, sync_swaps
from assent._client.lightning.status import next_step, provider_status, refresh_reports
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.order import Order
from assent._client.payments.planning.once import check_unpaid
from assent._client.syncing.state import SyncedWallet
from chain.source import ChainTx
from cluster.errors import UsageError
from cluster.io.walletdb.swap_history import SwapState
from cluster.io.walletdb.swaps import StoredSwap
from cluster.protocol.records.client.payments import PaymentKind
from taproot import Invoice, script_to_address

__all__ = [
    "SwapDetails",
    "SwapInfo",
    "find_swap",
    "get_offer",
    "list_swaps",
    "record_claim",
    "show_swap",
    "swap_info",
]


class SwapDetails(Struct, frozen=True):
    """The details of a submarine swap, in which a provider pays a Lightning invoice in exchange for on-chain
    coins.

    `lock_sats` is the amount to send to `address`, and `locked_sats` is the amount there now. The provider's
    status and failure reason are its own claims, and are not verified.
    """

    provider: str
    address: str
    lock_sats: int
    provider_fee_sats: int
    uri: str | None
    refund_height: int
    locked_sats: int
    preimage: str | None
    claims_without_receipt: tuple[str, ...]
    provider_swap_id: str | None
    provider_status: str | None
    provider_reports_failure: bool
    provider_failure_reason: str | None
    provider_error: str | None


@dataclass(frozen=True, slots=True)
class SwapInfo:
    """A swap and its invoice.

    Attributes:
        status: the provider's last answer in words; "" once the swap has ended.
        next_step: what the user should do; "" unless the swap has gone wrong.
    """

    id: str
    state: SwapState
    invoice: InvoiceInfo
    details: SwapDetails
    status: str
    next_step: str


def get_offer(wallet: SyncedWallet, invoice: Invoice, provider: str) -> SwapInfo:
    """Get, verify and store a provider's offer for an invoice, without funding it."""
    with all_wallets(wallet.ledger) as wallets:
        check_unpaid(wallets, Order(PaymentKind.INVOICE, reference=invoice.payment_hash, swapped=invoice))
    return swap_info(wallet, offer_for(wallet, invoice, provider))


def list_swaps(wallet: SyncedWallet) -> list[SwapInfo]:
    """Return all swaps of the wallet, oldest first, after asking the chain and the providers about the open ones."""
    offers = sync_swaps(wallet)
    refresh_reports(wallet, offers)
    return [swap_info(wallet, offer) for offer in offers]


def find_swap(wallet: SyncedWallet, name: str) -> StoredSwap:
    """Return the swap with this id, or else that of the payment or refund `name`. Raise UsageError unless it is one."""
    try:
        return wallet.swaps.named(name)
    except UsageError as unknown:
        with all_wallets(wallet.ledger) as wallets:
            try:
                holder, payment_id = wallets.named(name)
            except UsageError:
                raise unknown from None
    if holder != wallets.here or (payment := wallet.ledger.index.load(payment_id)) is None:
        raise UsageError(
            f"that payment belongs to wallet {holder}; add `--wallet {holder}`", code="unknown-swap"
        )
    scripts = {payment.record.reference, *(output.script for output in payment.record.outputs)}
    offers = [offer for script in scripts for offer in wallet.swaps.at(script)]
    if len(offers) != 1:
        raise UsageError(
            f"payment {payment.short_id} has {len(offers) or 'no'} swaps; see `assent swap list`",
            code="unknown-swap",
        )
    return offers[0]


def show_swap(wallet: SyncedWallet, name: str) -> SwapInfo:
    """Return one swap, after asking the chain and its provider about it."""
    offer = wallet.sync_swap(find_swap(wallet, name))
    refresh_reports(wallet, [offer])
    return swap_info(wallet, offer)


def record_claim(wallet: SyncedWallet, name: str, claim: ChainTx) -> SwapInfo:
    """Extract the preimage from the provider's claim transaction and store it. Raise UsageError if it has none."""
    offer = find_swap(wallet, name)
    if not wallet.swaps.receive_claim(offer, claim):
        raise UsageError(
            f"this transaction does not contain the preimage of swap {offer.id}; is it the claim of another swap?",
            code="no-preimage",
        )
    return swap_info(wallet, wallet.swaps.named(offer.id))


def swap_info(wallet: SyncedWallet, offer: StoredSwap) -> SwapInfo:
    """Return what is stored about a swap, without any network access."""
    swaps, address = wallet.swaps, script_to_address(offer.script, wallet.known.wallet.public.network)
    assert address is not None  # every swap output has an address
    state, report, claims = swaps.state(offer), swaps.report(offer), swaps.claims_without_receipt(offer)
    uri = f"bitcoin:{address}?amount={offer.sats // 10**8}.{offer.sats % 10**8:08}"
    details = SwapDetails(
        provider=offer.provider,
        address=address,
        lock_sats=offer.sats,
        provider_fee_sats=offer.sats - offer.swap.invoice.amount_sats,
        uri=uri if offer.provider else None,
        refund_height=offer.swap.timeout,
        locked_sats=sum(swaps.locked(offer).values()),
        preimage=offer.preimage.hex() or None,
        claims_without_receipt=tuple(txid[::-1].hex() for txid in claims),
        provider_swap_id=report.id or None,
        provider_status=report.status or None,
        provider_reports_failure=report.reports_failure,
        provider_failure_reason=report.reason or None,
        provider_error=report.error or None,
    )
    went_wrong = bool(claims) or (state is SwapState.LOCKED and report.reports_failure)
    advice = next_step(wallet, offer) if went_wrong else ""
    invoice = InvoiceInfo.of(offer.swap.invoice)
    return SwapInfo(offer.id, state, invoice, details, provider_status(wallet, offer), advice)
