"""Shows a command or a Python program only the invoices that a standby would know. The service gates its replies."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar

from assent._client.channels.invoices.invoices import (
    InvoiceWish,
    OwnInvoice,
    cancel_invoice,
    create_invoice,
)
from assent._client.channels.kept import keep_ledger, never_confirmed
from assent._client.keeping import NotKept
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from assent.events import Event, Level
from cluster.protocol.records.client.payments import InvoiceRecord
from cluster.protocol.requests.service.channel_results import ChannelWarning

__all__ = ["InvoiceWarned", "cancel_and_keep", "create_and_keep", "once_kept", "only_kept"]


class InvoiceWarned(Event, frozen=True):
    """A new invoice should not be paid, or paying it would fail or may."""

    level: ClassVar[Level] = Level.WARNING
    warning: ChannelWarning

    def describe(self) -> str:
        """Return the reason, and what to do."""
        return self.warning.message


def create_and_keep(
    client: ClientSession, wallet: SyncedWallet, wish: InvoiceWish
) -> tuple[OwnInvoice, bool]:
    """Return the result of `create_invoice` once the state store holds it. Raise NotKept otherwise."""
    created = create_invoice(client, wallet, wish)
    keep_ledger(wallet.ledger)
    return created


def cancel_and_keep(client: ClientSession, wallet: SyncedWallet, name: str) -> OwnInvoice:
    """Cancel an invoice at once, and return it when the state store has answered. Raise NotKept otherwise."""
    invoice = cancel_invoice(client, wallet, name)
    try:
        keep_ledger(wallet.ledger, fresh=True)
    except NotKept as error:
        raise NotKept(
            f"the host now fails every payment of the invoice, but {error}", code=error.code
        ) from None
    return invoice


def only_kept(wallet: SyncedWallet, invoices: Sequence[OwnInvoice]) -> tuple[OwnInvoice, ...]:
    """Leave out the unpaid invoices that the store has never confirmed, and which nobody has therefore seen."""
    records = never_confirmed(wallet.ledger, "invoice")
    unseen = {record.payment_hash.hex() for record in records if isinstance(record, InvoiceRecord)}
    return tuple(invoice for invoice in invoices if invoice.preimage or invoice.payment_hash not in unseen)


def once_kept(wallet: SyncedWallet, invoice: OwnInvoice) -> OwnInvoice:
    """Return an invoice. If `only_kept` would leave it out, first wait for the store or raise NotKept."""
    if not only_kept(wallet, [invoice]):
        keep_ledger(wallet.ledger)
    return invoice
