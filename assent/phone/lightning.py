"""Pays and creates invoices for other devices and for the dashboard. The wallet service drives what is stored."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from assent._client.channels.invoices.invoices import (
    InvoiceWish,
    OwnInvoice,
    cancel_invoice,
    create_invoice,
    find_invoice,
    list_invoices,
)
from assent._client.channels.overview import stored_channel_wallets
from assent._client.channels.payments.choosing import Via, channel_wallets, paying_wallet, quote
from assent._client.channels.payments.intake import CHANNEL_INTAKE, invoice_of
from assent._client.channels.payments.orders import channel_order
from assent._client.channels.receivable import theft_warning
from assent._client.datadir.held_programs import hold_of
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.payments.authority import Authority
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.order import Order
from assent._client.payments.planning.plan import StalePlan
from assent._client.payments.programs.accepting import Submission, accept
from assent._client.payments.results.paging import page_of_payments, payment_with_id
from assent._client.payments.results.results import PaymentInfo
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent.events import ignore
from assent.phone.allowance import MAX_UNSIGNED_PER_HOUR
from assent.phone.reports import HERE, MOST_BYTES, failed, fitting, is_own, shown_info
from assent.phone.sources import confirmed_order, fetched_order
from assent.phone.tokens import Tokens
from cluster.errors import AlreadyPaid, ClusterError, Refused, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.client.payments import Origin, PaymentKind
from cluster.protocol.requests.request_store import FAILED_WINDOW_MS
from cluster.protocol.requests.service import invoice_payloads as payloads
from cluster.protocol.requests.service.channel_payloads import MAX_CHANNEL_WALLETS
from cluster.protocol.requests.service.payment_results import PayeeTexts
from cluster.protocol.requests.service.wallet_payloads import Failed, Payload

__all__ = [
    "DeviceLightning",
    "Fetched",
    "InvoiceAnswer",
    "InvoiceQuestion",
    "QuotedWithTexts",
    "answer_dashboard",
]

_MOST_SEARCHED = 200
"""How many of the newest payments are searched for a device's unpaid ones."""


class _Quoted(NamedTuple):
    asked: payloads.QuoteSource
    invoice: str
    texts: PayeeTexts | None


Fetched = _Quoted | None
"""What a quote fetched, so that a device cannot pass another invoice off as the source's."""


class InvoiceQuestion(Payload, frozen=True):
    """The dashboard's request to the wallet service on its own device."""

    wish: payloads.InvoiceWishWithoutOwner


class QuotedWithTexts(Payload, frozen=True, tag="quoted-with-texts"):
    """A quote with all that its server sent, because the dashboard stores its payment itself. No page gets `texts`."""

    found: payloads.FetchedInvoice
    texts: PayeeTexts


class InvoiceAnswer(Payload, frozen=True):
    """The wallet service's answer to the dashboard on its own device."""

    result: payloads.InvoiceResult | QuotedWithTexts | Failed


def answer_dashboard(datadir: DataDir, keys: ConnectionKeys, name: str, wish_hex: str) -> bytes:
    """Answer a request from the control socket. That carries no proof of the owner, so it cannot pay."""
    try:
        wish = decode(bytes.fromhex(wish_hex), InvoiceQuestion).wish
    except ValueError:
        raise UsageError("the wallet service has no such request", code="unknown-verb") from None
    lightning = DeviceLightning(datadir, keys)
    result = lightning.answer(name, wish)
    found = result.found if isinstance(result, payloads.SourceQuoted) else None
    if isinstance(found, payloads.FetchedInvoice) and (texts := lightning.texts.get(found.token)):
        return encode(InvoiceAnswer(QuotedWithTexts(found, texts)))
    return encode(InvoiceAnswer(result))


