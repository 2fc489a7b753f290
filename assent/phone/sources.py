"""Makes the orders by which a device pays an offer, a Lightning address or an LNURL: one to quote, one to store."""

from __future__ import annotations

from dataclasses import replace

from assent._client.channels.payments.choosing import Via
from assent._client.channels.payments.sources import source_bill, sourced_order, with_fetched
from assent._client.payment_state.database.sources import was_payee_name
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.following import synced_earlier
from assent._client.payments.order import Order
from assent._client.payments.planning.plan import StalePlan
from assent._client.payments.repeats.bills import Match
from assent._client.syncing.state import SyncedWallet
from cluster.protocol.inputs.names import check_unlike, may_be_label, unclear_name
from cluster.protocol.inputs.sources import Source, read_source
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.requests.service.invoice_payloads import EqualPayment, PaySource, QuoteSource
from cluster.protocol.requests.service.payment_results import PayeeTexts
from taproot.lightning.invoices import read_invoice

__all__ = ["check_not_a_name", "confirmed_order", "fetched_order"]


def fetched_order(command: PaymentCommand, wish: QuoteSource) -> Order | EqualPayment:
    """Return the order for a new invoice, or else the payment that the request repeats."""
    source = read_source(wish.source, command.wallet.book.wallet.network)
    terms = Order(
        PaymentKind.INVOICE, again=wish.after is not None, key=wish.key, is_key_random=wish.key is None
    )
    bill = source_bill(terms, source, wish.amount_msat)
    if (equal := _equal_payment(command.wallet, bill, wish.after)) is not None:
        return equal
    check_not_a_name(command.wallet, source)
    return sourced_order(command, bill, source, wish.amount_msat, is_named=False, via=Via.CHANNEL)


def check_not_a_name(wallet: SyncedWallet, source: Source) -> None:
    """Raise UsageError if a device's user may mean a payee's name that only this client knows."""
    if may_be_label(name := source.text):
        labels = wallet.labels
        named = ((at, label) for at, label in labels.of("addr").items() if "@" in label)
        check_unlike(name, (label for at, label in named if label == name or not labels.is_own(at)))
        if was_payee_name(wallet.book, name, source.id):
            raise unclear_name(name, "was the name of a Bitcoin address in an earlier payment")


def confirmed_order(wallet: SyncedWallet, order: Order, wish: PaySource, texts: PayeeTexts | None) -> Order:
    """Return `order` for the invoice that was quoted. Raise StalePlan if an equal payment has started since."""
    asked = wish.asked
    source = read_source(asked.source, wallet.book.wallet.network)
    order = replace(order, again=asked.after is not None, is_key_random=asked.key is None)
    bill = source_bill(order, source, asked.amount_msat, wish.max_fee_msat)
    if _equal_payment(wallet, bill, asked.after) is not None:
        raise StalePlan("an equal payment has started since this one was reviewed; nothing more was paid")
    return with_fetched(bill, source, read_invoice(wish.invoice), texts)


def _equal_payment(wallet: SyncedWallet, bill: Order, after: str | None) -> EqualPayment | None:
    """Return the payment that a bill repeats. The wish to pay again holds for one payment, so an old screen cannot."""
    if (
        earlier := synced_earlier(wallet, replace(bill, again=False))
    ) is None or earlier.match is Match.ONLY_KEY:
        return None
    record, may_repeat = earlier.payment.record, synced_earlier(wallet, replace(bill, again=True)) is None
    if may_repeat and record.id.hex() == after:
        return None
    sats, channel = record.outputs[0].sats, earlier.payment.channel
    invoice = "" if channel is None else channel.order.invoice
    return EqualPayment(earlier.wallet, record.id.hex(), sats, record.at_ms, invoice, may_repeat)
