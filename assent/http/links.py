"""Looks for another client's payment of a link before the API accepts one of its halves, and for its unused parts."""

from __future__ import annotations

from assent._client.parsing.link_texts import link_note, link_warnings
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.other_half import check_before_queueing
from assent._client.syncing.state import SyncedWallet
from assent.http.bodies import InvoicePaymentRequest, PaymentRequest, PreviewRequest
from assent.http.client_access import ClientAccess, party_of
from assent.http.orders import invoice_order, payment_order
from cluster.protocol.records.client.tokens import TokenRecord
from taproot.uri import is_link

__all__ = ["check_link", "has_link", "names_link", "unused_parts"]

_Request = PaymentRequest | InvoicePaymentRequest


def _payees(request: _Request | PreviewRequest) -> list[tuple[str, str]]:
    if isinstance(request, InvoicePaymentRequest):
        return [(request.invoice, "")]
    return [(output.address, output.name) for output in request.outputs]


def names_link(request: _Request) -> bool:
    """Return True if any payee of a request is a link."""
    return any(is_link(text) for text, _ in _payees(request))


def has_link(request: _Request) -> bool:
    """Return True if a request may name a link with an invoice."""
    return any("lightning=" in text.lower() for text, _ in _payees(request))


def unused_parts(request: _Request | PreviewRequest, wallet: SyncedWallet) -> tuple[str, ...]:
    """Return a warning for each part of the request's links that its payment neither uses nor stores."""
    payees, network = _payees(request), wallet.book.wallet.network
    note = link_note(
        [text for text, _ in payees], "" if isinstance(request, PreviewRequest) else request.note
    )
    return tuple(
        link_warnings(payees, note, network, by_lightning=isinstance(request, InvoicePaymentRequest))
    )


def check_link(access: ClientAccess, token: TokenRecord, request: _Request, wallet: SyncedWallet) -> None:
    """Raise as `check_before_queueing` does. This may wait for the nodes, so it needs a thread of its own."""
    if isinstance(request, PaymentRequest):
        order = payment_order(wallet, token, request)
    else:
        order = invoice_order(wallet, token, request)
    with wallet.ledger.locked():
        party_of(wallet).load_roster()  # a client may have been added since the wallet was opened
    check_before_queueing(PaymentCommand(wallet, lambda: access.session(wallet)), order)
