"""The real acts about invoices, with a first device whose answers a test sets."""

import asyncio
import time

from msgspec.structs import replace
from worlds import swaps
from worlds.first_device import PAYMENT

from cluster.features.phone.device.wallet.invoices import InvoiceActs
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.client.payment_terms import InvoiceStage, PaymentKind, Status
from cluster.protocol.requests.service import invoice_payloads as payloads
from cluster.protocol.requests.service.payment_results import ChannelPayment, InvoiceProgress, PaymentInfo
from taproot import Network

HOSTILE = '<img src=x onerror="window.ran=1">”\u202e{text}'


class FirstDevice:
    """Has one payment and one invoice. `error` is raised instead of a quote, and `wishes` are all requests."""

    def __init__(self):
        now_s = int(time.time())
        self.theirs, self.receipt = swaps.invoice(now_s, 2_100, HOSTILE), swaps.preimage(HOSTILE).hex()
        self.payment = replace(
            PAYMENT,
            kind=PaymentKind.INVOICE,
            status=Status.BROADCAST,
            created_ms=now_s * 1000,
            invoice=InvoiceProgress(InvoiceStage.SENDING, "", None, None, None),
            channel=ChannelPayment(self.theirs, "node:02", "", 2_100_000, 21_000, None),
        )
        self.invoice = payloads.OwnInvoiceShown(swaps.invoice(now_s, 5_000, "Two coffees"), "open", 0, None)
        self.error, self.wishes = None, []
        self.acts = InvoiceActs(lambda name: Network.REGTEST, self.ask)

    async def ask(self, name, wish, kind):
        self.wishes.append(wish)
        if kind is payloads.InvoiceQuoted and self.error:
            raise self.error
        if isinstance(wish, payloads.CancelInvoice):
            self.invoice = replace(self.invoice, status="cancelled")
        wallet = payloads.LightningWalletShown("channels", (self.payment,), (self.invoice,))
        quote = payloads.InvoiceQuoted("channels", bytes(16), 1_002, 21_000)
        answers = (
            payloads.LightningShown((wallet,)),
            quote,
            payloads.ChannelPaymentShown(self.payment),
            self.invoice,
        )
        return next(answer for answer in answers if isinstance(answer, kind))

    def reports(self, *, preimage=None, fee_msat=None, **fields):
        payment = self.payment
        invoice = replace(payment.invoice, preimage=preimage or payment.invoice.preimage)
        channel = replace(payment.channel, fee_msat=fee_msat or payment.channel.fee_msat)
        self.payment = decode(
            encode(replace(payment, invoice=invoice, channel=channel, **fields)), PaymentInfo
        )

    def for_page(self):
        """Return the acts for a stand-in worker."""
        acts, run = self.acts, asyncio.run
        return {
            "read-payee": lambda wallet, to: {"to": to, "is_invoice": True, "note": ""},
            "lightning": lambda wallet, fresh: run(acts.overview(wallet, fresh=fresh)),
            "quote-invoice": lambda wallet, **form: run(acts.quote(wallet, **form)),
            "pay": lambda spend, secret: run(acts.pay(spend, self.ask)),
            "channel-payment": lambda wallet, holder, payment: run(acts.payment(wallet, holder, payment)),
            "make-invoice": lambda wallet, holder, amount, note: run(acts.make(wallet, holder, amount, note)),
            "cancel-invoice": lambda wallet, holder, **named: run(
                acts.invoice(wallet, holder, named["hash"], cancels=True)
            ),
            "invoice": lambda wallet, holder, **named: run(acts.invoice(wallet, holder, named["hash"])),
        }
