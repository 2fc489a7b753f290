"""Pays an invoice through channels while a command waits."""

from __future__ import annotations

from assent._client.channels.payments.events import ChannelPaymentPlanned
from assent._client.channels.payments.fallback import guarding_fallback
from assent._client.channels.payments.intake import (
    channel_records,
    check_channel_wallet,
    check_new,
    fee_cap_msat,
    invoice_of,
    repeated_payment,
)
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.authority import Authority
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.events import PaymentResumed
from assent._client.payments.order import Order
from assent._client.payments.planning.once import other_way
from assent._client.payments.planning.plan import Plan
from assent._client.payments.repeats.bills import Earlier
from assent._client.payments.results.results import PaymentResult
from assent._client.payments.wording import node_text
from cluster.protocol.records.client.payments import Role

__all__ = ["pay_by_channel"]


def pay_by_channel(command: PaymentCommand, order: Order) -> PaymentResult:
    """Store an order of `channel_order`, or find the payment that it repeats, and return once it is paid.

    Raises:
        Waiting: the payment can still succeed; call again to follow it.
        ClusterError: with any other class, this call has paid nothing, and has started nothing that still can.
    """
    with guarding_fallback(command, order):
        result = _pay(command, order)
    if order.source_name and order.key is None:
        command.wallet.swaps.store_awaited(invoice_of(order), is_awaited=False)
    return result


def _pay(command: PaymentCommand, order: Order) -> PaymentResult:
    wallet = command.wallet
    check_channel_wallet(wallet)
    with all_wallets(wallet.ledger) as wallets:
        if (repeated := repeated_payment(wallets, order)) is None:
            check_new(wallets, order)
    from assent._client.channels.news_line import news_line
    from assent._client.channels.payments.settling import ask_quote, settle

    if repeated is not None:
        return settle(command, _resume(command, order, repeated))
    invoice, cap_msat, name = invoice_of(order), fee_cap_msat(order), wallet.known.wallet.charter.name
    with news_line(command.unlocked(), wallet.known.wallet) as line:
        fee_msat = ask_quote(line, invoice, cap_msat, command.channel_wait_s()).fee_msat
        payee = node_text(order.outputs[0].script)
        wallet.progress(
            ChannelPaymentPlanned(name, payee, order.description, invoice.amount_msat, fee_msat, cap_msat)
        )
        command.ask_to_confirm()
        return settle(command, _store(command, order), line)


def _store(command: PaymentCommand, order: Order) -> Plan:
    wallet, authority = command.wallet, Authority.of(command.unlock(), command.wallet.ledger.wallet_id)
    with all_wallets(wallet.ledger) as wallets:
        if (repeated := repeated_payment(wallets, order)) is not None:  # another command was faster
            return _resume(command, order, repeated)
        payment, records = channel_records(wallets, authority, order, b"")
        if order.again and order.key is None:
            wallet.swaps.store_awaited(invoice_of(order), is_awaited=True)
        wallet.ledger.append(records)
        command.note_stored(payment.id, was_paid=False)
        Reporter(wallet.ledger).report_channels()
    return Plan(Role.PAY, payment, wallet.ledger.revision, is_new=True)


def _resume(command: PaymentCommand, order: Order, earlier: Earlier) -> Plan:
    """Return the plan that follows a stored payment. Raise Refused if an order without a key finds it paid."""
    wallet = command.wallet
    state, payment, is_keyed = earlier.state, earlier.payment, order.key is not None
    was_paid = state.has_paid(payment)
    command.note_stored(payment.id, was_paid=was_paid)
    if was_paid and not is_keyed:
        wallet.swaps.store_awaited(invoice_of(order), is_awaited=False)
        raise other_way(earlier)
    if not (was_paid or state.is_final(payment)):
        wallet.progress(PaymentResumed(payment.short_id, "", is_keyed))
    return Plan(Role.PAY, payment.record, wallet.ledger.revision, was_broadcast=was_paid)
