"""Grants: an owner's advance approval of several spends to one payee, limited in amount and time."""

from __future__ import annotations

from dataclasses import dataclass

from taproot import offer_of

ANY_COUNT = 2**31 - 1
"""The `payments` of a grant that limits only the sum."""

FEES_PER_PAYMENT_SATS = 5_000
"""A new grant's allowance for each payment's fee. One input with change costs that at 32 sat/vB."""


def fee_allowance(payee: bytes, sum_sats: int, payments: int) -> int:
    """Return what a new grant adds to the payee's sum for fees, unless its owner names another amount.

    It is at most a quarter of the sum, and the same on every device. An offer's sum already includes routing fees.
    """
    return 0 if offer_of(payee) else min(payments * FEES_PER_PAYMENT_SATS, sum_sats // 4)


@dataclass(frozen=True, slots=True)
class Grant:
    """An owner's pre-approval to pay `script` up to `sum_sats`, in at most `payments` spends, until `until_ms`.

    Fees count against the sum.
    `id` is 32 bytes. If `must_sign` is set, the one node with that role must be among the signers, and each
    node may approve the whole amount; otherwise each approves only its portion. A node recovered after
    `made_at_ms` cannot know how much was used, and refuses the grant. With the default of 0, every recovered
    node refuses it.
    """

    id: bytes
    script: bytes
    sum_sats: int
    until_ms: int
    payments: int
    must_sign: str = ""
    made_at_ms: int = 0

    @property
    def name(self) -> str:
        """The short id used in reasons and commands."""
        return self.id.hex()[:16]
