"""Keeps a failure of the channels from leading to another way to pay, if the bill was refused or is paid."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from assent._client.payments import bills
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.bills import Earlier
from assent._client.payments.command import PaymentCommand
from assent._client.payments.errors import refused_before
from assent._client.payments.order import Order
from assent._client.payments.remembered import Remembered, check_with_members
from assent._client.state import SyncedWallet
from cluster.errors import ClusterError, NoQuorum, Refused
from taproot import Invoice

__all__ = ["check_may_turn", "guarding_fallback", "refusal_of"]

_ALSO_IF_PAID = frozenset(
    {"channel-capacity", "channel-peer-failed", "invoice-expired", "no-route", "routing-fee-too-high"}
)
"""The errors that an invoice can get before the members have seen it, although they know that it is paid."""

_SUGGEST_ANOTHER_WAY = (_ALSO_IF_PAID - {"invoice-expired"}) | {
    "channel-host-unreachable",
    "channel-members-asleep",
    "channel-refused",
    "no-invoice",
}
"""The errors after which a front end offers a swap or a link's address."""


def refusal_of(wallet: SyncedWallet, order: Order) -> Earlier | None:
    """Return `bills.refused_payment`. Only the user may choose another way or wallet than that payment's."""
    with all_wallets(wallet.ledger) as wallets:
        return bills.refused_payment(wallets, order)


def check_may_turn(
    command: PaymentCommand, invoice: Invoice, known: Remembered, obstacle: str, option: str
) -> None:
    """Raise Refused unless a bill that cannot go through channels may take the way of `option` unasked."""
    if not (known.is_invoice_refused or known.is_unknown):
        return
    check_with_members(command, invoice, known)
    if known.is_invoice_refused:
        text = f"{obstacle}; the nodes remember a refusal of this bill, so no other way is tried"
        raise Refused(text, code="refused-before")
    error = NoQuorum(
        f"{obstacle}; no channel member can say now whether this bill was refused or paid elsewhere; "
        f"repeat the command once they are online, or choose the way with {option}",
        code="bill-unchecked",
    )
    error.facts = {"outcome": None}
    raise error


@contextmanager
def guarding_fallback(command: PaymentCommand, order: Order) -> Iterator[None]:
    """Raise `perhaps-paid` or `refused-before`, if one applies, in place of an error that suggests another way."""
    try:
        yield
    except ClusterError as error:
        if error.code in _ALSO_IF_PAID and order.invoice and not (order.source_name or command.is_stored):
            check_with_members(command, order.invoice)
        refused = refusal_of(command.wallet, order) if error.code in _SUGGEST_ANOTHER_WAY else None
        if refused is None or refused.payment.id == command.payment_id:
            raise
        raise refused_before(refused.payment, str(error)) from None
