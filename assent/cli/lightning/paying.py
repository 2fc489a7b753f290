"""`assent pay` over Lightning: chooses between a channel and a swap, pays, and prints the receipt."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from msgspec.structs import asdict

from assent._client.channels.payments.choosing import (
    Via,
    has_channel_wallet,
    paying_wallet,
    prefers_invoice,
    quote,
)
from assent._client.channels.payments.orders import channel_order
from assent._client.lightning.invoices import parse_invoice
from assent._client.parsing.payees import PayeeList
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.dry_run import preview_plan
from assent._client.payments.commands.following import on_wallet, synced_earlier
from assent._client.payments.commands.other_half import check_address_half
from assent._client.payments.order import Order
from assent._client.payments.results.results import PaymentResult
from assent._client.payments.wording import msats
from assent.cli.common.call import Call
from assent.cli.common.channel_wallets import only_payer
from assent.cli.common.output import Output
from assent.cli.money.over_lightning import check_options, print_quote
from assent.cli.money.payee_texts import receipt_text
from assent.cli.money.results import print_preview
from cluster.errors import ClusterError, UsageError
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.inputs.destinations import names_invoice
from cluster.protocol.inputs.sources import names_source
from cluster.protocol.records.client.payments import PaymentKind

if TYPE_CHECKING:
    from assent._client.lightning.payment import InvoicePayment

__all__ = ["InvoiceOptions", "choose_half", "pay_over_lightning"]

_ZERO = ("0", "0sat", "0 sat")


@dataclass(frozen=True, slots=True)
class InvoiceOptions:
    """The options of `assent pay` that say how an invoice is paid. `via` is None if the command may choose."""

    wallet: str
    via: Via | None
    provider: str
    max_fee_msat: int | None

    @classmethod
    def of(
        cls, order: Order, wallet: str, via: str | None, provider: str, max_fee: str | None
    ) -> InvoiceOptions:
        """Read the options. Raise UsageError if some are for a channel, and others for a swap."""
        by_channel = via == Via.CHANNEL or max_fee is not None
        by_swap = bool(
            via == Via.SWAP
            or provider
            or order.chooses_coins
            or order.fee.rate_kvb
            or order.replaces
            or order.intent
        )
        if by_channel and by_swap:
            raise UsageError(
                "--via channel and --max-fee are for a channel, and --via swap, --provider, --fee, --coins, "
                "--replaces and intents for a swap; give only one kind",
                code="invalid-payment",
            )
        cap_sats = (
            None if max_fee is None else 0 if max_fee.strip() in _ZERO else amount_sats(max_fee, "--max-fee")
        )
        way = Via.CHANNEL if by_channel else Via.SWAP if by_swap else None
        return cls(wallet, way, provider, cap_sats and 1000 * cap_sats)

    def with_wallet(self, call: Call, payees: Sequence[str]) -> InvoiceOptions:
        """Name the channel wallet if an invoice is to be paid, and there is no default wallet for a swap."""
        is_lightning = any(names_invoice(text) or names_source(text) for text in payees)
        is_open = not self.wallet and self.via is not Via.SWAP and is_lightning
        name = only_payer(call) if is_open else ""
        return replace(self, wallet=name, via=Via.CHANNEL) if name else self


def choose_half(
    command: PaymentCommand, asked: PayeeList, order: Order, options: InvoiceOptions
) -> tuple[PayeeList, Order, InvoiceOptions]:
    """Return the arguments as they are to pay a link's address, or changed to pay its offer or its invoice."""
    if (source := asked.payees[0].source) is not None:
        from assent._client.channels.payments.sources import preferred_offer

        if fetched := preferred_offer(command, order, source, is_named=bool(options.wallet)):
            return PayeeList(), fetched, replace(options, via=None)
    if (way := prefers_invoice(command, order, is_named=bool(options.wallet))) is not None:
        return PayeeList(invoice=order.links[0].invoice.text), order, replace(options, via=way)
    return asked, order, options


