"""Pay a Lightning invoice: get an offer, fund the swap, then wait for the preimage or refund the coins."""

from __future__ import annotations

import time
from dataclasses import dataclass, field, replace

from assent._client.lightning.events import InvoiceEndsSoon, ProviderReported, ReceiptAwaited
from assent._client.lightning.offers import check_payable, check_same_invoice, offer_for
from assent._client.lightning.refund import refund_due
from assent._client.lightning.status import POLL_S, next_step, provider_status, refresh_reports
from assent._client.lightning.swaps import SwapInfo, swap_info
from assent._client.payment_state.rules.model import InvoiceStage, Payment
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.following import at_repeated
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.planning.once import other_way
from assent._client.payments.planning.plan import Plan
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.payments.repeats.bills import Earlier, Match
from assent._client.payments.repeats.repeats import Repeat
from assent._client.payments.results.results import Outcome, PaymentInfo
from assent._client.payments.wording import shown_txid
from assent._client.syncing.state import SyncedWallet
from cluster.errors import AlreadyPaid, ChainError, ClusterError, PeerError, Refused, Waiting
from cluster.io.walletdb.swap_history import SwapState
from cluster.io.walletdb.swaps import StoredSwap
from cluster.protocol.records.client.payments import StopReason
from taproot import Invoice

__all__ = ["InvoicePayment", "PaidInvoice", "pay_invoice"]

_LOOK_EVERY_S = 3.0

_BLOCK_S = 600


@dataclass(frozen=True, slots=True)
class InvoicePayment:
    """A Lightning payment. `provider` is the URL of the swap provider, or "" for the one that was used last."""

    invoice: Invoice
    order: Order
    provider: str = ""

    def planner(self, wallet: SyncedWallet) -> InvoicePlanner:
        """Return the planner of the lockup. It gets and stores a verified offer if it needs a new transaction."""
        invoice = self.invoice
        order = replace(
            self.order, reference=invoice.payment_hash, expires_ms=invoice.expires_s * 1000, swapped=invoice
        )
        return InvoicePlanner(
            wallet, replace(order, invoice=None, outputs=()), invoice=invoice, provider=self.provider
        )


@dataclass(frozen=True, slots=True)
class PaidInvoice:
    """A paid invoice. `payment` is None if this client has no record of the lockup as an invoice's."""

    swap: SwapInfo
    payment: PaymentInfo | None
    outcome: Outcome


def pay_invoice(command: PaymentCommand, payment: InvoicePayment) -> PaidInvoice:
    """Pay a Lightning invoice by sending on-chain coins to a swap provider. Calling again resumes the payment.

    Wait for the invoice's preimage, which proves that the provider paid.

    Raises:
        Refused: the invoice was paid earlier, and no call is still waiting for its receipt.
        Waiting: the coins were sent, but the preimage has not appeared yet.
        PeerError: the provider never paid, and the coins are being refunded.
    """
    with at_repeated(command, payment.planner(command.wallet).order) as holder:
        return _pay(holder, payment)


def _pay(command: PaymentCommand, payment: InvoicePayment) -> PaidInvoice:
    wallet, invoice, planner = command.wallet, payment.invoice, payment.planner(command.wallet)
    was_paid, deadline = _is_delivered(wallet, invoice), time.monotonic() + command.wait_s
    command.prepare(planner)
    offer, outcome = _funded(command, planner), Outcome.ALREADY_PAID
    if offer is None:
        offer, outcome = _fund(command, planner)
    try:
        check_same_invoice(offer, invoice)
        if was_paid and not _is_by_key(command, payment.order):
            check_payable(wallet, invoice)
        offer = _await_receipt(command, offer, payment.order.fee, deadline)
    except ClusterError as error:
        error.facts = {**_outcome_of_error(command, offer, error), **error.facts}
        raise
    wallet.swaps.store_awaited(invoice, is_awaited=False)
    return PaidInvoice(swap_info(wallet, offer), command.info(), outcome)


def _is_delivered(wallet: SyncedWallet, invoice: Invoice) -> bool:
    """Return True if the invoice is paid, unless an earlier call ended before it could show the receipt."""
    return any(offer.preimage for offer in wallet.swaps.of(invoice)) and not wallet.swaps.is_awaited(invoice)


def _is_by_key(command: PaymentCommand, order: Order) -> bool:
    return order.key is not None and command.wallet.ledger.index.with_key(order.key) is not None


