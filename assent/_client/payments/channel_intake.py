"""Makes the records of a new payment through channels, or finds the payment that an order repeats."""

from __future__ import annotations

import os
import time

from assent._client.payment_state.model import Payment, life_ms
from assent._client.payments.authority import Authority
from assent._client.payments.one_way import OtherWallets, check_no_swap, live_payment, other_way
from assent._client.payments.order import Order
from assent._client.payments.repeats import check_hides_no_id, find_repeat
from assent._client.state import SyncedWallet
from cluster.errors import ConfigError, Refused, UsageError
from cluster.messages.codec import decode, encode
from cluster.records.payments import ChannelOrderRecord, Origin, PaymentRecord
from cluster.wallets.channel_wallet import is_channel_wallet
from taproot import Invoice

__all__ = [
    "ChannelIntake",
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
        raise UsageError("this invoice has expired; ask the payee for a new one", code="invoice-expired")


def check_channel_wallet(wallet: SyncedWallet) -> None:
    """Raise ConfigError unless this is a channel wallet."""
    if not is_channel_wallet(charter := wallet.known.wallet.charter):
        raise ConfigError(
            f"wallet {charter.name} is not a channel wallet; use one, or make one with `assent channel setup`",
            code="no-channel-wallet",
        )


def repeated_payment(wallet: SyncedWallet, order: Order) -> Payment | None:
    """Return the payment through channels that an order means, or None if the wallet has none.

    A key means its payment for ever. Without a key, an invoice means the payment that has paid it or still can.
    """
    check_channel_wallet(wallet)
    ledger, name = wallet.ledger, wallet.known.wallet.charter.name
    if order.key is not None and ledger.index.with_key(order.key) is not None:
        repeat = find_repeat(ledger, order, lambda state: False, for_draft=False)
        state, payment = repeat.state, repeat.match
    else:
        state, payment = live_payment(ledger, order.reference) or (ledger.state_of(), None)
    if payment is None:
        return None
    # A caller with a new key would take the other payment's success for that of a second bill.
    if payment.channel is None or order.key not in (None, payment.record.key):
        raise other_way(state, payment, name)
    if payment.channel.order.invoice != invoice_of(order).text:
        raise Refused(
            f"payment {payment.short_id} is for another invoice with the same payment hash; ask for a new invoice",
            code="payment-hash-reused",
        )
    return payment


def check_new(wallet: SyncedWallet, order: Order, others: OtherWallets) -> None:
    """Raise unless an order that repeats no payment may start one. The caller holds the client's lock."""
    if order.replaces is not None or order.coins or order.leaf or order.offline or order.again:
        raise UsageError(
            "a payment through a channel has no coins or leaf, and replaces no payment",
            code="invalid-payment",
        )
    if order.key is not None and order.origin is not Origin.TERMINAL:
        check_hides_no_id(wallet.ledger, order.key)
    check_no_swap(wallet.ledger, invoice_of(order), wallet.known.wallet.charter.name)
    for name, ledger in others:
        if (live := live_payment(ledger, order.reference)) is not None:
            raise other_way(*live, name)
        check_no_swap(ledger, invoice_of(order), name)
    check_not_expired(invoice_of(order))


class ChannelIntake:
    """The new payments of one commit, whose payment hashes are in `hashes`. The caller holds the client's lock."""

    def __init__(self, wallet: SyncedWallet, authority: Authority, others: OtherWallets) -> None:
        self._wallet, self._authority, self._others = wallet, authority, others
        self.hashes: set[bytes] = set()

    def repeated(self, order: Order) -> Payment | None:
        """Return the stored payment that an order means, or None."""
        return repeated_payment(self._wallet, order)

    def start(self, order: Order, token_id: bytes) -> tuple[PaymentRecord, ChannelOrderRecord]:
        """Return the records of a new payment, for the caller to store."""
        check_new(self._wallet, order, self._others)
        ledger, invoice, now_ms = self._wallet.ledger, invoice_of(order), self._wallet.ledger.now_ms()
        deadline_ms = min(now_ms + life_ms(offline=False), invoice.expires_s * 1000)
        failed = next(ledger.index.stopped(order.fingerprint), b"")
        payment = order.record(os.urandom(16), now_ms, 0, deadline_ms, failed)
        terms = invoice.text, invoice.words, invoice.amount_msat, fee_cap_msat(order)
        ordered = ChannelOrderRecord(now_ms, payment.id, *terms, token_id, None)
        try:  # a record that cannot be read again would make the whole log unreadable
            decode(encode(payment), PaymentRecord), decode(encode(ordered), ChannelOrderRecord)
        except ValueError as error:
            raise UsageError(f"invalid payment: {error}", code="invalid-payment") from None
        self.hashes.add(order.reference)
        return payment, self._authority.sign(payment, ordered)
