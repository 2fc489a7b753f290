"""Makes the records of a new payment through channels, or finds the payment that an order repeats."""

from __future__ import annotations

import os
import time

from assent._client.payment_state.database.sources import source_name
from assent._client.payment_state.rules.model import life_ms
from assent._client.payments.all_wallets import AllWallets
from assent._client.payments.authority import Authority
from assent._client.payments.order import Order
from assent._client.payments.planning.once import check_unpaid
from assent._client.payments.programs.accepting import ChannelIntake
from assent._client.payments.repeats import bills
from assent._client.payments.repeats.bills import Earlier, Match
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ConfigError, Refused, UsageError
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.records.client.payments import ChannelOrderRecord, PaymentRecord
from cluster.protocol.records.log import Body
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from taproot import Invoice

__all__ = [
    "CHANNEL_INTAKE",
    "channel_records",
    "check_channel_wallet",
    "check_new",
    "check_not_expired",
    "fee_cap_msat",
    "invoice_of",
    "repeated_payment",
]

_LEAST_CAP_SATS, _CAP_PERCENT = 5, 1


def invoice_of(order: Order) -> Invoice:
    """Return the invoice of an order that `channel_order` has made."""
    if order.invoice is None:
        raise ValueError("this is no order to pay through channels")
    return order.invoice


def fee_cap_msat(order: Order) -> int:
    """Return the most that routing may cost: the order's own cap, or else 1 % and at least 5 sat."""
    if order.max_fee_msat is not None:
        return order.max_fee_msat
    return 1000 * max(_LEAST_CAP_SATS, -(-invoice_of(order).amount_sats * _CAP_PERCENT // 100))


def check_not_expired(invoice: Invoice) -> None:
    """Raise UsageError if an invoice has expired."""
    if invoice.expires_s <= time.time():
        raise UsageError(
            "this invoice has expired; if the bill is unpaid, ask the payee for a new one",
            code="invoice-expired",
        )


def check_channel_wallet(wallet: SyncedWallet) -> None:
    """Raise ConfigError unless this is a channel wallet."""
    if not is_channel_wallet(charter := wallet.known.wallet.charter):
        raise ConfigError(
            f"wallet {charter.name} is not a channel wallet; use one, or make one with `assent channel setup`",
            code="no-channel-wallet",
        )


def repeated_payment(wallets: AllWallets, order: Order) -> Earlier | None:
    """Return the payment through this wallet's channels that an order repeats, or None."""
    earlier = bills.earlier_payment(wallets, order)
    if earlier is None or not earlier.is_here or (payment := earlier.payment).channel is None:
        return None
    # A caller with a new key would take the other payment's success for that of a second bill.
    keyless = Match.PAYEES if order.source_name else Match.INVOICE
    if earlier.match is not (keyless if order.key is None else Match.KEY):
        return None
    is_same_bill = order.source_name or (order.source and source_name(payment.record))
    if payment.channel.order.invoice != invoice_of(order).text and not is_same_bill:
        raise Refused(
            f"payment {payment.short_id} is for another invoice with the same payment hash; "
            "ask the payee whether this bill is paid",
            code="payment-hash-reused",
        )
    # Its receipt must not pass for that of another amount. `check_new` refuses a second payment of the hash.
    is_other_amount = not is_same_bill and payment.channel.order.amount_msat != invoice_of(order).amount_msat
    return None if is_other_amount else earlier


def check_new(wallets: AllWallets, order: Order) -> None:
    """Raise unless an order that repeats no payment may start one."""
    repeats_invoice = order.again and not order.source_name
    if order.replaces is not None or order.chooses_coins or order.leaf or order.offline or repeats_invoice:
        raise UsageError(
            "a payment through a channel has no coins or leaf, and replaces no payment",
            code="invalid-payment",
        )
    check_unpaid(wallets, order)
    check_not_expired(invoice_of(order))


def channel_records(
    wallets: AllWallets, authority: Authority, order: Order, token_id: bytes
) -> tuple[PaymentRecord, list[Body]]:
    """Return a new payment and all its records, for the caller to store. Raise as `check_new` does."""
    check_new(wallets, order)
    ledger, invoice = wallets[wallets.here], invoice_of(order)
    now_ms = ledger.now_ms()
    deadline_ms = min(now_ms + life_ms(offline=False), invoice.expires_s * 1000)
    failed = next(ledger.index.stopped(order.fingerprint), b"")
    payment = order.record(os.urandom(16), now_ms, 0, deadline_ms, failed)
    terms = invoice.text, order.description, invoice.amount_msat, fee_cap_msat(order)
    ordered = ChannelOrderRecord(now_ms, payment.id, *terms, token_id, None)
    try:  # a record that cannot be read again would make the whole log unreadable
        decode(encode(payment), PaymentRecord), decode(encode(ordered), ChannelOrderRecord)
    except ValueError as error:
        raise UsageError(f"invalid payment: {error}", code="invalid-payment") from None
    return payment, [payment, authority.sign(payment, ordered), *order.bill_records(payment)]


CHANNEL_INTAKE = ChannelIntake(check_channel_wallet, repeated_payment, channel_records, fee_cap_msat)
"""What a caller of `accept` passes if its orders may go through channels."""
