"""`assent pay`: pay to addresses or to a Lightning invoice."""

from __future__ import annotations

from pathlib import Path

import click

from assent._client import transfer as on_chain
from assent._client.coordinator import is_hosted_coordinator_stopped, require_coordinator
from assent._client.fees import Fee
from assent._client.lightning.invoices import parse_invoice
from assent._client.lightning.payment import InvoicePayment, pay_invoice, preview_invoice
from assent._client.payees import read_payees
from assent._client.records import wallet_of, wallets_of_client
from assent._client.state import KnownWallet, client_wallet
from assent._client.transfer import Transfer
from assent._client.values import coin_of, duration_s
from assent.cli.call import Call, common, passphrase_options
from assent.cli.client import as_client, client_datadir
from assent.cli.known_wallet import known_wallet
from assent.cli.lightning.swap_view import swap_facts
from assent.cli.money.options import fee_of, fee_options, wait_option, wallet_option
from assent.cli.money.results import advising_to_resume, payment_printer, print_preview
from cluster.errors import UsageError
from cluster.process.party import Party
from cluster.walletdb.database import WalletDb
from cluster.walletdb.labels import Labels
from cluster.walletdb.payments import Payments
from taproot import Network, OutPoint, Payment

__all__ = ["pay"]


@click.command()
@common
@passphrase_options
@click.argument("payees", nargs=-1, metavar="PAYEE AMOUNT ...")
@wallet_option
@click.option(
    "--batch",
    type=click.Path(path_type=Path),
    help="CSV file of payments, with the columns address and amount.",
)
@fee_options(within=6)
@click.option(
    "--all", "everything", is_flag=True, help="Send all spendable funds to one PAYEE; give no AMOUNT."
)
@click.option("--coins", default="", metavar="TXID:INDEX,...", help="Spend exactly these UTXOs.")
@click.option(
    "--leaf",
    default="",
    metavar="NAME",
    help=(
        "Spend through the recovery script (Taproot leaf) with this name, instead of with the usual keys. "
        "`assent wallet show` lists the names."
    ),
)
@click.option(
    "--provider",
    default="",
    metavar="URL",
    help=(
        "URL of the swap provider, which pays a Lightning invoice in exchange for on-chain coins "
        "(default: the last one used)."
    ),
)
@click.option(
    "--offline",
    is_flag=True,
    help="Keep the signing request open for 7 days, to leave time for an air-gapped signer.",
)
@click.option(
    "--dry-run", is_flag=True, help="Show the payment and how each node would decide, without paying."
)
@click.option(
    "--again",
    is_flag=True,
    help="Make a second, identical payment even though the first is still unconfirmed.",
)
@wait_option
def pay(
    call: Call,
    *,
    payees: tuple[str, ...],
    wallet: str,
    batch: Path | None,
    fee: str,
    within: int,
    everything: bool,
    coins: str,
    leaf: str,
    provider: str,
    offline: bool,
    dry_run: bool,
    again: bool,
    wait: str,
) -> None:
    """Pay to one or more addresses, or pay a Lightning invoice.

    PAYEE is an address, a bitcoin: URI, or a name given with `assent label`. AMOUNT needs its unit, BTC or sat. Give a
    Lightning invoice alone, without an AMOUNT.

    Each node checks the payment against its own policy. If the command is interrupted or times out, run it again: it
    resumes the same payment. Once it has reported that the payment is confirmed, running it again starts a new payment.

    \b
    Examples:
      assent pay bc1q... 0.005 BTC
      assent pay alice 5,000 sat bob 20,000 sat --fee 3sat/vB
      assent pay lnbc1... --provider https://swaps.example
    """
    wait_s, wanted_fee = duration_s(wait, "--wait"), fee_of(fee, within)
    inputs = {coin_of(text.strip(), "--coins") for text in coins.split(",") if text.strip()}
    datadir = client_datadir(call)
    known = known_wallet(datadir, wallet).wallet
    with WalletDb.opened(datadir, known) as book:
        asked = read_payees(
            payees,
            known.public.network,
            Labels(book),
            batch=batch,
            everything=everything,
            prefer_invoice=bool(provider),
        )
    for warning in asked.warnings:
        call.output.talk(f"warning: {warning}")
    if asked.invoice:
        if leaf or again or offline:
            raise UsageError(
                "give a Lightning invoice without --leaf, --offline or --again", code="invoice-not-alone"
            )
        _pay_invoice(call, wallet, asked.invoice, wanted_fee, provider, inputs, wait_s, dry_run=dry_run)
        return
    outputs = [Payment(payee.script, payee.sats) for payee in asked.payees]
    transfer = Transfer(outputs, wanted_fee, everything, inputs, leaf, offline, again)
    _pay_on_chain(call, wallet, transfer, wait_s, dry_run=dry_run)


def _pay_on_chain(call: Call, name: str, transfer: Transfer, wait_s: int, *, dry_run: bool) -> None:
    def check_early(party: Party) -> None:
        """Fail before the passphrase prompt if this device's coordinator is stopped."""
        is_stopped = not dry_run and is_hosted_coordinator_stopped(party)
        if not is_stopped:
            return
        known = KnownWallet.of(wallet_of(wallets_of_client(party), name)).wallet
        with WalletDb.opened(party.datadir, known) as book:
            if on_chain.is_first_attempt(party, Payments(book), transfer):
                require_coordinator(party)

    with (
        as_client(call, pays=True, before_unlock=check_early) as client,
        client_wallet(client, name) as wallet,
    ):
        if dry_run:
            print_preview(call.output, on_chain.preview(client, wallet, transfer))
            return
        with advising_to_resume(call.output, again=transfer.again):
            on_chain.pay(client, wallet, transfer, payment_printer(call.output), wait_s=wait_s)


def _pay_invoice(
    call: Call,
    name: str,
    text: str,
    fee: Fee,
    provider: str,
    coins: set[OutPoint],
    wait_s: int,
    *,
    dry_run: bool,
) -> None:
    order = InvoicePayment(parse_invoice(text, Network(client_datadir(call).network)), fee, provider, coins)
    with as_client(call, pays=True) as client, client_wallet(client, name) as wallet:
        if dry_run:
            print_preview(call.output, preview_invoice(client, wallet, order))
            return
        with advising_to_resume(call.output):
            swap = pay_invoice(client, wallet, order, wait_s)
        call.output.give(swap_facts(swap), f"paid; the receipt (preimage): {swap.details.preimage}")