@dataclass(frozen=True, slots=True)
class DeviceLightning:
    """Answers one `device`. `check` raises unless the device may make its request of a channel wallet.

    `tokens` keeps a request that was held back from paying later. The dashboard on this device needs none, and
    uses `texts` to carry what an LNURL's server sent from a quote to its payment, by the quote's token.
    """

    datadir: DataDir
    keys: ConnectionKeys
    device: str = HERE
    check: Callable[[SyncedWallet], None] = lambda wallet: None
    tokens: Tokens[Fetched] | None = None
    texts: dict[bytes, PayeeTexts | None] = field(default_factory=dict)

    def answer(self, name: str, wish: payloads.InvoiceWishes) -> payloads.InvoiceResult | Failed:
        """Answer a request that came by the wallet `name`."""
        if isinstance(wish, payloads.GetLightning):
            names = list(stored_channel_wallets(self.datadir))[:MAX_CHANNEL_WALLETS]
            shown = (self._overview(holder, MOST_BYTES // len(names)) for holder in names)
            return payloads.LightningShown(tuple(shown))
        if isinstance(wish, payloads.QuoteInvoice):
            with self._opened(name) as (_, wallet):
                network = wallet.book.wallet.network
            order = channel_order(Order(PaymentKind.INVOICE), wish.invoice, network, msat=wish.amount_msat)
            return self._quote(name, order)
        if isinstance(wish, payloads.QuoteSource):
            return payloads.SourceQuoted(self._quote_source(name, wish))
        with self._opened(wish.holder) as (client, wallet):
            self.check(wallet)
            match wish:
                case payloads.PayQuoted():
                    return self._pay(client, wallet, wish)
                case payloads.GetChannelPayment():
                    info = payment_with_id(wallet, bytes.fromhex(wish.payment))
                    return self._payment_shown(info)
                case payloads.MakeInvoice():
                    if theft := theft_warning(wallet):  # the answer has no place for a warning
                        raise Refused(theft, code="wallet-unsafe")
                    new = InvoiceWish(
                        wish.amount_msat, wish.note, key=self._key(wish.key), must_be_payable=True
                    )
                    return _invoice_shown(create_invoice(client, wallet, new)[0])
                case payloads.GetInvoice() | payloads.CancelInvoice():
                    invoice = find_invoice(wallet, wish.payment_hash)
                    if isinstance(wish, payloads.CancelInvoice):
                        invoice = self._cancel(client, wallet, invoice)
                    return _invoice_shown(invoice)

    def _cancel(self, client: ClientSession, wallet: SyncedWallet, invoice: OwnInvoice) -> OwnInvoice:
        """Cancel only the device's own invoice, since the request has no proof of the owner."""
        if (invoice.key or "")[:-32] != self._key(b""):
            raise Refused(
                "this device did not create the invoice; use `assent invoice cancel`", code="not-your-invoice"
            )
        with suppress(AlreadyPaid):  # the page then shows the payment
            cancel_invoice(client, wallet, invoice.payment_hash)
        return find_invoice(wallet, invoice.payment_hash)

    def _overview(self, holder: str, most_bytes: int) -> payloads.LightningWalletShown:
        with self._opened(holder) as (_, wallet):
            newest = page_of_payments(wallet, payloads.MAX_RECENT).payments
            invoices = tuple(map(_invoice_shown, list_invoices(wallet, payloads.MAX_RECENT)))
        by_channel = [info for info in newest if info.channel is not None]
        payments = fitting(by_channel, self.device, most_bytes - len(encode(invoices)))
        return payloads.LightningWalletShown(holder, payments, invoices)

    def _quote_source(
        self, name: str, wish: payloads.QuoteSource
    ) -> payloads.FetchedInvoice | payloads.EqualPayment:
        with self._opened(name) as (client, wallet):
            self._check_any(*channel_wallets(wallet, is_named=False, is_needed=True))
            order = fetched_order(PaymentCommand(wallet, lambda: client), wish)
            held = hold_of(wallet.ledger.client_wallets(), wallet.ledger.wallet_id) is not None
        if isinstance(order, payloads.EqualPayment):
            return order
        text = invoice_of(order).text
        quoted = self._quote(name, order, _Quoted(wish, text, order.payee_texts))
        if self.tokens is None:
            self.texts[quoted.token] = order.payee_texts
        return payloads.FetchedInvoice(
            quoted.holder,
            quoted.token,
            quoted.fee_msat,
            quoted.max_fee_msat,
            text,
            held,
            order.payee_description,
        )

    def _check_any(self, *holders: str) -> None:
        """Raise Refused unless the device may pay from one of these wallets. No other may have a payee contacted."""
        for holder in holders[:-1]:
            with suppress(Refused):
                return self._check_any(holder)
        with self._opened(holders[-1]) as (_, wallet):
            return self.check(wallet)

    def _quote(self, name: str, order: Order, fetched: Fetched = None) -> payloads.InvoiceQuoted:
        with self._opened(name) as (client, wallet):
            holder = paying_wallet(
                PaymentCommand(wallet, lambda: client), order, is_named=False, via=Via.CHANNEL
            )
        assert holder is not None  # no swap was asked for
        with self._opened(holder) as (client, wallet):
            self.check(wallet)
            quoted = quote(PaymentCommand(wallet, lambda: client), order)
            token = os.urandom(16) if self.tokens is None else self.tokens.issue(wallet, self.device, fetched)
        return payloads.InvoiceQuoted(holder, token, quoted.fee_msat, quoted.max_fee_msat)

    def _pay(
        self, client: ClientSession, wallet: SyncedWallet, wish: payloads.PayQuoted
    ) -> payloads.ChannelPaymentShown | Failed:
        """Queue a payment. The token is its default key, so that a replay finds it, also after a restart."""
        key, origin = self._key(wish.token), Origin.TERMINAL if self.device == HERE else Origin.DEVICE
        if isinstance(wish, payloads.PaySource):
            key = wish.asked.key or key
            if stored := wallet.ledger.index.with_key(key):
                info = payment_with_id(wallet, stored)
                if info.channel is not None and info.channel.invoice == wish.invoice:
                    return self._payment_shown(info)
        texts = self.texts.get(wish.token)
        try:
            order = Order(
                PaymentKind.INVOICE,
                key=key,
                note=wish.note,
                origin=origin,
                device=self.device,
                front_end="dashboard" if self.device == HERE else "",
            )
            if self.tokens is not None and wallet.ledger.index.with_key(key) is None:
                fetched = self.tokens.find(wallet, self.device, wish.token)
                self.tokens.discard(wallet, self.device, wish.token)  # a refusal is final
                if isinstance(wish, payloads.PaySource):
                    texts = _quoted_texts(fetched, wish)
                self._check_allowance(wallet)
            if isinstance(wish, payloads.PaySource):
                order = confirmed_order(wallet, order, wish, texts)
            else:
                network = wallet.book.wallet.network
                order = channel_order(order, wish.invoice, network, wish.max_fee_msat, wish.amount_msat)
        except ClusterError as error:
            return failed(error)
        [result] = accept(
            wallet, Authority.of(client, wallet.ledger.wallet_id), [Submission(order)], CHANNEL_INTAKE
        )
        return failed(result) if isinstance(result, ClusterError) else self._payment_shown(result.payment)

    def _check_allowance(self, wallet: SyncedWallet) -> None:
        """Raise Refused if the device has so many unpaid payments that it could use up the client's requests."""
        since_ms = wallet.ledger.now_ms() - FAILED_WINDOW_MS
        recent = (
            info for info in page_of_payments(wallet, _MOST_SEARCHED).payments if info.created_ms > since_ms
        )
        unpaid = sum(
            is_own(info, self.device) and not info.confirmations and not _preimage(info) for info in recent
        )
        if unpaid >= MAX_UNSIGNED_PER_HOUR:
            raise Refused(
                f"too many invoices from {self.device} went unpaid in the last hour; wait, or use the first device",
                code="too-many-payments",
            )

    def _key(self, random: bytes) -> str:
        return f"{self.device or 'dashboard'}-{random.hex()}"

    def _payment_shown(self, info: PaymentInfo) -> payloads.ChannelPaymentShown:
        if info.channel is None:
            raise UsageError(f"payment {info.id[:12]} does not use channels", code="unknown-payment")
        return payloads.ChannelPaymentShown(shown_info(info, self.device))

    @contextmanager
    def _opened(self, name: str) -> Iterator[tuple[ClientSession, SyncedWallet]]:
        with opened(self.datadir, "client") as party:
            book = wallets_of_client(party)
            client, known = (
                ClientSession(ignore, party, self.keys, book),
                KnownWallet.of(wallet_of(book, name)),
            )
            with open_wallet(ignore, self.datadir, known, party) as wallet:
                party.leave()
                yield client, wallet


def _quoted_texts(fetched: Fetched, wish: payloads.PaySource) -> PayeeTexts | None:
    if fetched is None or (fetched.asked, fetched.invoice) != (wish.asked, wish.invoice):
        raise StalePlan("this is not the invoice that was quoted; enter the payment again")
    return fetched.texts


def _preimage(info: PaymentInfo) -> str | None:
    return None if info.invoice is None else info.invoice.preimage


def _invoice_shown(invoice: OwnInvoice) -> payloads.OwnInvoiceShown:
    return payloads.OwnInvoiceShown(
        invoice.invoice, invoice.status.value, invoice.received_msat, invoice.paid_ms
    )
