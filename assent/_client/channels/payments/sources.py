"""Turns an order for an offer, a Lightning address or an LNURL into the order for one invoice.

Each fetch has a new hash, so the members cannot see a repeat. Whoever stores the order looks for one again.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial

from assent._client.channels.payments.choosing import Via, channel_wallets, first_able, way_taken
from assent._client.channels.payments.events import AddressChosen, InvoiceAsked, InvoiceFetched
from assent._client.channels.payments.fallback import guarding_fallback, refusal_of
from assent._client.channels.payments.orders import with_invoice
from assent._client.datadir.held_programs import forgotten_source, hold_of
from assent._client.payment_state.database.payee_texts import texts_of
from assent._client.payment_state.database.sources import SourceBill, paying_source, source_name
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.model import InvoiceStage
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.following import synced_earlier
from assent._client.payments.events import InvoiceDescribed
from assent._client.payments.order import Link, Order
from assent._client.payments.planning.once import check_unpaid
from assent._client.payments.planning.unstored import reading_bill
from assent._client.payments.repeats import bills
from assent._client.payments.repeats.bills import Earlier, Match
from assent._client.payments.wording import msats
from assent._client.syncing.state import SyncedWallet
from cluster.errors import Misbehaviour, NoQuorum, PeerError, Refused, UsageError
from cluster.protocol.inputs.sources import Source
from cluster.protocol.records.client.payments import PaymentKind
from cluster.protocol.requests.service.payment_results import PayeeTexts
from cluster.protocol.wallets.wallet import Wallet
from taproot import Invoice, Network
from taproot.lightning.invoices import NotProven, read_invoice
from taproot.lightning.offers import Offer
from taproot.spend import MAX_MONEY_SATS

__all__ = [
    "offer_invoice",
    "preferred_offer",
    "repeated_order",
    "source_bill",
    "sourced_order",
    "with_fetched",
]


def sourced_order(
    command: PaymentCommand,
    order: Order,
    source: Source,
    msat: int | None = None,
    *,
    is_named: bool = True,
    via: Via | None = None,
    max_fee_msat: int | None = None,
) -> Order:
    """Return an order like that of `channel_order`, with the invoice of the payment that it repeats, or a new one.

    Nothing is stored. Do not hold the client's lock. `is_named` and `via` are as for `paying_wallet`.
    """
    wallet, bill = command.wallet, source_bill(order, source, msat, max_fee_msat)
    command.bill = bill
    if source.offer is not None and via is Via.SWAP:
        raise UsageError("only a channel can pay an offer; give no option for a swap", code="invalid-payment")
    synced_earlier(wallet, bill)
    if (repeated := repeated_order(wallet, bill)) is not None:
        return repeated
    is_meant = bill.is_key_random or (bill.again and bill.key is None)  # a device warns its own user
    if not is_meant and hold_of(wallet.ledger.client_wallets(), wallet.ledger.wallet_id):
        raise forgotten_source()
    hosts = channel_wallets(wallet, is_named=is_named, is_needed=bool(source.offer) or via is Via.CHANNEL)
    with guarding_fallback(command, bill):
        invoice, texts = _fetch(command, source, bill, list(hosts.values()))
    fetched = with_fetched(bill, source, invoice, texts)
    if (repeated := repeated_order(wallet, fetched)) is not None:
        return repeated
    wallet.progress(InvoiceFetched(source.name, invoice.payee_name, invoice.issuer))
    if texts is not None and texts.description:
        wallet.progress(InvoiceDescribed(texts.description))
    return fetched


def source_bill(
    order: Order, source: Source, msat: int | None = None, max_fee_msat: int | None = None
) -> Order:
    """Return the order for a source, still without an invoice. Raise UsageError if the source rules out the amount."""
    from lightning.invoice_requests import amount_for  # imported late: it loads channel code

    with reading_bill(order, ()):
        if msat is not None and not 0 < msat <= 1000 * MAX_MONEY_SATS:
            raise UsageError("the amount must be above 0 and at most 21 million BTC", code="invalid-amount")
        if msat and source.msat and msat != source.msat:
            text = f"the payee asks for {msats(source.msat)}, not {msats(msat)}; leave out the amount"
            raise UsageError(text, code="amounts-differ")
        msat = msat or source.msat
        try:
            msat = msat if source.offer is None else amount_for(source.offer, msat)
        except NotProven as error:
            raise UsageError(str(error), code="invalid-amount") from None
    bill = SourceBill(source.id, msat or 0, source.script, not msat, source.name)
    return replace(
        order, kind=PaymentKind.INVOICE, outputs=(), links=(), source=bill, max_fee_msat=max_fee_msat
    )


def repeated_order(wallet: SyncedWallet, bill: Order) -> Order | None:
    """Return the order that follows the payment which a bill repeats, or None if a new one may start.

    Raise as `check_unpaid` does if there is nothing to follow, as when a bill without a key is paid.
    """
    with all_wallets(wallet.ledger) as wallets:
        earlier = bills.earlier_payment(wallets, bill)
        if earlier is not None and (invoice := _followed_invoice(wallets[earlier.wallet], earlier)):
            texts = texts_of(wallets[earlier.wallet].book, earlier.payment.record)
            return _with_invoice(replace(bill, again=False, payee_texts=texts), invoice)
        check_unpaid(wallets, bill)
    return None


def _followed_invoice(ledger: Ledger, earlier: Earlier) -> Invoice | None:
    payment = earlier.payment
    if earlier.match not in (Match.KEY, Match.PAYEES) or earlier.is_paired:
        return None
    is_late = earlier.match is Match.PAYEES and earlier.state.stage(payment) is InvoiceStage.PAID
    if payment.channel is not None:
        invoice = read_invoice(payment.channel.order.invoice)
        return invoice if not is_late or ledger.swaps.is_awaited(invoice) else None
    for stored in ledger.swaps.at(payment.record.outputs[0].script):
        invoice = stored.swap.invoice
        can_go_on = earlier.match is Match.KEY or earlier.stands or invoice.expires_s > time.time()
        if can_go_on and (not is_late or ledger.swaps.is_awaited(invoice)):
            return invoice
    return None


def with_fetched(bill: Order, source: Source, invoice: Invoice, texts: PayeeTexts | None = None) -> Order:
    """Return the order for a bill's new invoice. Raise PeerError if that has expired."""
    if invoice.expires_s <= time.time():
        text = f"{source.name} sent an invoice that has expired; check this device's clock, or tell the payee"
        raise PeerError(text, code="no-invoice")
    return _with_invoice(replace(bill, payee_texts=texts), invoice)


