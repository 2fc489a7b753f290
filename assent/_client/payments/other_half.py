"""Looks for payments of a link or an invoice that this client's records lack, such as those of another client."""

from __future__ import annotations

from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.bills import payments_of_invoice
from assent._client.payments.command import PaymentCommand
from assent._client.payments.errors import perhaps_paid
from assent._client.payments.following import synced_earlier, wallet_beside
from assent._client.payments.order import Order, output_of
from assent._client.payments.other_clients import (
    check_not_repeated,
    equal_notices,
    look_at_other_clients,
    spends_elsewhere,
)
from assent._client.records import wallet_of
from assent._client.session import ClientSession
from assent._client.signing.forecasts import forecast
from assent._client.state import KnownWallet
from cluster.errors import ClusterError
from cluster.protocol.messages.kinds import NO_ID, Request
from cluster.protocol.records.payments import PaymentKind
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.payment_orders import PaymentOrder, write_order
from cluster.protocol.requests.subject import read_once
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet
from policy.judging.channel_tags import INVOICE_TWICE
from taproot import Invoice

__all__ = ["check_address_half", "check_invoice_half", "check_with_members"]


def check_address_half(command: PaymentCommand, order: Order) -> None:
    """Before a link is paid over Lightning, raise if another client is paying its address.

    This imports a mined payment, which `check_unpaid` then finds. Do not hold the client's lock.
    """
    if len(order.links) != 1 or synced_earlier(command.wallet, order) is not None:
        return
    [link] = order.links
    half = Order(PaymentKind.PAY, (output_of(link.script, link.sats),), again=order.again, key=order.key)
    # A sole client may have been restored from a copy, which only the chain shows.
    _check_transactions(command, half, _shared_wallets(command) or [command.wallet.known.wallet.charter.name])


def check_invoice_half(command: PaymentCommand, order: Order) -> None:
    """Before the address of one link is paid, raise if its invoice may be paid. Do not hold the client's lock."""
    if len(order.links) != 1 or synced_earlier(command.wallet, order) is not None:
        return
    invoice = order.links[0].invoice
    half = Order(PaymentKind.INVOICE, reference=invoice.payment_hash, key=order.key)
    _check_transactions(command, half, _shared_wallets(command))
    check_with_members(command, invoice)


def _shared_wallets(command: PaymentCommand) -> list[str]:
    ledger = command.wallet.ledger
    is_shared = ledger.party is not None and ledger.party.need_roster().has_had_several_clients
    book = ledger.client_wallets()
    return list(book.wallets) if is_shared or book.has_forgotten else []


def _check_transactions(command: PaymentCommand, half: Order, names: list[str]) -> None:
    for name in names:
        with wallet_beside(command.wallet, name) as wallet:
            try:
                wallet.sync()
            except ClusterError as error:
                error.facts = {**error.facts, "outcome": None}
                raise
            if _shared_wallets(command):
                look_at_other_clients(command.unlocked(), wallet)
            check_not_repeated(wallet, half)
            for notice in equal_notices(wallet, spends_elsewhere(wallet), half) if half.key else ():
                command.wallet.progress(notice)


def check_with_members(command: PaymentCommand, invoice: Invoice) -> None:
    """Raise Refused if a channel member says in a dry run that an invoice may be paid. Silence is no objection."""
    with all_wallets(command.wallet.ledger) as wallets:
        if any(own.payment.lockups for own in payments_of_invoice(wallets, invoice)):
            return  # a node remembers a signed lockup even after its cancellation or refund
    book = command.wallet.ledger.client_wallets()
    for name in [name for name, entry in book.wallets.items() if is_channel_wallet(entry.charter)]:
        if members := _objecting(command.unlocked(), KnownWallet.of(wallet_of(book, name)).wallet, invoice):
            raise perhaps_paid(f"refused by {', '.join(members)} ({INVOICE_TWICE})")


def _objecting(client: ClientSession, wallet: Wallet, invoice: Invoice) -> list[str]:
    request = Request(write_order(PaymentOrder(invoice.text, 0, 0, 0)), "", NO_ID, None, "")
    try:
        subject = read_once(wallet, request, client.keys.identity().public)
    except BadRequest:  # then no channel can have paid it
        return []
    return [answer.node for answer in forecast(client, subject)[0] if INVOICE_TWICE in answer.codes]
