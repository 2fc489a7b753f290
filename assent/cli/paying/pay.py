"""`assent pay`: pay to addresses or over Lightning."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import click

from assent._client.channels.payments.choosing import Via
from assent._client.channels.payments.fallback import refusal_of
from assent._client.parsing.payees import PayeeList, read_payees, with_new_addresses
from assent._client.parsing.values import duration_s, whole_outpoints
from assent._client.paying import pay_order, preview_order
from assent._client.payment_state.database.contacts import Contacts
from assent._client.payment_state.database.sources import was_payee_name
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.own_wallets import OwnWallets
from assent._client.payments.order import Order
from assent._client.payments.planning.unstored import invoice_bill, reading_bill
from assent._client.payments.results.results import PaymentInfo
from assent._client.signing.forbidden import name_row
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.one_passphrase import OnePassphrase
from assent.cli.common.options import leaf_option
from assent.cli.lightning.paying import InvoiceOptions, choose_half, pay_over_lightning
from assent.cli.money.intents import advising_on_intents, intending_of, intent_options
from assent.cli.money.options import fee_of, fee_options, is_relayed, wait_option, wallet_option, yes_option
from assent.cli.money.payee_texts import showing_delivered, warn_of_links, with_link_note
from assent.cli.money.paying import approving_here, paying, read_with_names, unpaid_on_usage_error
from assent.cli.money.results import print_payment, print_preview
from assent.events import Level
from cluster.errors import AlreadyPaid, ClusterError, Refused, UsageError
from cluster.protocol.inputs.names import may_be_label, unclear_name
from cluster.protocol.records.client.payments import PaymentKind, Role
from taproot import Network

__all__ = ["pay"]


@dataclass(frozen=True, slots=True)
class _Typed:
    """The command's arguments and options."""

    payees: tuple[str, ...]
    wallet: str
    batch: Path | None
    fee: str
    within: int
    everything: bool
    coins: tuple[str, ...]
    leaf: str
    via: str | None
    max_fee: str | None
    provider: str
    offline: bool
    out: Path | None
    expires: str | None
    queue: bool
    dry_run: bool
    again: bool
    new_address: tuple[str, ...]
    ignore_link: bool
    key: str | None
    note: str
    replaces: str | None
    intent: Path | None
    sign_intent: bool
    wait: str
    yes: bool

    def order(self) -> Order:
        """Return the order, still without its payees."""
        names = ",".join(self.coins)
        inputs = whole_outpoints(names)
        kind = PaymentKind.SWEEP if self.everything else PaymentKind.PAY
        terms = self.leaf, self.offline, self.again, self.key, self.note, self.replaces
        order = Order(kind, (), fee_of(self.fee, self.within), b"", inputs or frozenset(), *terms)
        order = replace(order, coin_names=names if inputs is None else "")
        order = replace(
            order, intent=intending_of(self.intent, signs=self.sign_intent), ignores_links=self.ignore_link
        )
        return _waiting(order, self.expires, queue=self.queue)

    def read(self, network: Network, labels: Contacts, wallets: OwnWallets | None = None) -> PayeeList:
        """Parse the payees."""
        read = partial(read_payees, batch=self.batch, everything=self.everything)
        is_invoice = bool(self.provider or self.via) or self.max_fee is not None
        asked = read(self.payees, network, labels, prefer_invoice=is_invoice, wallets=wallets)
        return replace(asked, payees=with_new_addresses(asked.payees, self.new_address))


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
@click.option(
    "--coins",
    multiple=True,
    metavar="COIN,...",
    help="Spend exactly these UTXOs. Each is TXID:INDEX, its first 6 characters or more, or a label, which means "
    "all spendable coins that have it.",
)
@leaf_option
@click.option(
    "--via",
    type=click.Choice(["channel", "swap"]),
    help="Pay a Lightning invoice only this way (default: through a channel if one can pay it, else by a swap).",
)
@click.option(
    "--max-fee",
    metavar="AMOUNT",
    help="Pay a Lightning invoice through a channel, for at most this fee (default: 1 %, and at least 5 sat).",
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
    "--out",
    type=click.Path(path_type=Path),
    metavar="FOLDER",
    help=(
        "With --offline: ask for your approval here, write the signer's bundle to this folder, wait for its answer "
        "there, and broadcast."
    ),
)
@click.option(
    "--expires",
    metavar="DURATION",
    help="How long it may wait for approvals, such as 3d; at most 7d (default: 24h, or 7d if a policy delays it).",
)
@click.option(
    "--queue",
    is_flag=True,
    help="If the coins are reserved by a payment that waits, pay once that one is sent or has ended.",
)
@click.option(
    "--dry-run", is_flag=True, help="Show the payment and how each node would decide, without paying."
)
@click.option(
    "--again",
    is_flag=True,
    help="Pay again, although a payment with the same payees and amounts was already sent.",
)
@click.option(
    "--new-address",
    multiple=True,
    metavar="NAME",
    help="Say that this listed payee has changed its address to the one that you pay. Every approver sees both.",
)
@click.option(
    "--ignore-link",
    is_flag=True,
    help="Pay an invoice or an offer, although a bitcoin: link that named it was paid. Ask its payee first.",
)
@click.option(
    "--key",
    metavar="KEY",
    help="Your own unique name for this payment, such as rent-2027-01. The same key never pays twice.",
)
@click.option("--note", default="", metavar="TEXT", help="What the payment is for. The approvers see it.")
@click.option(
    "--replaces",
    metavar="ID",
    help="Id or key of the stopped payment that this one retries. At most one of the two can be mined.",
)
@intent_options
@wait_option
@yes_option
def pay(call: Call, **given: Any) -> None:
    """Pay to one or more addresses, or pay a Lightning invoice, offer or address.

    PAYEE is an address, a bitcoin: URI, a name from `assent label` or `assent policy allow`, or another of your
    wallets, also as wallet:NAME. AMOUNT needs its unit, BTC or sat.

    A Lightning invoice, a Lightning address or an LNURL is paid through a channel if one can pay it, and otherwise by a
    swap. An offer (lno1...) needs a channel, and so does an invoice without an amount. Give each alone, with an AMOUNT
    unless the payee fixes it.

    Each node checks the payment against its own policy. At a terminal, the command asks for this node's approval if
    that is needed, but not with --yes or --json. The payment goes on after the command ends, as long as `assent run`
    is running; `assent payments` shows it. Repeating the command never pays twice: once the payment is final, a
    repeat exits with code 11, unless it has --again or a new --key.

    \b
    Examples:
      assent pay bc1q... 0.005 BTC
      assent pay alice 5,000 sat --key rent-2027-01 --note "January rent"
      assent pay name@example.com 500 sat
    """
    typed = _Typed(**given)
    with unpaid_on_usage_error(may_be_paid=True):
        wait_s, order = duration_s(typed.wait, "--wait", zero=True), typed.order()
        options = InvoiceOptions.of(order, typed.wallet, typed.via, typed.provider, typed.max_fee)
        if typed.out is not None:
            call, wait_s = _for_round_trip(call, order, typed.out), 0
        elif wait_s and not (typed.yes or typed.dry_run or typed.offline) and _is_at_terminal(call):
            call = OnePassphrase.of(call)
    if is_relayed(call):
        from assent.cli.money.relayed import pay_relayed

        has_route = bool(typed.provider) or options.via is Via.CHANNEL
        relay = partial(pay_relayed, call, typed.wallet, order, typed.read, typed.payees)
        relay(via=options.via, has_route=has_route, wait_s=wait_s, yes=typed.yes, dry_run=typed.dry_run)
    else:
        _pay_here(call, typed, order, options.with_wallet(call, typed.payees), wait_s)


