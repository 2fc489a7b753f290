"""Parse the payee of a new grant, and check its sum."""

from __future__ import annotations

from cluster.errors import UsageError
from cluster.protocol.inputs.destinations import offer_typed, read_policy_payee
from policy.profile.wording import sats
from taproot import Network, offer_of
from taproot.lightning.offers import Offer, read_offer
from taproot.spend import MAX_MONEY_SATS

__all__ = ["check_grant_sum", "grant_total", "read_grant_payee"]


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
    if payments is None and not offer_of(payee):  # the allowance for fees depends on it
        raise UsageError("give the number of payments (--payments); only a grant to an offer needs none")
    return payee, offer


def grant_total(sum_sats: int, fees_sats: int, where: str) -> int:
    """Return a grant's sum with its allowance for fees. Raise UsageError, which names `where`, if out of range."""
    if fees_sats < 0 or sum_sats + fees_sats > MAX_MONEY_SATS:
        raise UsageError(
            f"{where}: the allowance for fees must be 0 or more, and the total at most 21 million BTC",
            code="invalid-amount",
        )
    return sum_sats + fees_sats


def check_grant_sum(offer: Offer | None, sum_sats: int, where: str) -> None:
    """Raise UsageError if the sum is below the offer's price."""
    if offer and (price_sats := -(-offer.price_msat // 1000)) > sum_sats:
        raise UsageError(
            f"{where}: one payment to this offer costs {sats(price_sats)} and a routing fee; "
            f"grant more than that, not {sats(sum_sats)}",
            code="invalid-amount",
        )
