"""Parse the payee of a new grant."""

from __future__ import annotations

from cluster.errors import UsageError
from cluster.protocol.inputs.destinations import offer_typed, read_policy_payee
from policy.profile.wording import sats
from taproot import Network, offer_of
from taproot.offers import Offer, read_offer

__all__ = ["check_grant_sum", "read_grant_payee"]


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


def check_grant_sum(offer: Offer | None, sum_sats: int, where: str) -> None:
    """Raise UsageError if the sum is below the offer's price."""
    if offer and (price_sats := -(-offer.price_msat // 1000)) > sum_sats:
        raise UsageError(
            f"{where}: one payment to this offer costs {sats(price_sats)} and a routing fee; "
            f"grant more than that, not {sats(sum_sats)}",
            code="invalid-amount",
        )
