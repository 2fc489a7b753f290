"""Paying and being paid through channels, on a phone or in the dashboard.

The first device may lie. So every amount and payee that is shown comes from this device's own reading of the invoice,
and a payment counts as paid only with the preimage of that invoice's hash. An offer's invoice must belong to the offer
that was entered. Nothing ties an invoice to a Lightning address, which therefore stays a claim.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable
from hashlib import sha256
from typing import Protocol

from msgspec.structs import asdict, replace

from cluster.errors import ClusterError, Misbehaviour, PeerError, StateError, UsageError
from cluster.features.phone.device.wallet import wallet_acts
from cluster.features.phone.device.wallet.first_device import Facts, fields_of
from cluster.features.phone.device.wallet.payment_facts import payment_facts
from cluster.features.phone.device.wallet.typed import Typed
from cluster.protocol.inputs.destinations import invoice_to_pay, parse_invoice, parse_link, payee_name
from cluster.protocol.inputs.forms import amount_error, at_field, form_sats, form_text, without_marks
from cluster.protocol.inputs.sources import Source
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.requests.service import invoice_payloads as payloads
from cluster.protocol.requests.service.payment_results import PaymentInfo
from cluster.protocol.requests.service.phone_requests import Result, Wish
from taproot import Invoice, Network
from taproot.lightning.invoices import NotProven, read_invoice
from taproot.uri import is_link

__all__ = ["Ask", "InvoiceActs"]

_MAX_DESCRIPTION_CHARS = 150
"""An invoice holds 639 bytes, and a character may take four."""


class Ask(Protocol):
    """A way to the wallet service."""

    async def __call__[Wanted: Result](self, name: str, wish: Wish, kind: type[Wanted]) -> Wanted:
        """Send a request by the wallet `name`, and return the answer. Raise the error that it reports."""


class InvoiceActs:
    """The page's acts about invoices. `name` is any wallet that the device knows, and `holder` a channel wallet."""

    def __init__(self, network_of: Callable[[str], Network], ask: Ask) -> None:
        self._network_of, self._ask = network_of, ask
        self.wallets: list[Facts] = []
        self._quoted: dict[str, tuple[str, payloads.PayQuoted]] = {}
        self._confirmed: dict[str, payloads.PayQuoted] = {}

    async def answer(self, act: wallet_acts.AboutInvoices) -> Facts:
        """Answer an act that needs no proof of the owner."""
        match act:
            case wallet_acts.GetLightning():
                return await self.overview(act.wallet, fresh=act.fresh)
            case wallet_acts.QuoteInvoice():
                return await self.quote(act.wallet, act.to, act.note, act.amount, act.after)
            case wallet_acts.GetChannelPayment():
                return await self.payment(act.wallet, act.holder, act.payment)
            case wallet_acts.MakeInvoice():
                return await self.make(act.wallet, act.holder, act.amount, act.note)
            case wallet_acts.GetInvoice():
                cancels = isinstance(act, wallet_acts.CancelInvoice)
                return await self.invoice(act.wallet, act.holder, act.hash, cancels=cancels)

    async def overview(self, name: str, *, fresh: bool) -> Facts:
        """Return the channel wallets that were last fetched. With `fresh`, fetch them first."""
        if fresh:
            shown = await self._ask(name, payloads.GetLightning(), payloads.LightningShown)
            self.wallets = [self._wallet_facts(name, wallet) for wallet in shown.wallets]
        return {"wallets": self.wallets}

    async def quote(self, name: str, to: str, note: str, amount: str = "", after: str | None = None) -> Facts:
        """Return what the owner reviews before `pay`, which only the newest quote allows."""
        self._quoted = {}
        network, note = self._network_of(name), form_text(note, "note", MAX_NOTE_CHARS)
        if (typed := Typed.payee(to, network)).source is not None:
            asked = payloads.QuoteSource(typed.text, _agreed_msat(typed.source, amount), after)
            return await self._quote_source(name, typed.source, asked, note)
        if typed.is_invoice and not typed.sats:
            invoice = _with_typed_amount(to, amount, network)
        else:
            invoice = parse_invoice(Typed.read(to, amount, network).to, network)
        msat = invoice.amount_msat if invoice.is_amount_chosen else None
        quoted = await self._ask(name, payloads.QuoteInvoice(invoice.text, msat), payloads.InvoiceQuoted)
        wish = payloads.PayQuoted(quoted.holder, quoted.token, invoice.text, quoted.max_fee_msat, note, msat)
        return self._offer(name, wish, invoice, quoted.fee_msat)

    async def _quote_source(self, name: str, source: Source, asked: payloads.QuoteSource, note: str) -> Facts:
        try:
            found = (await self._ask(name, asked, payloads.SourceQuoted)).found
        except ClusterError as error:
            if error.code == "invalid-amount":  # its text has the payee's range
                error.facts = {"field": "amount", "problem": "payee"}
            if error.code == "ambiguous-payee":
                error.facts = {"field": "to", "problem": "lightning"}
            raise
        if isinstance(found, payloads.EqualPayment):
            return {"spend": "", "earlier": fields_of(found), "to": source.name}
        source.check_fetched(invoice := self._read(name, found.invoice), asked.amount_msat)
        return self._offer(name, found.confirmed(asked, note), invoice, found.fee_msat) | {
            "address": "" if source.offer else source.name,
            "price": source.offer.foreign_price if source.offer else "",
            "is_held": found.is_held,
            "description": found.description,
        }

    def _offer(self, name: str, wish: payloads.PayQuoted, invoice: Invoice, fee_msat: int) -> Facts:
        quote_id = secrets.token_hex(16)
        self._quoted = {quote_id: (name, wish)}
        fees = {"fee_msat": min(fee_msat, wish.max_fee_msat), "max_fee_msat": wish.max_fee_msat}
        return {
            **_invoice_facts(invoice),
            **fees,
            "spend": quote_id,
            "holder": wish.holder,
            "note": wish.note,
        }

    def has_quote(self, quote_id: str) -> bool:
        """Return True if `pay` can confirm this quote."""
        return quote_id in self._quoted

    async def pay(self, quote_id: str, ask_as_owner: Ask) -> Facts:
        """Have the first device pay a quoted invoice. The caller has checked that the owner asks."""
        if (quoted := self._quoted.pop(quote_id, None)) is None:
            raise StateError("this draft is out of date; enter the payment again", code="stale-draft")
        name, wish = quoted
        try:
            payment = (await ask_as_owner(name, wish, payloads.ChannelPaymentShown)).payment
        except PeerError as error:
            raise PeerError(f"{error}; it may have started anyway", code="outcome-unknown") from None
        if not _is_for(payment, wish):
            raise _about_another("payment")
        self._confirmed[payment.id] = wish
        return {"holder": wish.holder, "payment": payment.id}

    async def payment(self, name: str, holder: str, payment_id: str) -> Facts:
        """Fetch one payment."""
        wish = payloads.GetChannelPayment(holder, payment_id)
        payment = (await self._ask(name, wish, payloads.ChannelPaymentShown)).payment
        if payment.id != payment_id:
            raise _about_another("payment")
        return self._payment_facts(name, payment)

    async def make(self, name: str, holder: str, amount: str, note: str) -> Facts:
        """Have an invoice created for an amount as typed, and return it with its QR code."""
        if not (sats := form_sats(amount)):
            raise amount_error("empty")
        note = form_text(note, "note", _MAX_DESCRIPTION_CHARS)
        wish = payloads.MakeInvoice(holder, secrets.token_bytes(16), sats * 1000, note)
        shown = await self._ask(name, wish, payloads.OwnInvoiceShown)
        facts = self._own_facts(name, shown)
        if facts["amount_msat"] != wish.amount_msat:
            raise Misbehaviour(
                "the first device made an invoice for another amount than you entered; it may be compromised",
                code="draft-mismatch",
            )
        return {**facts, "qr": _qr_rows(shown.invoice)}

    async def invoice(self, name: str, holder: str, payment_hash: str, *, cancels: bool = False) -> Facts:
        """Fetch or cancel one of the wallet's own invoices, and return it with its QR code."""
        wish = (payloads.CancelInvoice if cancels else payloads.GetInvoice)(holder, payment_hash)
        shown = await self._ask(name, wish, payloads.OwnInvoiceShown)
        facts = self._own_facts(name, shown)
        if facts["hash"] != payment_hash:
            raise _about_another("invoice")
        return {**facts, "qr": _qr_rows(shown.invoice)}

    def _wallet_facts(self, name: str, wallet: payloads.LightningWalletShown) -> Facts:
        return {
            **asdict(wallet),
            "payments": [self._payment_facts(name, payment) for payment in wallet.payments],
            "invoices": [self._own_facts(name, invoice) for invoice in wallet.invoices],
        }

    def _payment_facts(self, name: str, payment: PaymentInfo) -> Facts:
        channel, progress, texts = payment.channel, payment.invoice, payment.payee_texts
        wish = self._confirmed.get(payment.id)
        if not channel or not progress or (wish and not _is_for(payment, wish)):
            raise _about_another("payment")
        invoice, preimage = self._read(name, channel.invoice), (progress.preimage or "").zfill(64)
        if not invoice.amount_msat:
            invoice = replace(invoice, amount_msat=channel.amount_msat, is_amount_chosen=True)
        is_paid = sha256(bytes.fromhex(preimage)).digest() == invoice.payment_hash
        progress = replace(progress, preimage=preimage if is_paid else None)
        checked = replace(payment, invoice=progress, payee_texts=texts and texts.shown(is_paid=is_paid))
        return {
            **payment_facts(checked),
            **_invoice_facts(invoice),
            "preimage": progress.preimage,
            "fee_msat": channel.fee_msat,
            "max_fee_msat": channel.max_fee_msat,
            "address": "" if invoice.offer_id else payment.source or "",
        }

    def _own_facts(self, name: str, shown: payloads.OwnInvoiceShown) -> Facts:
        return {**fields_of(shown), **_invoice_facts(self._read(name, shown.invoice))}

    def _read(self, name: str, text: str) -> Invoice:
        try:
            invoice = read_invoice(text, self._network_of(name))
        except NotProven:
            invoice = None
        if invoice is None or invoice.text != text:
            raise PeerError("the first device sent an invalid invoice", code="malformed-reply")
        return invoice


