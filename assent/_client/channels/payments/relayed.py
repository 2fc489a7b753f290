"""Pays an offer, a Lightning address or an LNURL through the first device, which fetches the invoice."""

from __future__ import annotations

from assent._client.channels.payments.choosing import ChannelQuote, Via
from assent._client.channels.payments.events import ChannelPaymentPlanned, InvoiceFetched
from assent._client.payments.order import Order
from assent._client.payments.results import PaymentResult
from assent._client.relayed.checks import check_fetched
from assent._client.relayed.paying import RelayedCommand, already_started
from cluster.errors import AlreadyPaid, ClusterError, PeerError, UsageError, one_line
from cluster.protocol.inputs.sources import Source
from cluster.protocol.requests import invoice_payloads as payloads
from taproot.invoices import NotProven, read_invoice

__all__ = ["pay_by_channels"]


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
    if isinstance(found, payloads.FetchedInvoice):
        wish = payloads.PaySource(
            found.holder, found.token, found.invoice, found.max_fee_msat, bill.note, asked
        )
        return _pay(command, bill, wish, found.fee_msat, dry_run=dry_run)
    if not found.is_by_channel and source.lnurl:
        return None
    if dry_run:
        raise already_started()
    result = command.follow_in(found.holder, found.id)
    if found.may_repeat:  # also with `again`, whose own repeat the first device could not recognise
        raise AlreadyPaid(f"payment {found.id[:12]} has paid this; to pay again from here, give a new --key")
    return result


def _pay(
    command: RelayedCommand, bill: Order, wish: payloads.PaySource, fee_msat: int, *, dry_run: bool
) -> PaymentResult | ChannelQuote:
    try:
        invoice = read_invoice(wish.invoice, command.service.wallet.public.network)
    except NotProven:
        raise PeerError("the first device sent an invalid invoice", code="malformed-reply") from None
    check_fetched(invoice, bill)
    terms = (
        one_line(wish.holder),
        invoice.payee_name,
        invoice.words,
        invoice.amount_msat,
        fee_msat,
        wish.max_fee_msat,
    )
    command.progress(InvoiceFetched(bill.source_name, invoice.payee_name, invoice.issuer))
    if dry_run:
        return ChannelQuote(*terms, 0, bill.source_name)
    command.progress(ChannelPaymentPlanned(*terms))
    return command.follow_in(wish.holder, command.confirm(wish, payloads.ChannelPaymentShown).id, invoice)
