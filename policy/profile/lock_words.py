"""How far ahead a transaction's lock time is, as far as the device that shows it can tell. Only screens use it."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime

from policy.profile.wording import remaining
from taproot import Network

__all__ = ["HEIGHT_WARNING", "UNKNOWN", "Present", "blocks_ahead", "height_line"]

HEIGHT_WARNING = "locked until block "

_HALVING, _HALVING_S = 840_000, 1_713_571_767
"""The height and Unix time of a mainnet block, used to estimate dates at ten minutes per block."""

_MARGIN_BLOCKS, _MARGIN_PERCENT = 2_016, 2
"""How far the chain may be ahead of that estimate: two weeks, and a share of the blocks since then."""


@dataclass(frozen=True, slots=True)
class Present:
    """The chain's height and the time by this device's own clock, each None if it is unknown."""

    height: int | None = None
    wall_ms: int | None = None


UNKNOWN = Present()


def blocks_ahead(lock_height: int, network: Network, present: Present) -> int | None:
    """Return how many blocks are missing until a lock ends, 0 if it has ended, or None if that is unknown."""
    ahead = None if present.height is None else max(0, lock_height - present.height)
    if network is Network.MAINNET and present.wall_ms is not None:
        # Whoever reports the height could lie to hide a far lock, so the clock overrules it.
        expected = max(0, (present.wall_ms // 1000 - _HALVING_S) // 600)
        by_clock = lock_height - _HALVING - expected
        if by_clock > _MARGIN_BLOCKS + expected * _MARGIN_PERCENT // 100:
            return max(by_clock, ahead or 0)
    return ahead


def height_line(lock_height: int, network: Network, ahead: int | None) -> str:
    """Describe a lock until a block. The line is a warning unless `ahead` is 0."""
    block = f"{lock_height:_}"
    if network is Network.MAINNET:
        about_s = _HALVING_S + 600 * (lock_height - _HALVING)
        is_dated = about_s < datetime(9999, 1, 1, tzinfo=UTC).timestamp()
        block += (
            f" (about {datetime.fromtimestamp(about_s, UTC):%B %Y})"
            if is_dated
            else " (in thousands of years)"
        )
    if ahead is None:
        return (
            f"{HEIGHT_WARNING}{block}: it cannot be mined before (this device cannot check the height; "
            "the current block means no delay)"
        )
    if not ahead:
        return f"no delay: its lock time, block {block}, has been reached"
    distance = f"{ahead:_} block{'s' * (ahead > 1)} from now ({remaining(600_000 * ahead)})"
    return f"{HEIGHT_WARNING}{block}, {distance}: it cannot be mined before"