def _funded(command: PaymentCommand, planner: InvoicePlanner) -> StoredSwap | None:
    """Return the invoice's swap whose lockup is in a block, whoever made it, or None."""
    wallet, swaps, info = command.wallet, command.wallet.swaps, command.info()
    if _is_by_key(command, planner.order):
        command.check_not_stopped()  # a key means this payment for ever, even if another has funded the invoice
    elif info is not None and (
        info.invoice is None or info.invoice.payment_hash != planner.order.reference.hex()
    ):
        return None  # the order replaces a payment that was made after all, which the planner reports
    offers = [wallet.sync_swap(offer) for offer in swaps.of(planner.invoice)]
    # A pruned backend may no longer show the swap of a lockup that the records have as confirmed.
    own_id = info.invoice.swap if info is not None and info.invoice is not None and info.confirmations else ""
    funded = [offer for offer in offers if swaps.state(offer) is not SwapState.OFFERED or offer.id == own_id]
    # One preimage unlocks every swap of the invoice, so a claim of any of them outweighs a refund of another.
    funded.sort(
        key=lambda offer: (
            not (offer.preimage or swaps.claims_without_receipt(offer)),
            not swaps.locked(offer),
        )
    )
    return next(iter(funded), None)


def _fund(command: PaymentCommand, planner: InvoicePlanner) -> tuple[StoredSwap, Outcome]:
    """Sign and broadcast the lockup. Return its swap, and the call's outcome if the provider then pays."""
    wallet, invoice = command.wallet, planner.invoice
    plan = command.instruct(planner)
    wallet.swaps.store_awaited(invoice, is_awaited=True)
    try:
        command.settle(plan, until_confirmed=False)
    except AlreadyPaid as paid:  # the payment that this one replaces was mined after all
        raise Refused(str(paid), code="invoice-already-paid") from None
    [offer] = wallet.swaps.at(plan.payment.outputs[0].script)
    return offer, Outcome.ALREADY_PAID if plan.was_broadcast else Outcome.PAID


def _outcome_of_error(command: PaymentCommand, offer: StoredSwap, error: ClusterError) -> dict[str, Outcome]:
    """Return a failed call's `outcome` if the swap decides it, since the lockup need not be the command's own."""
    [offer] = command.wallet.swaps.at(offer.script)
    if error.code == "payment-hash-reused" or _is_refunded(command, offer):
        return {"outcome": Outcome.NOT_PAID}
    if command.wallet.swaps.state(offer) is SwapState.OFFERED:
        return {}
    return {"outcome": Outcome.ALREADY_PAID if offer.preimage else Outcome.PENDING}


def _is_refunded(command: PaymentCommand, offer: StoredSwap) -> bool:
    state = command.wallet.swaps.state(offer)
    info = command.info() if state is SwapState.OFFERED else None
    stage = None if info is None or info.invoice is None else info.invoice.stage
    return state is SwapState.REFUNDED or stage is InvoiceStage.REFUNDED


def _await_receipt(command: PaymentCommand, offer: StoredSwap, fee: Fee, deadline: float) -> StoredSwap:
    """Wait for proof that the swap provider paid the Lightning invoice, and return the updated swap.

    The proof is the invoice's preimage, which the provider reveals on chain when it claims the coins. The
    provider's own status reports are displayed, but never accepted as proof.
    """
    wallet = command.wallet
    if not offer.preimage:
        wallet.swaps.store_awaited(offer.swap.invoice, is_awaited=True)
    if wallet.swaps.state(offer) is SwapState.OFFERED:
        wallet.progress(ReceiptAwaited(offer.id))
    max_age_s, last_status = 0, ""
    while not (offer := wallet.sync_swap(offer)).preimage:
        if wallet.swaps.claims_without_receipt(offer):
            raise Waiting(f"swap {offer.id}: {next_step(wallet, offer)}", code="claimed-without-receipt")
        _refund_if_due(command, offer, fee, max(60, deadline - time.monotonic()))
        if wallet.swaps.state(offer) is SwapState.OFFERED:
            command.check_not_stopped()
        refresh_reports(wallet, [offer], max_age_s=max_age_s)
        max_age_s, status = POLL_S, provider_status(wallet, offer)
        has_failed = wallet.swaps.report(offer).reports_failure
        report = ProviderReported(offer.id, status, next_step(wallet, offer) if has_failed else "")
        if time.monotonic() >= deadline:
            raise _no_receipt(offer, report)
        if status and status != last_status:
            wallet.progress(report)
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


def _refund_if_due(command: PaymentCommand, offer: StoredSwap, fee: Fee, wait_s: float) -> None:
    """Refund the swap if its timeout has passed. Raise PeerError if it was refunded, now or earlier."""
    wallet = command.wallet
    if _is_refunded(command, offer):
        raise PeerError(
            "the provider did not claim the coins, and they are back in the wallet; "
            "it may have paid all the same, so ask the payee before you pay a new invoice",
            code="swap-refunded",
        )
    if wallet.source is not None and wallet.book.height >= offer.swap.timeout and wallet.swaps.locked(offer):
        refund = refund_due(PaymentCommand(wallet, command.unlock, wait_s=wait_s), offer, fee)
        raise PeerError(
            f"the provider did not claim the coins in time; do not pay again until `assent swap show {offer.id}` "
            f"shows refunded; the refund's txid is {refund.txid}",
            code="swap-refund-pending",
        )


