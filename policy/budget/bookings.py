"""The data types of the spending ledger: a signed spend (`Booking`), a filter (`Scope`) and totals (`Usage`)."""

from __future__ import annotations

from enum import StrEnum
from functools import cached_property

from msgspec import Struct

from taproot import OutPoint

EVER_MS = -(2**63)
"""A window start time earlier than any spend, so that the window covers all of history."""


class Booking(Struct, frozen=True, dict=True):
    """The ledger entry for one signed spend: the amount that leaves the wallet (fee included), its time and
    coins.

    `payments` has the script and amount of each output to others. `initiator` is the requesting client, and
    `height` the chain height at signing, if known. `grant` (a pre-approval) and `intent` (a signed payment
    intent) are 32-byte ids, or empty. `by_others` is True if this node did not sign the spend; it then counts
    in every total, but not for the `paid_before` condition. `asked` is True if the policy asked for an approval and
    got it, so that windows with `counts: unasked` leave the spend out.
    """

    spend_id: bytes
    at_ms: int
    leaving_sats: int
    outpoints: tuple[OutPoint, ...]
    fee_sats: int = 0
    payments: tuple[tuple[bytes, int], ...] = ()
    initiator: str = ""
    height: int | None = None
    grant: bytes = b""
    intent: bytes = b""
    by_others: bool = False
    asked: bool = False

    def __post_init__(self) -> None:
        if not self.outpoints or self.leaving_sats < 0:
            raise ValueError("a booking needs at least one coin and a non-negative amount")
        paid = [amount for _, amount in self.payments]
        if self.fee_sats < 0 or min(paid, default=0) < 0 or self.fee_sats + sum(paid) > self.leaving_sats:
            raise ValueError("fee and payments must be non-negative and total at most leaving_sats")
        if len(self.grant) not in {0, 32} or len(self.intent) not in {0, 32}:
            raise ValueError("a grant or intent id must be empty or 32 bytes")

    @cached_property
    def paid_sats(self) -> dict[bytes, int]:
        """The total paid to each script. Cached, because per-recipient limits read it once for each of many outputs."""
        sums: dict[bytes, int] = {}
        for script, amount in self.payments:
            sums[script] = sums.get(script, 0) + amount
        return sums


class Booked(Struct, frozen=True):
    """A signed spend and its grouping coin, `under`. RBF replacements share that coin, so they count only once."""

    booking: Booking
    under: OutPoint


class Party(StrEnum):
    """The kind of filter for a spending total: none (whole wallet), recipient, requesting client or pre-approval."""

    WALLET = "wallet"
    RECIPIENT = "recipient"
    INITIATOR = "initiator"
    GRANT = "grant"


class Scope(Struct, frozen=True):
    """The spends that a total covers: all, or those of one recipient, requesting client or grant
    (pre-approval).

    A spend's cost depends on the scope. For a recipient, it is what that recipient receives; otherwise, the
    payments plus the fee. Fee totals count the full fee in every scope.
    """

    party: Party
    key: bytes | str = b""

    @classmethod
    def recipient(cls, script_pubkey: bytes) -> Scope:
        """Return the scope of the spends that pay this script."""
        return cls(Party.RECIPIENT, script_pubkey)

    @classmethod
    def initiator(cls, name: str) -> Scope:
        """Return the scope of the spends that this client requested. Unknown clients share the name ""."""
        return cls(Party.INITIATOR, name)

    @classmethod
    def grant(cls, grant_id: bytes) -> Scope:
        """Return the scope of the spends signed under this grant (pre-approval)."""
        return cls(Party.GRANT, grant_id)

    @property
    def _script(self) -> bytes:
        assert isinstance(self.key, bytes)  # only an initiator's key is a str
        return self.key

    def cost_sats(self, booking: Booking) -> int:
        """Return how many sats of the signed spend `booking` count towards a limit on this subset of spends."""
        if self.party is Party.RECIPIENT:
            return booking.paid_sats.get(self._script, 0)
        return booking.leaving_sats

    def holds(self, booking: Booking) -> bool:
        """Return True if the signed spend `booking` passes this filter on recipient, client or pre-approval."""
        match self.party:
            case Party.RECIPIENT:
                return self._script in booking.paid_sats
            case Party.INITIATOR:
                return booking.initiator == self.key
            case Party.GRANT:
                return bool(booking.grant) and booking.grant == self.key
            case _:
                return True


WALLET = Scope(Party.WALLET)
"""The scope of all spends."""


class Usage(Struct, frozen=True):
    """What was spent in a time window: the amount, number of spends, fees, and number of distinct recipients.

    Spends that replace one another count as one, with the largest amount and fee but with all their recipients.
    """

    sum_sats: int = 0
    count: int = 0
    fees_sats: int = 0
    recipients: int = 0