def _is_at_terminal(call: Call) -> bool:
    return call.passphrase.asks and not call.output.as_json and sys.stdin.isatty() and sys.stderr.isatty()


def _pay_here(call: Call, typed: _Typed, order: Order, options: InvoiceOptions, wait_s: int) -> None:
    confirms, signs = not typed.yes and not typed.dry_run, typed.sign_intent and not typed.dry_run
    with (
        showing_delivered(call.output),
        paying(
            call, options.wallet, wait_s=wait_s, confirms=confirms, needs_passphrase=signs, key=typed.key
        ) as command,
        advising_on_intents(command, Role.PAY),
        approving_here(call, (lambda _: True) if wait_s and command.confirm is not None else None),
    ):
        asked, order = _read_bill(call, command, order, typed)
        for warning in asked.warnings:
            call.output.talk(warning, Level.WARNING)
        is_link = len(order.outputs) == 1 and bool(order.links or order.source)
        with (
            _as_for_an_address(command, order, is_link=is_link) if is_link or asked.source else nullcontext()
        ):
            if is_link and typed.batch is None and not (order.intent or order.life_ms or order.may_queue):
                asked, order, options = choose_half(command, asked, order, options)
            warn_of_links(call.output, order, asked, typed.payees, command.wallet.book.wallet.network)
            if asked.payees:
                with _naming_forbidden(asked):
                    _pay_on_chain(call, command, order, typed.out, dry_run=typed.dry_run)
            else:
                pay_over_lightning(call, command, order, asked, options, dry_run=typed.dry_run)


