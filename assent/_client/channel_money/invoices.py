"""Creates a channel wallet's own invoices, and looks them up."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from msgspec import Struct

from assent._client.session import ClientSession
from assent._client.state import SyncedWallet

__all__ = [
    "InvoiceStatus",
    "InvoiceWish",
    "OwnInvoice",
    "create_invoice",
    "find_invoice",
    "list_invoices",
    "refresh_invoices",
    "wait_for_invoice",
]


class InvoiceStatus(StrEnum):
    """The status of one of our invoices. The values appear in output that scripts parse."""

    OPEN = "open"
    PAID = "paid"
    EXPIRED = "expired"


class OwnInvoice(Struct, frozen=True, kw_only=True):
    """An invoice of a channel wallet. Only its `preimage` makes it paid."""

    wallet: str
    payment_hash: str
    invoice: str
    key: str | None
    amount_msat: int
    note: str
    status: InvoiceStatus
    created_ms: int
    expires_ms: int
    paid_ms: int | None
    received_msat: int
    preimage: str | None


@dataclass(frozen=True, slots=True)
class InvoiceWish:
    """An invoice to create. The payer sees `note`. The same `key` always means the same invoice."""

    amount_msat: int
    note: str = ""
    life_s: int = 3600
    key: str | None = None


def create_invoice(client: ClientSession, wallet: SyncedWallet, wish: InvoiceWish) -> tuple[OwnInvoice, bool]:
    """Have the host sign a new invoice, or find the one with this key. Return it, and whether it is new."""
    raise NotImplementedError


def find_invoice(wallet: SyncedWallet, name: str) -> OwnInvoice:
    """Return the stored invoice with this key, payment hash or text. Raise UsageError (`unknown-invoice`) otherwise."""
    raise NotImplementedError


def list_invoices(wallet: SyncedWallet, most: int, *, before: str | None = None) -> tuple[OwnInvoice, ...]:
    """Return the newest `most` stored invoices, newest first; with `before`, those older than that invoice."""
    raise NotImplementedError


def refresh_invoices(client: ClientSession, wallet: SyncedWallet) -> None:
    """Ask the host about the unpaid invoices, and store the payments. A running wallet service does this itself."""
    raise NotImplementedError


def wait_for_invoice(client: ClientSession, wallet: SyncedWallet, name: str, wait_s: float) -> OwnInvoice:
    """Return an invoice once it is paid or has expired, or as it stands after `wait_s` seconds."""
    raise NotImplementedError
