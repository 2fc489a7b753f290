"""Creates and cancels a channel wallet's own invoices, and looks them up."""

from __future__ import annotations

import re
import time
from contextlib import suppress
from enum import StrEnum

from msgspec import Struct
from msgspec.structs import replace

from assent._client.channels.invoices.wish import InvoiceWish
from assent._client.channels.payments.intake import check_channel_wallet
from assent._client.channels.receivable import theft_warning, warnings_for
from assent._client.payment_state.database.channel_index import StoredInvoice
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.driving.waiting import has_service
from assent._client.session import ClientSession
from assent._client.settings.service_config import has_public_routes
from assent._client.syncing.state import SyncedWallet
from cluster.errors import AlreadyPaid, Refused, UsageError
from cluster.protocol.inputs.destinations import parse_invoice
from cluster.protocol.requests.service.channel_results import ChannelWarning, ChannelWarningCode
from policy.profile.wording import shown
from taproot.lightning.invoices import is_lightning

__all__ = [
    "InvoiceStatus",
    "InvoiceWish",
    "OwnInvoice",
    "cancel_invoice",
    "create_invoice",
    "create_invoices",
    "find_invoice",
    "invoice_warnings",
    "list_invoices",
    "may_be_unfetched",
    "refresh_invoices",
    "wait_for_invoice",
    "watch_invoice",
]

_LOOK_EVERY_S = 0.1
_HASH = re.compile(r"[0-9a-f]{12,64}")
_DOUBT = (
    "the host is new or has lost its records, so it cannot know of an earlier payment; if the payer claims one, ask "
    "for the receipt (preimage)"
)


class InvoiceStatus(StrEnum):
    """The status of one of our invoices. The values appear in output that scripts parse."""

    OPEN = "open"
    PAID = "paid"
    EXPIRED = "expired"
    CANCELLED = "cancelled"


class OwnInvoice(Struct, frozen=True, kw_only=True):
    """An invoice of a channel wallet. Only its `preimage` makes it paid, and any other may yet prove to be.

    The preimage proves `amount_msat`. What `received_msat` has beyond that is the host's unverified account.
    `theft` is set only by a call that creates the invoice or repeats its key, and is then as in `NewAddress`.
    `doubt` says why a cancelled invoice may have been paid before, and is usually empty.
    `route` names the public route that made it. Such an invoice is stored only once paid, and without its text.
    """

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
    theft: str = ""
    description_hash: str | None = None
    doubt: str = ""
    route: str | None = None


def create_invoice(client: ClientSession, wallet: SyncedWallet, wish: InvoiceWish) -> tuple[OwnInvoice, bool]:
    """Have the host sign a new invoice, or find the one with this key. Return it, and whether it is new."""
    return create_invoices(client, wallet, [wish])[0]


def create_invoices(
    client: ClientSession, wallet: SyncedWallet, wishes: list[InvoiceWish]
) -> list[tuple[OwnInvoice, bool]]:
    """Create invoices as `create_invoice` does, with one message and one commit for each 128."""
    check_channel_wallet(wallet)
    _check_hide_no_hash(
        wallet, [wish.key for wish in wishes if wish.key and _HASH.fullmatch(wish.key.lower())]
    )
    from assent._client.channels.invoices.invoicing import issue

    issued, theft = issue(client, wallet, wishes), theft_warning(wallet)
    return [(replace(_shown(wallet, stored), theft=theft), is_new) for stored, is_new in issued]


def cancel_invoice(
    client: ClientSession, wallet: SyncedWallet, name: str, *, token: bytes = b""
) -> OwnInvoice:
    """Return an invoice once the host has stored that it fails every payment of it. A token may cancel only its own.

    Raises:
        AlreadyPaid: the invoice is paid.
        Waiting: its payment has been accepted, and can no longer be failed.
    """
    stored = _named(wallet, name)
    if token and stored.record.token != token:
        raise Refused(
            "this token did not create the invoice; use `assent invoice cancel`", code="not-your-invoice"
        )
    if stored.paid is None:
        from assent._client.channels.invoices.receiving import ask_to_cancel

        ask_to_cancel(client, wallet, stored.record.payment_hash)
    if (invoice := find_invoice(wallet, stored.record.payment_hash.hex())).status is InvoiceStatus.PAID:
        error = AlreadyPaid("the invoice is paid, so it cannot be cancelled; to refund it, pay the payer")
        error.facts = {"invoice": invoice}
        raise error
    return invoice


def invoice_warnings(wallet: SyncedWallet, invoice: OwnInvoice) -> tuple[ChannelWarning, ...]:
    """Return why an open invoice from `create_invoice` should not be paid, or why paying it would fail or may."""
    theft = (ChannelWarning(ChannelWarningCode.THEFT, invoice.theft),) if invoice.theft else ()
    return (
        (*theft, *warnings_for(wallet, invoice.amount_msat)) if invoice.status is InvoiceStatus.OPEN else ()
    )


def find_invoice(wallet: SyncedWallet, name: str) -> OwnInvoice:
    """Return the stored invoice with this key, text, or start of a payment hash. Raise UsageError if there is none."""
    return _shown(wallet, _named(wallet, name))


