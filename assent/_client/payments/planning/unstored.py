"""Tells the outcome of an order that fails without a payment of its own. An earlier one may still pay its bill."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace

from assent._client.datadir.held_programs import hold_of
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.model import HOLDING
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.order import Order
from assent._client.payments.planning.once import check_not_in_doubt, check_unpaid
from assent._client.payments.repeats import bills
from assent._client.payments.results.results import Outcome, PaymentInfo, payment_info
from cluster.errors import ClusterError
from cluster.protocol.inputs.destinations import invoice_to_pay
from cluster.protocol.records.client.payments import PaymentKind
from taproot import Network
from taproot.lightning.invoices import is_lightning
from taproot.uri import is_link

__all__ = ["invoice_bill", "reading_bill", "unstored_outcome"]


@contextmanager
def reading_bill(order: Order, texts: Iterable[str], *, has_file: bool = False) -> Iterator[None]:
    """Give no outcome to an error in the payees `texts`, unless the order's key alone tells whether they are paid."""
    try:
        yield
    except ClusterError as error:
        has_invoice = any(is_lightning(t) or (is_link(t) and "lightning=" in t.lower()) for t in texts)
        if order.key is None or order.replaces is not None or has_invoice or has_file:
            error.facts = {**error.facts, "outcome": None}
        raise


def invoice_bill(order: Order, text: str, network: Network, msat: int | None = None) -> Order:
    """Return an order by which to find the payments of the invoice in `text`, before a way to pay it is chosen."""
    invoice, order = invoice_to_pay(text, network, msat), order.with_link(text, network, msat)
    return replace(order, kind=PaymentKind.INVOICE, reference=invoice.payment_hash, invoice=invoice)


def unstored_outcome(
    ledger: Ledger, key: str | None, order: Order | None
) -> tuple[PaymentInfo | None, Outcome | None]:
    """Return the payment that an order repeats or retries, if any, and the outcome, which is None in any doubt."""
    if key is None and order is None:
        return None, Outcome.NOT_PAID
    try:
        with all_wallets(ledger) as wallets:
            if key and any(wallets.with_key(key)):
                return None, None
            unpaid = None if hold_of(wallets.book, ledger.wallet_id) else Outcome.NOT_PAID
            if order is None:
                return None, unpaid
            check_unpaid(wallets, replace(order, ignores_links=False))
            for invoice in order.invoices:
                check_not_in_doubt(wallets, invoice)
            if (earlier := bills.live_here(wallets, order)) is not None:
                info = payment_info(ledger, earlier.state, earlier.payment)
                return info, Outcome.PENDING if info.status in HOLDING else None
    except ClusterError:
        return None, None
    is_by_payees = order.key is None and order.kind is PaymentKind.PAY
    return None, None if is_by_payees and _may_lack_payments(ledger) else unpaid


def _may_lack_payments(ledger: Ledger) -> bool:
    """Return True if blocks that were not read may have payments of another client, or from before a recovery."""
    is_shared = ledger.party is not None and ledger.party.need_roster().has_had_several_clients
    return ledger.synced_s is None or (is_shared and ledger.tip is None)
