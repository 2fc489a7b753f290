"""Pays through the first device's channels: an invoice without an amount, or one that it fetches from a source."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from copy import copy

from msgspec.structs import replace

from assent._client.channels.payments.choosing import ChannelQuote, Via
from assent._client.channels.payments.events import ChannelPaymentPlanned, InvoiceFetched, InvoiceIsOld
from assent._client.channels.payments.intake import check_not_expired
from assent._client.datadir.held_programs import forgotten_source
from assent._client.payments.errors import paired_by_link
from assent._client.payments.events import InvoiceDescribed
from assent._client.payments.order import Order
from assent._client.payments.results.results import PaymentResult
from assent._client.relayed.connection import ServiceConnection
from assent._client.relayed.paying import RelayedCommand, already_started
from cluster.errors import AlreadyPaid, ClusterError, PeerError, UsageError
from cluster.io.walletdb.database import WalletDb
from cluster.io.walletdb.swaps import Swaps
from cluster.protocol.inputs.sources import Source
from cluster.protocol.requests.service import invoice_payloads as payloads
from taproot import Invoice
from taproot.lightning.invoices import NotProven, read_invoice

__all__ = ["pay_by_channels", "pay_chosen_amount"]

_NEW_MINUTES = 10


def pay_by_channels(
    command: RelayedCommand, bill: Order, source: Source, via: Via | None, *, dry_run: bool
) -> PaymentResult | ChannelQuote | None:
    """Pay an order of `source_bill`, or follow the payment that it repeats. Return None if a swap is to pay it."""
    assert bill.source is not None
    if not (bill.source.msat or command.is_attended):
        raise UsageError(f"give the amount to pay to {source.name}", code="invalid-amount")
    if via is Via.SWAP:
        return None
    try:
        asked = payloads.QuoteSource(source.text, bill.source.msat or None, None, bill.key)
        found = command.service.ask(asked, payloads.SourceQuoted).found
    except ClusterError as error:
        if source.lnurl and error.code in ("no-channel-wallet", "not-a-payer"):
            return None
        raise
    is_again = bill.again and bill.key is None
    if is_again and isinstance(found, payloads.EqualPayment) and _may_follow(command, found):
        asked = replace(asked, after=found.id)
        found = command.service.ask(asked, payloads.SourceQuoted).found
    if isinstance(found, payloads.EqualPayment):
        if source.offer and not source.script and bill.key is None:
            _check_went_to_offer(command, found)
        return _repeat(command, found, dry_run=dry_run) if found.invoice or source.offer else None
    if found.is_held and not is_again:
        raise forgotten_source()
    source.check_fetched(invoice := _read(command, found.invoice), asked.amount_msat)
    check_not_expired(invoice)
    command.progress(InvoiceFetched(source.name, invoice.payee_name, invoice.issuer))
    if found.description:
        command.progress(InvoiceDescribed(found.description))
    if (minutes := int(time.time() - invoice.made_s) // 60) >= _NEW_MINUTES:
        command.progress(InvoiceIsOld(minutes))
    words = invoice.words or found.description
    terms = found.holder, invoice.payee_name, words, invoice.amount_msat, found.fee_msat
    if dry_run:
        return ChannelQuote(*terms, found.max_fee_msat, 0, source.name)
    command.progress(ChannelPaymentPlanned(*terms, found.max_fee_msat))
    with _at_holder(command, found.holder) as own:
        own.store_awaited(invoice, is_awaited=is_again)
        payment = command.confirm(found.confirmed(asked, bill.note), payloads.ChannelPaymentShown).payment
        result = command.follow(payment.id, invoice)
        own.store_awaited(invoice, is_awaited=False)
    return result


def pay_chosen_amount(
    command: RelayedCommand, bill: Order, invoice: Invoice, *, dry_run: bool
) -> PaymentResult | ChannelQuote:
    """Pay an invoice whose amount the user has chosen. The first device refuses a second payment of its hash."""
    if bill.key is not None or bill.again:
        raise UsageError(
            "on this device, pay an invoice without an amount without --key or --again",
            code="invalid-payment",
        )
    msat = invoice.amount_msat
    quoted = command.service.ask(payloads.QuoteInvoice(invoice.text, msat), payloads.InvoiceQuoted)
    terms = quoted.holder, invoice.payee_name, invoice.words, msat, quoted.fee_msat, quoted.max_fee_msat
    if dry_run:
        return ChannelQuote(*terms, 0)
    command.progress(ChannelPaymentPlanned(*terms))
    wish = payloads.PayQuoted(quoted.holder, quoted.token, invoice.text, quoted.max_fee_msat, bill.note, msat)
    with _at_holder(command, quoted.holder):
        return command.follow(command.confirm(wish, payloads.ChannelPaymentShown).payment.id, invoice)


def _may_follow(command: RelayedCommand, equal: payloads.EqualPayment) -> bool:
    """Return True if `again` may pay. The repeat of such a command that missed its receipt must not."""
    if not equal.invoice:
        return equal.may_repeat
    with _at_holder(copy(command), equal.holder) as own:
        return equal.may_repeat and not own.is_awaited(_read(command, equal.invoice))


def _check_went_to_offer(command: RelayedCommand, equal: payloads.EqualPayment) -> None:
    if not (equal.invoice and _read(command, equal.invoice).offer_id):
        raise paired_by_link(f"payment {equal.id[:12]}", "payee")


def _repeat(command: RelayedCommand, equal: payloads.EqualPayment, *, dry_run: bool) -> PaymentResult:
    if dry_run:
        raise already_started()
    with _at_holder(command, equal.holder) as own:
        result = command.follow(equal.id)
        if equal.invoice:
            own.store_awaited(_read(command, equal.invoice), is_awaited=False)
    if equal.may_repeat:
        raise AlreadyPaid(f"payment {equal.id[:12]} has paid this; to pay anew, use --again or a new --key")
    return result


@contextmanager
def _at_holder(command: RelayedCommand, holder: str) -> Iterator[Swaps]:
    """Turn the command to the paying wallet, and yield this device's record of the receipts that it awaits."""
    command.service = service = ServiceConnection.open(command.service.node.datadir, holder)
    with WalletDb.opened(service.node.datadir, service.wallet) as book:
        yield Swaps(book)


def _read(command: RelayedCommand, text: str) -> Invoice:
    try:
        return read_invoice(text, command.service.wallet.public.network)
    except NotProven:
        raise PeerError("the first device sent an invalid invoice", code="malformed-reply") from None