# Plans the lockup of a Lightning invoice, with an offer from a swap provider.


@dataclass(slots=True, kw_only=True)
class InvoicePlanner(PaymentPlanner):
    """The `Planner` for an invoice. `provider` is the swap provider's URL, or "" for the one that was used last."""

    invoice: Invoice
    provider: str = ""
    _offer: StoredSwap | None = field(default=None, init=False)
    _warning: InvoiceEndsSoon | None = field(default=None, init=False)

    def repeat(self) -> Repeat:
        """Return how the order relates to earlier payments. Raise if it means one that goes through channels."""
        repeat = PaymentPlanner.repeat(self)
        if repeat.match is not None and repeat.match.channel is not None:
            name = self.wallet.known.wallet.charter.name
            raise other_way(Earlier(name, True, repeat.state, repeat.match, Match.INVOICE))
        return repeat

    def __call__(self, earlier: Plan | None = None) -> Plan:
        """Return the plan. Raise Refused if the invoice, or the payment that the order replaces, is already funded."""
        if earlier is None:
            self._check_offers()
            self._fit_fee_to_expiry()
        try:
            plan = PaymentPlanner.__call__(self, earlier)
        except AlreadyPaid as paid:
            raise Refused(str(paid), code="invoice-already-paid") from None
        for offer in self.wallet.swaps.at(plan.payment.outputs[0].script):
            check_same_invoice(offer, self.invoice)
        if self._warning is not None and plan.attempt is not None:
            return replace(plan, notices=(*plan.notices, self._warning))
        return plan

    def _check_offers(self) -> None:
        """Refuse a funded invoice, and stop an open payment whose offer the provider has given up meanwhile."""
        wallet, match = self.wallet, self.repeat().match
        is_funded = any(
            wallet.swaps.state(offer) is not SwapState.OFFERED for offer in wallet.swaps.of(self.invoice)
        )
        if is_funded and (match is None or match.record.key != self.order.key):
            check_payable(wallet, self.invoice)
        if match is not None and not any(attempt.was_broadcast for attempt in match.paying):
            refresh_reports(wallet, wallet.swaps.at(match.record.outputs[0].script))
            refresh(wallet.ledger)

    def _fit_fee_to_expiry(self) -> None:
        """Estimate the fee for the blocks that can come before the invoice expires, if they are fewer than asked."""
        left_s, fee = int(self.invoice.expires_s - time.time()), self.order.fee
        if 0 < left_s < fee.within * _BLOCK_S:
            within = max(1, left_s // _BLOCK_S)
            self.order = replace(self.order, fee=replace(fee, within=within))
            self._warning = InvoiceEndsSoon(left_s // 60, within if fee.rate_kvb is None else None)

    def _advice(self) -> str:
        return "nothing more was paid"

    def _outdates(self, payment: Payment) -> bool:
        offers = self.wallet.swaps.at(payment.record.outputs[0].script)
        return any(self.provider and offer.provider not in ("", self.provider) for offer in offers)

    def _completed(self, replaced: Payment | None) -> Order:
        if replaced is not None:
            self._check_not_expired_when_signed(replaced)
        if self._offer is None:
            self._offer = offer_for(self.wallet, self.invoice, self.provider)
        return replace(
            self.order, outputs=(output_of(self._offer.script, self._offer.sats, self.order.source_name),)
        )

    def _check_not_expired_when_signed(self, replaced: Payment) -> None:
        """Raise ChainError if the invoice expired between the signing of its lockup and the broadcast."""
        signed = next((attempt for attempt in reversed(replaced.paying) if attempt.raw), None)
        has_expired = replaced.stop is not None and replaced.stop.reason is StopReason.EXPIRED
        is_same = replaced.fingerprint == self.order.fingerprint
        if signed is None or not (has_expired and is_same) or time.time() < self.invoice.expires_s:
            return
        problem = "the invoice has expired since the payment was signed"
        if signed.was_offered:
            raise ChainError(
                f"{problem}, and {shown_txid(signed.txid)} may have reached the network; it can still be mined, "
                f"unless `assent cancel {replaced.short_id} --on-chain` is quicker",
                code="broadcast-uncertain",
            )
        raise ChainError(f"{problem}, so it was not broadcast; nothing was paid", code="transaction-rejected")