def _for_round_trip(call: Call, order: Order, folder: Path) -> Call:
    from assent.cli.offline.carrying import prepared

    if not order.offline:
        raise UsageError("--out is the folder for an air-gapped signer; add --offline", code="missing-option")
    return prepared(call, folder)


def _read_bill(call: Call, command: PaymentCommand, order: Order, given: _Typed) -> tuple[PayeeList, Order]:
    """Read the payees, and tell `command` what it is to pay. Return them, and the order that pays them."""
    network, typed, has_file = command.wallet.book.wallet.network, given.payees, given.batch is not None
    with reading_bill(order, typed, has_file=has_file):
        read = partial(given.read, network, command.wallet.labels, OwnWallets(command.wallet, order.key))
        asked = read_with_names(call, command, read, typed)
        if (
            asked.source
            and may_be_label(name := typed[0])
            and was_payee_name(command.wallet.book, name, asked.source.id)
        ):
            raise unclear_name(name, "was the name of a Bitcoin address in an earlier payment")
        order = (
            order.with_link(typed[0], network, asked.msat) if asked.invoice else order.paying(asked.payees)
        )
    order = with_link_note(call.output, order, asked, typed)
    command.bill = invoice_bill(order, asked.invoice, network, asked.msat) if asked.invoice else order
    command.has_rows = has_file
    return asked, order


@contextmanager
def _as_for_an_address(command: PaymentCommand, order: Order, *, is_link: bool) -> Iterator[None]:
    """Exit with code 11 if a link or a source was paid by an invoice, since the script did not choose that invoice.

    If it has failed and nobody refused it, say how to go on.
    """
    try:
        yield
    except ClusterError as error:
        payment = error.facts.get("payment")
        has_failed = isinstance(payment, PaymentInfo) and payment.channel and payment.final and payment.reason
        if has_failed and refusal_of(command.wallet, command.bill or order) is None:
            new_key = " with a new --key" if order.key else ""
            purpose = "to pay the link's address instead" if is_link else "to try a new invoice"
            error.args = (f"{error}; {purpose}, repeat this command{new_key}",)
        if error.code != "invoice-already-paid":
            raise
        paid = AlreadyPaid(str(error))
        paid.facts = error.facts
        raise paid from None


def _waiting(order: Order, expires: str | None, *, queue: bool) -> Order:
    if queue and order.intent:
        raise UsageError(
            "an intent names a coin now, so its payment cannot be queued; repeat the command without --queue "
            "once the payment that holds the coins is sent or has ended",
            code="invalid-payment",
        )
    if queue and not order.is_plain:
        raise UsageError(
            "give --queue without --all, --coins, --leaf or --offline, which all fix the coins now",
            code="invalid-payment",
        )
    life_ms = None if expires is None else 1000 * duration_s(expires, "--expires")
    return replace(order, life_ms=life_ms, may_queue=queue)


@contextmanager
def _naming_forbidden(asked: PayeeList) -> Iterator[None]:
    """Say in which row or argument the first payee stands whom the policies forbid."""
    try:
        yield
    except Refused as error:
        name_row(error, asked.places)
        raise


def _pay_on_chain(
    call: Call, command: PaymentCommand, order: Order, folder: Path | None, *, dry_run: bool
) -> None:
    if dry_run:
        print_preview(call.output, preview_order(command, order))
    elif folder is not None:
        from assent.cli.offline.carrying import pay_by_folder

        print_payment(call.output, pay_by_folder(call, command, order, folder))
    else:
        print_payment(call.output, pay_order(command, order))