def _is_for(payment: PaymentInfo, wish: payloads.PayQuoted) -> bool:
    channel = payment.channel
    return (
        channel is not None
        and channel.invoice == wish.invoice
        and wish.amount_msat in {None, channel.amount_msat}
    )


def _with_typed_amount(to: str, amount: str, network: Network) -> Invoice:
    """Return an invoice that has no amount with that of the form, or of its link."""
    text, sats = without_marks(to).strip(), form_sats(amount)
    link_sats = parse_link(text, "To").sats if is_link(text) else None
    if not (sats or link_sats):
        raise amount_error("empty")
    if sats and link_sats and sats != link_sats:
        raise amount_error("differs")
    with at_field("to"):
        return invoice_to_pay(text, network, sats and 1000 * sats)


def _agreed_msat(source: Source, amount: str) -> int | None:
    msat = 1000 * (form_sats(amount) or 0) or source.msat
    if msat is None and source.offer is not None:  # or the first device would choose it
        if price := source.offer.foreign_price:
            with at_field("amount", problem="payee"):
                raise UsageError(f"the offer costs {price}; enter that in sat or BTC", code="invalid-amount")
        raise amount_error("empty")
    if source.msat not in (None, msat):
        raise amount_error("differs")
    return msat


def _invoice_facts(invoice: Invoice) -> Facts:
    return {
        "to": invoice.payee_name,
        "offer_id": invoice.offer_id.hex(),
        "is_blinded": invoice.is_blinded,
        "is_amount_chosen": invoice.is_amount_chosen,
        "issuer": payee_name(invoice.issuer),
        "amount_msat": invoice.amount_msat,
        "words": payee_name(invoice.words),
        "hash": invoice.payment_hash.hex(),
        "made_ms": invoice.made_s * 1000,
        "expires_ms": invoice.expires_s * 1000,
    }


def _qr_rows(invoice: str) -> list[str]:
    """Return the QR code of an invoice, or no rows if it is too long for one."""
    import segno

    try:
        code = segno.make(f"lightning:{invoice}".upper(), error="l", micro=False)
    except segno.DataOverflowError:
        return []
    return ["".join("1" if cell else "0" for cell in row) for row in code.matrix]


def _about_another(what: str) -> PeerError:
    return PeerError(f"the first device answered about another {what}", code="malformed-reply")
