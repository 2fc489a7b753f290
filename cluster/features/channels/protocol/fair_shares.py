"""Chooses what goes into a bounded list, such that no channel can keep another's items out of it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Sequence

from lightning.values import MAX_CHANNELS
from lightning.views import Claim


def fair_share[T](items: Sequence[T], most: int, channel_of: Callable[[T], Hashable]) -> tuple[T, ...]:
    """Return at most so many items in their order: each channel's first, then each one's second, and so on."""
    if len(items) <= most:
        return tuple(items)
    counts, ranks = Counter[Hashable](), []
    for channel in map(channel_of, items):
        counts[channel] += 1
        ranks.append(counts[channel])
    chosen = sorted(range(len(items)), key=ranks.__getitem__)[:most]
    return tuple(items[place] for place in sorted(chosen))


def in_turn[T](items: Sequence[T], most: int, turn: int) -> tuple[T, ...]:
    """Return at most so many items. Each turn continues where the one before has ended."""
    start = turn * most % len(items) if len(items) > most else 0
    return (*items[start:], *items[:start])[:most]


def claims_to_report(claims: Sequence[Claim], tip: int) -> tuple[Claim, ...]:
    """Return the claims for a report. The others wait until these are signed.

    Claims of several HTLCs are large, so only some fit, and others come first after each block.
    """
    large = set(in_turn([claim for claim in claims if len(claim.htlcs) > 1], MAX_CHANNELS // 4, tip))
    fitting = [claim for claim in claims if len(claim.htlcs) <= 1 or claim in large]
    return fair_share(fitting, 3 * MAX_CHANNELS, lambda claim: claim.channel)