def pay_over_lightning(
    call: Call,
    command: PaymentCommand,
    order: Order,
    asked: PayeeList,
    options: InvoiceOptions,
    *,
    dry_run: bool,
) -> None:
    """Pay the invoice or the source of `asked`, or else the order's own invoice: through channels, or by a swap."""
    from assent._client.lightning.payment import InvoicePayment

    check_options(order, asked)
    network, via, cap_msat = command.wallet.book.wallet.network, options.via, options.max_fee_msat
    order, is_named = replace(order, kind=PaymentKind.INVOICE), bool(options.wallet)
    if asked.source is not None:
        from assent._client.channels.payments.sources import sourced_order

        order = sourced_order(
            command, order, asked.source, asked.msat, is_named=is_named, via=via, max_fee_msat=cap_msat
        )
    check_address_half(command, order)
    if via is Via.CHANNEL or (via is None and has_channel_wallet(command.wallet)):
        ordered = (
            order if order.invoice else channel_order(order, asked.invoice, network, cap_msat, asked.msat)
        )
        with _advising_no_swap(ordered):
            if name := paying_wallet(command, ordered, is_named=is_named, via=via):
                with on_wallet(command, name, key=order.key) as moved:
                    _by_channel(call, moved, ordered, dry_run=dry_run)
                return
    invoice = order.invoice or parse_invoice(asked.invoice, network)
    _by_swap(call, command, InvoicePayment(invoice, order, options.provider), dry_run=dry_run)


def _by_channel(call: Call, command: PaymentCommand, order: Order, *, dry_run: bool) -> None:
    from assent._client.channels.payments.paying import pay_by_channel

    if dry_run:
        print_quote(call.output, quote(command, order), is_link=bool(order.links))
        return
    try:
        _print_receipt(call.output, pay_by_channel(command, order), is_link=bool(order.links))
    except KeyboardInterrupt:
        if command.payment_id is not None and command.is_stored and not call.output.given:
            name = command.payment_id.hex()[:12]
            call.output.interruption_advice = (
                f"nothing was undone, and payment {name} goes on; {command.advice()}"
            )
        raise


@contextmanager
def _advising_no_swap(order: Order) -> Iterator[None]:
    """Keep an error from advising a swap, which takes no invoice that is blinded or has no amount."""
    try:
        yield
    except ClusterError as error:
        if order.invoice and order.invoice.is_blinded:
            error.facts = {**error.facts, "is_blinded": True}
        if order.invoice and order.invoice.is_amount_chosen:
            error.facts = {**error.facts, "is_amount_chosen": True}
        raise


def _print_receipt(output: Output, result: PaymentResult, *, is_link: bool) -> None:
    payment = result.payment
    assert payment.invoice is not None
    assert payment.channel is not None
    fee_msat, preimage = payment.channel.fee_msat, payment.invoice.preimage
    fee = "not certified yet" if fee_msat is None else output.amounts(msats(fee_msat))
    output.talk(f"payment {payment.id[:12]} of wallet {result.wallet}; fee {fee}")
    facts = {
        **(asdict(result) if is_link else {}),  # a script cannot know which half of a link will be paid
        "via": Via.CHANNEL,
        "wallet": result.wallet,
        "payment_hash": payment.invoice.payment_hash,
        "preimage": preimage,
        "amount_msat": payment.channel.amount_msat,
        "fee_msat": fee_msat,
        "payment": payment,
        "outcome": result.outcome,
    }
    output.give(facts, receipt_text(payment, preimage))


def _by_swap(call: Call, command: PaymentCommand, payment: InvoicePayment, *, dry_run: bool) -> None:
    from assent._client.lightning.payment import pay_invoice
    from assent.cli.lightning.swap_view import swap_facts

    if dry_run:
        planner = payment.planner(command.wallet)
        synced_earlier(command.wallet, planner.order)
        command.prepare(planner, is_dry_run=True)
        print_preview(call.output, preview_plan(command.unlock(), command.wallet, planner()))
        return
    paid = pay_invoice(command, payment)
    facts = {**swap_facts(paid.swap), "payment": paid.payment, "outcome": paid.outcome}
    call.output.give(facts, receipt_text(paid.payment, paid.swap.details.preimage))
