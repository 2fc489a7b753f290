"""`assent invoice`: create and follow our own Lightning invoices, and decode any."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import click
from msgspec.structs import asdict

from assent._client.channels.invoices.handing_out import (
    cancel_and_keep,
    create_and_keep,
    once_kept,
    only_kept,
)
from assent._client.channels.invoices.invoices import (
    InvoiceStatus,
    InvoiceWish,
    OwnInvoice,
    find_invoice,
    invoice_warnings,
    list_invoices,
    may_be_unfetched,
    refresh_invoices,
    wait_for_invoice,
    watch_invoice,
)
from assent._client.lightning.decoding import OfferInfo, decode
from assent._client.parsing.values import duration_s
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.driving.waiting import has_service
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.channel_wallets import fetch_public_receipts
from assent.cli.lightning.invoice_view import invoice_lines, offer_lines, own_invoice_text, own_invoices_text
from assent.events import Level
from cluster.errors import ClusterError, NoQuorum, PeerError, Refused, Waiting
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.wallets.backup_paper import qr_text
from taproot import Network

__all__ = ["invoice"]

_wallet_option = click.option(
    "--wallet", default="", metavar="NAME", help="Channel wallet to use, if there are several."
)


@click.group()
def invoice() -> None:
    """Create, follow and cancel Lightning invoices, or decode any. To pay one, run `assent pay INVOICE`."""


@invoice.command()
@common
@click.argument("text", metavar="INVOICE")
def show(call: Call, *, text: str) -> None:
    """Show the payee, amount and expiry of an invoice or an offer, and what it proves."""
    info, output = decode(text, None if call.network is None else Network(call.network)), call.output
    lines = offer_lines(output, info) if isinstance(info, OfferInfo) else invoice_lines(output, info)
    output.give(info, "\n".join(lines))


@invoice.command()
@common
@passphrase_options
@click.argument("amount", nargs=-1, required=True, metavar="AMOUNT")
@_wallet_option
@click.option("--note", default="", metavar="TEXT", help="What the invoice is for. The payer sees it.")
@click.option(
    "--description-hash",
    metavar="HEX",
    help="SHA-256 of a description that the payer gets another way. The invoice has it in place of the note.",
)
@click.option(
    "--expires", default="1h", show_default=True, metavar="DURATION", help="How long the invoice can be paid."
)
@click.option(
    "--key",
    metavar="KEY",
    help="Your own name for the invoice, such as an order number. The same key always shows the same invoice.",
)
@click.option("--qr", is_flag=True, help="Also show the invoice as a QR code.")
def create(
    call: Call,
    *,
    amount: tuple[str, ...],
    wallet: str,
    note: str,
    description_hash: str | None,
    expires: str,
    key: str | None,
    qr: bool,
) -> None:
    """Create an invoice, to be paid through your channels.

    AMOUNT needs its unit, BTC or sat. The money is accepted without asking anybody, as long as the host and enough
    members run.

    \b
    Examples:
      assent invoice create 5,000 sat --note "order 1042" --qr
    """
    amount_msat = 1000 * amount_sats(" ".join(amount), "AMOUNT")
    wish = InvoiceWish(amount_msat, note, duration_s(expires, "--expires"), key, description_hash)
    with _opened(call, wallet) as command:
        made, is_new = create_and_keep(command.unlock(), command.wallet, wish)
        warnings = invoice_warnings(command.wallet, made)
    if made.status is not InvoiceStatus.OPEN:
        call.output.talk(
            f"the invoice with this key is already {made.status}; for another, use a new --key", Level.WARNING
        )
    for warning in warnings:
        call.output.talk(warning.message, Level.WARNING)
    if made.status is InvoiceStatus.OPEN:
        if qr:
            call.output.talk(qr_text(f"lightning:{made.invoice}".upper()))
        call.output.talk(
            f"`assent invoice status {made.payment_hash[:12]} --wait {expires}` waits for the payment"
        )
    call.output.give({**asdict(made), "is_new": is_new, "warnings": warnings}, made.invoice)


@invoice.command()
@common
@passphrase_options
@click.argument("name", metavar="ID")
@_wallet_option
@click.option(
    "--wait",
    metavar="DURATION",
    help="Wait this long for the payment, and exit with an error unless the invoice is paid.",
)
def status(call: Call, *, name: str, wallet: str, wait: str | None) -> None:
    """Show whether one of your invoices is paid.

    ID is the invoice, its key, or the first 12 or more digits of its payment hash. The passphrase is needed only if the
    invoice is unpaid and the wallet service does not run.

    \b
    Examples:
      assent invoice status order-1042 --wait 10m
    """
    wait_s = 0 if wait is None else duration_s(wait, "--wait", zero=True)
    with _opened(call, wallet, only_reads=True) as command:
        if may_be_unfetched(command.wallet, name):
            refresh_invoices(command.unlock(), command.wallet)
        shown = once_kept(command.wallet, find_invoice(command.wallet, name))
        if shown.status is not InvoiceStatus.PAID and has_service(command.wallet):
            shown = watch_invoice(command.wallet, name, wait_s)
        elif shown.status is not InvoiceStatus.PAID:
            shown = wait_for_invoice(command.unlock(), command.wallet, name, wait_s)
    if wait is not None:
        _check_paid(shown)
    call.output.give(shown, own_invoice_text(call.output, shown))


@invoice.command()
@common
@passphrase_options
@click.argument("name", metavar="ID")
@_wallet_option
def cancel(call: Call, *, name: str, wallet: str) -> None:
    """Cancel one of your invoices, so that every payment of it fails.

    ID is as for `status`. The exit code is 11 if the invoice is paid, and 5 if it is just being paid.

    \b
    Examples:
      assent invoice cancel order-1042
    """
    with _opened(call, wallet) as command:
        find_invoice(command.wallet, name)  # an unknown one needs no passphrase
        shown = cancel_and_keep(command.unlock(), command.wallet, name)
    call.output.give(shown, own_invoice_text(call.output, shown))


@invoice.command("list")
@common
@passphrase_options
@_wallet_option
@click.option(
    "--most",
    type=click.IntRange(0),
    default=20,
    show_default=True,
    metavar="N",
    help="How many of the newest invoices to list.",
)
def listed(call: Call, *, wallet: str, most: int) -> None:
    """List your invoices with their status, newest last.

    The passphrase is needed only without the wallet service, if one is unpaid or you have public routes.
    """
    with _opened(call, wallet, only_reads=True) as command:
        if command.wallet.ledger.index.invoices.watched(0, 1) and not has_service(command.wallet):
            try:
                refresh_invoices(command.unlock(), command.wallet)
            except PeerError as error:
                call.output.talk(f"this may be out of date: {error}", Level.WARNING)
        else:
            fetch_public_receipts(call, command.wallet)
        invoices = only_kept(command.wallet, list_invoices(command.wallet, most))[::-1]
    call.output.give({"invoices": invoices}, own_invoices_text(call.output, invoices))


def _check_paid(shown: OwnInvoice) -> None:
    if shown.status is InvoiceStatus.PAID:
        return
    error: ClusterError
    if shown.status is InvoiceStatus.OPEN:
        error = Waiting(
            "the invoice is not paid yet; run this command again to keep waiting", code="invoice-unpaid"
        )
    elif shown.status is InvoiceStatus.CANCELLED:
        error = Refused(
            f"the invoice was cancelled; {shown.doubt or 'create another'}", code="invoice-cancelled"
        )
    else:
        error = NoQuorum(
            "the invoice has expired, and no payment has been seen; create another", code="request-expired"
        )
    error.facts = {"invoice": shown}
    raise error


@contextmanager
def _opened(call: Call, name: str, *, only_reads: bool = False) -> Iterator[PaymentCommand]:
    from assent.cli.channel.options import known_channel_wallet
    from assent.cli.money.paying import unlockable

    known = known_channel_wallet(call, name)
    action = "see invoices" if only_reads else "make or cancel invoices"
    with unlockable(call, known, action, reads_receipts=only_reads) as command:
        yield command
