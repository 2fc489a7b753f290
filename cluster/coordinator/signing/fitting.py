"""The coordinator's checks that a request is valid and small enough to sign."""

from __future__ import annotations

from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import KINDS, Kind
from cluster.protocol.messages.spending.signing import SMALL_VERDICT_BYTES
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import parse_request
from cluster.protocol.wallets.routes import Route
from cluster.protocol.wallets.wallet import Wallet

BEHIND = frozenset({"foreign-input"})
"""Error codes that a valid request can get if the coordinator does not know the wallet's latest used addresses."""

MISPLACED_ORDER = "payment-order-misplaced"
"""The code for a payment order that was sent for signing. Only the wallet's host takes one, by `PayInvoices`."""

_ENTRY_BYTES = SMALL_VERDICT_BYTES + 1024  # an approval, plus the overhead of a Nonces message
_HEADER_BYTES = 1024

COIN_BYTES = 80
"""A lower bound on the size of a PSBT input, with its outpoint, amount and script."""


def is_too_large(wallet: Wallet, route: Route, inputs: int) -> bool:
    """Return True if signing this many inputs would need a message over its size limit.

    The messages at risk are the signing order and the partial signatures for an external cosigner.
    """
    members, outsiders = wallet.charter.n, len(route.outsiders)
    order = members * (_ENTRY_BYTES + 68 * inputs)
    parts = (members + outsiders) * (32 + (68 + 34) * inputs) if outsiders else 0
    return order > KINDS[Kind.ORDER].cap or _HEADER_BYTES + parts > KINDS[Kind.PARTLY_SIGNED].cap


def fault_of(wallet: Wallet, message: Message) -> str:
    """Return the error code for a request that cannot be signed, or "" if it can."""
    try:
        subject = parse_request(wallet, message)
    except BadRequest as bad:
        return bad.code
    return "request-inputs" if is_too_large(wallet, subject.route, subject.count) else ""
