"""The output that a provider locks for a loop out: that of `taproot.lightning.swaps`, with the roles swapped."""

from __future__ import annotations

from curve import Point
from curve.musig import KeyAggregate
from taproot.leaves import AFTER_IS_TIME, push_number
from taproot.lightning.invoices import NotProven
from taproot.lightning.swaps import Lockup, claim_script, lockup_with
from taproot.spend import MAX_MONEY_SATS, LoopTerms

RETURN_DEPTH = 6
"""The confirmations that members demand of a claim."""


def reverse_lockup(terms: LoopTerms, payment_hash: bytes) -> Lockup:
    """Build the output of these terms. Raise NotProven if they are invalid."""
    if not 0 < terms.timeout < AFTER_IS_TIME:
        raise NotProven("loop-terms", "the timeout of the loop out is not a block height")
    if not 0 <= terms.claim_fee_sats < terms.sats <= MAX_MONEY_SATS:
        raise NotProven(
            "loop-terms", "the amount on chain is out of range, or does not cover the claim's fee"
        )
    try:
        provider, ours = Point.from_bytes(terms.provider_key), Point.from_bytes(terms.claim_key)
    except ValueError:
        raise NotProven("loop-terms", "a public key of the loop out is invalid") from None
    if provider.xonly() == ours.xonly():  # only then could a swap out of this wallet have the same output
        raise NotProven("loop-terms", "the two keys of the loop out are the same")
    refund = b"\x20" + provider.xonly() + b"\xad" + push_number(terms.timeout) + b"\xb1"
    claim = claim_script(payment_hash, ours, is_sized=True)
    return lockup_with(KeyAggregate.of([provider, ours]).point, claim, refund)