def _with_invoice(bill: Order, invoice: Invoice) -> Order:
    assert bill.source is not None
    source = bill.source._replace(msat=bill.source.msat or invoice.amount_msat)
    links = (Link(source.script, invoice.amount_sats, invoice),) if source.script else ()
    return with_invoice(replace(bill, source=source, links=links), invoice)


def offer_invoice(offer: Offer, msat: int, network: Network, send: Callable[[bytes], bytes]) -> Invoice:
    """Request an offer's invoice through `send`, which returns the reply, and verify that it answers this request."""
    from lightning.invoice_requests import read_reply, write_request

    try:
        request = write_request(offer, network, msat, int(time.time()), os.urandom(32))
    except NotProven as error:
        raise UsageError(str(error), code="unusable-offer") from None
    try:
        return read_reply(request, send(request))
    except NotProven as error:
        raise PeerError(f"{error}; nothing was paid", code="no-invoice") from None


def _fetch(
    command: PaymentCommand, source: Source, bill: Order, hosts: list[Wallet]
) -> tuple[Invoice, PayeeTexts | None]:
    assert bill.source is not None
    wallet, msat, network = command.wallet, bill.source.msat, command.wallet.book.wallet.network
    if source.lnurl is not None:
        from assent._client.lightning.lnurl_fetching import fetch_invoice

        wallet.progress(InvoiceAsked(source.name))
        is_reviewed = command.confirm is not None or bill.is_key_random
        return fetch_invoice(source.lnurl, (msat or None) if is_reviewed else msat, network, wallet.socks)
    from assent._client.channels.news_line import news_line
    from assent._client.channels.offer_replies import fetch_reply

    def send(host: Wallet, request: bytes) -> bytes:
        with news_line(command.unlocked(), host) as line:
            wallet.progress(InvoiceAsked(source.name))
            return fetch_reply(line, request)

    assert source.offer is not None
    for host in hosts[:-1]:
        with suppress(PeerError, Refused):
            return offer_invoice(source.offer, msat, network, partial(send, host)), None
    return offer_invoice(source.offer, msat, network, partial(send, hosts[-1])), None


def preferred_offer(command: PaymentCommand, order: Order, source: Source, *, is_named: bool) -> Order | None:
    """Return the order for the source of the one link that an order pays, or None to pay its address.

    A repeat goes the way of its payment. A new payment goes to an offer as `prefers_invoice` lets it go to an invoice.
    """
    wallet, half = command.wallet, order.source
    if half is None or not order.is_plain or order.replaces or source.msat not in (None, half.msat):
        return None
    try:
        bill = source_bill(order, source, half.msat)
    except UsageError:
        return None
    if (earlier := synced_earlier(wallet, bill)) is not None:
        return repeated_order(wallet, bill) if source_name(earlier.payment.record) else None
    if not order.fee.rate_kvb and (refused := refusal_of(wallet, bill)) is not None:
        if source_name(refused.payment.record) is None and (order.links or way_taken(refused) is None):
            return None
        via = None if refused.payment.channel is None else Via.CHANNEL
        return sourced_order(command, order, source, half.msat, is_named=is_named, via=via)
    hosts = channel_wallets(wallet, is_named=is_named)
    if source.offer is None or order.links or order.again or order.fee.rate_kvb or not hosts:
        return None
    is_shared = wallet.ledger.party and wallet.ledger.party.need_roster().has_had_several_clients
    if is_shared or wallet.ledger.client_wallets().has_forgotten:
        return None  # only the address shows what another client has paid
    reason: object = "an earlier payment of this offer has failed (--via channel tries again)"
    if not _has_failed(wallet, half):
        try:
            fetched = sourced_order(command, order, source, half.msat, is_named=is_named)
            if (reason := first_able(command, fetched, hosts.values())[1]) is None:
                return fetched
        except (UsageError, Refused, PeerError, NoQuorum, Misbehaviour) as error:
            reason = error
    wallet.progress(AddressChosen(str(reason)))
    return None


def _has_failed(wallet: SyncedWallet, half: SourceBill) -> bool:
    with all_wallets(wallet.ledger) as wallets:
        newest = (ledger.index.load(next(paying_source(ledger.book, half), b"")) for _, ledger in wallets)
        return any(payment is not None and payment.stop is not None for payment in newest)