def list_invoices(wallet: SyncedWallet, most: int, *, before: str | None = None) -> tuple[OwnInvoice, ...]:
    """Return the newest `most` stored invoices, newest first; with `before`, those older than that invoice."""
    index = wallet.ledger.index.invoices
    listed = index.newest(most) if before is None else index.newest(most, _named(wallet, before).number)
    return tuple(_shown(wallet, stored) for stored in listed)


def refresh_invoices(client: ClientSession, wallet: SyncedWallet) -> None:
    """Ask the host about unpaid and public invoices, and store payments. A running wallet service does this itself."""
    if wallet.ledger.index.invoices.watched(0, 1) or has_public_routes(client.party.datadir):
        from assent._client.channels.invoices.receiving import ask_about_all

        ask_about_all(client, wallet)


def may_be_unfetched(wallet: SyncedWallet, name: str = "") -> bool:
    """Return True if only the host may know of a public route's receipt: the one with this name, or any."""
    with suppress(UsageError):
        if name and _named(wallet, name):
            return False
    party = wallet.ledger.party
    return party is not None and has_public_routes(party.datadir) and not has_service(wallet)


def wait_for_invoice(client: ClientSession, wallet: SyncedWallet, name: str, wait_s: float) -> OwnInvoice:
    """Return an invoice once it is no longer open, or as it stands after `wait_s` seconds."""
    if may_be_unfetched(wallet, name):
        refresh_invoices(client, wallet)
    if (stored := _named(wallet, name)).paid is None:
        from assent._client.channels.invoices.receiving import await_payment

        await_payment(client, wallet, stored.record, wait_s)
    return find_invoice(wallet, name)


def watch_invoice(wallet: SyncedWallet, name: str, wait_s: float) -> OwnInvoice:
    """Wait as `wait_for_invoice` does, but without keys, for the running wallet service to store the payment."""
    end_s = time.monotonic() + wait_s
    while (invoice := find_invoice(wallet, name)).status is InvoiceStatus.OPEN and time.monotonic() < end_s:
        time.sleep(_LOOK_EVERY_S)
        name = invoice.payment_hash
    return invoice


def _check_hide_no_hash(wallet: SyncedWallet, keys: list[str]) -> None:
    """Raise UsageError if a new key is a payment hash of one of the client's invoices, or the start of one."""
    if not keys:
        return
    with all_wallets(wallet.ledger) as wallets:
        new = (key.lower() for key in keys if wallet.ledger.index.invoices.with_key(key) is None)
        if any(ledger.index.invoices.starting_with(key) for key in new for _, ledger in wallets):
            raise UsageError(
                "a key must not be the payment hash of another invoice; add a prefix to it",
                code="invalid-key",
            )


def _named(wallet: SyncedWallet, name: str) -> StoredInvoice:
    index = wallet.ledger.index.invoices
    # Whoever chooses keys must not make an unpaid invoice's hash mean a paid invoice.
    is_whole_hash = len(name) == 64 and _HASH.fullmatch(name.lower())
    stored = index.with_hash(bytes.fromhex(name)) if is_whole_hash else None
    if stored is None and name.isprintable():
        stored = index.with_key(name)
    if stored is None and is_lightning(name):
        invoice = parse_invoice(name, wallet.book.wallet.network)
        stored = index.with_hash(invoice.payment_hash)
        # Anybody can write an invoice with one of our hashes and another amount. A deleted text was not paid.
        if stored is not None and stored.record.route:
            stored = stored if stored.record.amount_msat == invoice.amount_msat else None
        elif stored is not None and stored.record.invoice != invoice.text:
            stored = None if stored.record.invoice or stored.paid else stored
    elif stored is None and _HASH.fullmatch(name.lower()):
        matches = index.starting_with(name.lower())
        stored = matches[0] if len(matches) == 1 else None
    if stored is None:
        raise UsageError(
            f"this client has stored no invoice with the key, text or payment hash '{shown(name, 64)}'; "
            "see `assent invoice list`",
            code="unknown-invoice",
        )
    return stored


def _shown(wallet: SyncedWallet, stored: StoredInvoice) -> OwnInvoice:
    record, paid = stored.record, stored.paid
    has_expired = wallet.ledger.now_ms() >= record.expires_ms or not record.invoice
    unpaid = InvoiceStatus.EXPIRED if has_expired else InvoiceStatus.OPEN
    unpaid, hashed = InvoiceStatus.CANCELLED if stored.cancelled else unpaid, record.description_hash
    return OwnInvoice(
        wallet=wallet.known.wallet.charter.name,
        payment_hash=record.payment_hash.hex(),
        invoice=record.invoice,
        key=record.key or None,
        amount_msat=record.amount_msat,
        note=record.note,
        status=unpaid if paid is None else InvoiceStatus.PAID,
        created_ms=record.at_ms,
        expires_ms=record.expires_ms,
        paid_ms=None if paid is None else paid.moved_ms,
        received_msat=0 if paid is None else paid.received_msat,
        preimage=None if paid is None else paid.preimage.hex(),
        description_hash=None if hashed is None else hashed.hex(),
        doubt=_DOUBT if paid is None and stored.cancelled and stored.cancelled.lacks_history else "",
        route=record.route,
    )
