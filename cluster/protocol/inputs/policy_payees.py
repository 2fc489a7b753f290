"""Parse the payee of a new grant."""

from __future__ import annotations

from cluster.errors import UsageError
from cluster.protocol.inputs.destinations import offer_typed, read_policy_payee
from taproot import Network, offer_of
from taproot.offers import Offer, read_offer

__all__ = ["read_grant_payee"]


def read_grant_payee(
    text: str, network: Network, where: str, now_ms: int, payments: int | None
) -> tuple[bytes, Offer | None]:
    """Return a payee's bytes, and its offer if `text` has it. Raise UsageError if it cannot have such a grant."""
    payee, typed = read_policy_payee(text, network, where).script, offer_typed(text, where)
    offer = read_offer(typed) if typed else None
    if offer and offer.expires_s is not None and offer.expires_s * 1000 <= now_ms:
        raise UsageError(
            f"{where}: the offer has expired; ask the payee for a new one", code="invalid-address"
        )
    if payments is None and not offer_of(payee):  # fees do not count, so only their number bounds them
        raise UsageError("give the number of payments (--payments); only a grant to an offer needs none")
    return payee, offer
