"""The `limits.swaps` section: limits on a swap's fee and timeout, and on the number of open swaps."""

from __future__ import annotations

from dataclasses import dataclass, field

from policy.profile.values import Plain
from policy.profile.wording import duration, sats, share

BLOCK_MS = 600_000


@dataclass(frozen=True, slots=True)
class SwapLimits:
    """The limits on Lightning swaps: provider fee, timeout and number open. `fee_share` is in basis points."""

    fee_sats: int
    fee_share: int
    timeout_ms: int
    open: int
    line: int = field(default=0, compare=False)

    @property
    def bounds(self) -> tuple[int, int, int, int]:
        """The four limits as a tuple. For each, a lower value is stricter."""
        return self.fee_sats, self.fee_share, self.timeout_ms, self.open

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        return ("swaps", *self.bounds)

    def __str__(self) -> str:
        return (
            f"a provider keeps at most {sats(self.fee_sats)} and at most {share(self.fee_share)}, "
            f"coins are locked for at most {duration(self.timeout_ms)}, with at most {self.open:_} open at once"
        )
