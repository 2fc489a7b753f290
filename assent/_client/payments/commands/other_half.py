"""Looks for payments of a link or an invoice that this client's records lack, such as those of another client."""

from __future__ import annotations

from contextlib import suppress

from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.following import synced_earlier, wallet_beside
from assent._client.payments.commands.remembered import ask_members, check_with_members, may_lack_payments
from assent._client.payments.errors import refused_before
from assent._client.payments.order import Order, output_of
from assent._client.payments.repeats.bills import Earlier, Match, earlier_payment, refused_payment
from assent._client.payments.repeats.other_clients import (
    check_not_repeated,
    equal_notices,
    look_at_other_clients,
    spends_elsewhere,
)
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ChainError, ClusterError, UsageError
from cluster.protocol.records.client.payments import PaymentKind

__all__ = ["check_address_half", "check_before_queueing", "check_invoice_half", "check_keeps_way"]

_ONLY_ADDRESS = "this would pay the link's address"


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


def check_invoice_half(command: PaymentCommand, order: Order, *, keeps_way: bool = False) -> None:
    """Before the address of one link is paid, raise if its invoice may be paid. Do not hold the client's lock.

    `keeps_way` applies the rule of `check_keeps_way` to the refusals that the members remember.
    """
    if len(order.links) != 1 or _decides(synced_earlier(command.wallet, order)):
        return
    invoice = order.links[0].invoice
    half = Order(PaymentKind.INVOICE, reference=invoice.payment_hash, key=order.key)
    _check_transactions(command, half, _shared_wallets(command))
    known = ask_members(command, invoice)
    check_with_members(command, invoice, known)
    if keeps_way and _takes_address_unasked(order):
        known.check_not_refused(_ONLY_ADDRESS)


def check_keeps_way(wallet: SyncedWallet, order: Order) -> None:
    """Raise Refused if a device would pay the address of a link that was refused over Lightning."""
    if not _takes_address_unasked(order):
        return
    with all_wallets(wallet.ledger) as wallets:
        refused = None if _decides(earlier_payment(wallets, order)) else refused_payment(wallets, order)
    if refused is not None and refused.payment.record.kind is PaymentKind.INVOICE:
        raise refused_before(refused.payment, _ONLY_ADDRESS)


def _takes_address_unasked(order: Order) -> bool:
    is_link = len(order.outputs) == 1 and bool(order.links or order.source)
    return is_link and order.kind is PaymentKind.PAY and not order.fee.rate_kvb


def check_before_queueing(command: PaymentCommand, order: Order) -> None:
    """Check the other half of a link that a program pays. A sole client that was never restored asks nobody."""
    if len(order.links) != 1 or not _shared_wallets(command):
        return
    with suppress(UsageError), all_wallets(command.wallet.ledger) as wallets:  # `accept` reports a bad order
        if _decides(earlier_payment(wallets, order)):
            return
    if order.invoice is None:
        check_with_members(command, order.links[0].invoice)
    else:
        with suppress(ChainError):  # with a key this only warns, and channels need no chain backend here
            check_address_half(command, order)


def _decides(earlier: Earlier | None) -> bool:
    """Return True if an order follows this payment or is refused for it. A stopped one may get a retry instead."""
    return earlier is not None and (earlier.stands or earlier.match in (Match.KEY, Match.ONLY_KEY))


def _shared_wallets(command: PaymentCommand) -> list[str]:
    ledger = command.wallet.ledger
    return list(ledger.client_wallets().wallets) if may_lack_payments(ledger) else []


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
