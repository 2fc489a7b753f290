"""A dry run of a payment order that asks what a member remembers of a bill, and not how its policy would decide.

Its note is `bill:` and the script of the link's address in hex, if there is one.
The answer's decision is `ASK` if the member's records are complete, and otherwise `WAIT`.
"""

from __future__ import annotations

import re

from cluster.protocol.messages.kinds import NO_ID, Request
from cluster.protocol.requests.payment_orders import PaymentOrder, is_order, write_order
from taproot import Invoice

INVOICE_REFUSED = "bill-invoice-refused"
ADDRESS_REFUSED = "bill-address-refused"
OPEN_OWN = "bill-open-own"
OPEN_OTHER = "bill-open-other"
"""These two say that a payment through channels waits for approval: of the client that asks, or of another."""
FORGOTTEN = "bill-forgotten"
"""The invoice is older than the member's restore from a backup."""

QUESTIONS_PER_DRY_RUN = 16
"""A client has a separate hourly limit of questions, this many times that of dry runs, which can be far larger."""

_MAX_ORDER_BYTES = 16 * 1024
_NOTE = re.compile(r"bill:((?:[0-9a-f]{2})*)")


def bill_question(invoice: Invoice, script: bytes) -> Request:
    """Return the body of the dry run. `script` is empty for an invoice without a link."""
    # A link's invoice without an amount may have been paid with any.
    msat = invoice.amount_msat if invoice.is_amount_chosen else None if invoice.amount_msat else 1
    return Request(
        write_order(PaymentOrder(invoice.text, 0, 0, 0, msat=msat)), f"bill:{script.hex()}", NO_ID, None, ""
    )


def asked_script(body: Request) -> bytes | None:
    """Return the script in a question about a bill, or None for any other dry run."""
    match = _NOTE.fullmatch(body.note) if is_order(body.psbt) and len(body.psbt) <= _MAX_ORDER_BYTES else None
    return None if match is None else bytes.fromhex(match[1])
