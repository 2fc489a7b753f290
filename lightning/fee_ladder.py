"""The one rule by which the fee of an unconfirmed claim rises, for a channel's outputs and for a loop out's coins.

A caller gives its estimate and its limit. This module does no I/O.
"""

from __future__ import annotations

from typing import NamedTuple

MAX_FEERATE = 2_500_000
"""10,000 sat/vB in sat per 1,000 weight. Bitcoin Core refuses to broadcast a transaction that pays more."""

PATIENCE_BLOCKS = 2
"""How many blocks may pass a claim over before it bids more than the estimate."""

_EARLY_BLOCKS = 6
"""How long before a timeout a claim that was raised at every block reaches its cap."""

_LAST_BLOCKS = 2
"""How long before a timeout every claim bids its cap."""


class Bid(NamedTuple):
    """The fee of a signed claim, and the number of blocks since it was signed."""

    fee_sats: int
    waited_blocks: int


def raised(fee: int, steps: int = 1) -> int:
    """Return a fee or a fee rate after it has risen by a quarter `steps` times."""
    return int(fee * 5**steps // 4**steps)


def broadcast_limit_sats(weight: int) -> int:
    """Return the highest fee with which Bitcoin Core broadcasts a transaction of this weight."""
    return MAX_FEERATE * weight // 1000


class Ladder(NamedTuple):
    """The fees that a claim of this `weight` may bid, if its owner allows `limit_sats`."""

    weight: int
    limit_sats: int

    @property
    def cap_sats(self) -> int:
        """The highest bid."""
        return min(self.limit_sats, broadcast_limit_sats(self.weight))

    def next_sats(self, wanted_sats: int, last: Bid | None, blocks_left: int | None = None) -> int | None:
        """Return the fee of a new version, or None if the `last` one should wait, or the cap allows no more.

        With `blocks_left` until a timeout, the fee reaches the cap in time, however low `wanted_sats` is. Only a
        party that signs alone may give that: among members, a leader could let the time pass to burn the coins.
        """
        least_sats = -(-self.weight // 4) + (last.fee_sats if last else 0)  # BIP 125
        if least_sats > self.cap_sats or (last and last.waited_blocks <= 0):
            return None
        if blocks_left is not None:
            wanted_sats = max(wanted_sats, self._urgent_sats(least_sats, last, blocks_left))
        if last and last.waited_blocks >= PATIENCE_BLOCKS:
            wanted_sats = max(wanted_sats, raised(last.fee_sats))
        elif last and wanted_sats <= last.fee_sats:
            return None
        return min(max(wanted_sats, least_sats), self.cap_sats)

    def _urgent_sats(self, least_sats: int, last: Bid | None, blocks_left: int) -> int:
        """Return the lowest fee that a timeout demands. It doubles with each block, or faster if time is short."""
        if blocks_left <= _LAST_BLOCKS:
            return self.cap_sats
        if last is None:
            return 0
        scheduled_sats = self.cap_sats >> max(0, blocks_left - _EARLY_BLOCKS)
        # Further blocks passed over a bid that was out of date, so they show nothing about the fee that is needed.
        doubled_sats = least_sats << min(last.waited_blocks, PATIENCE_BLOCKS)
        bids_left = blocks_left - _LAST_BLOCKS + 1
        even_step_sats = int(least_sats * (self.cap_sats / least_sats) ** (1 / bids_left))
        return min(scheduled_sats, max(doubled_sats, even_step_sats))
