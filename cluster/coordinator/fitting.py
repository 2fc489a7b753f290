"""Whether a request can be signed at all, as far as a coordinator can tell."""

from __future__ import annotations

from cluster.messages.codec import Message
from cluster.messages.kinds import KINDS, Kind
from cluster.requests.bad_request import BadRequest
from cluster.requests.subject import understand
from cluster.wallets.routes import Route
from cluster.wallets.wallet import Wallet

BEHIND = frozenset({"input-beyond-gap", "change-beyond-gap", "foreign-input"})
"""What may be wrong with this coordinator and not with a request: it has not heard which addresses were used."""

_ENTRY_BYTES = KINDS[Kind.VERDICT].cap + 1024  # a verdict, and what is in a Nonces letter beside the nonces
_HEADER_BYTES = 1024

COIN_BYTES = 80
"""No input of a PSBT has less, with its outpoint, amount and script."""


def is_too_large(wallet: Wallet, route: Route, inputs: int) -> bool:
    """Whether a letter that its signing takes would be over its cap: the order, or what goes to the last signer."""
    members, outsiders = wallet.charter.n, len(route.outsiders)
    order = members * (_ENTRY_BYTES + 68 * inputs)
    parts = (members + outsiders) * (32 + (68 + 34) * inputs) if outsiders else 0
    return order > KINDS[Kind.ORDER].cap or _HEADER_BYTES + parts > KINDS[Kind.PARTLY_SIGNED].cap


def fault_of(wallet: Wallet, message: Message) -> str:
    """Why a request cannot be signed here, as a code; "" when it can."""
    try:
        subject = understand(wallet, message)
    except BadRequest as bad:
        return bad.code
    return "request-inputs" if is_too_large(wallet, subject.route, subject.count) else ""
