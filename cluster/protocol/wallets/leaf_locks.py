"""Compares a recovery leaf's timelock with the present: when the leaf opens, and whether a new wallet may have it."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime

from msgspec import Struct

from cluster.protocol.wallets.charter import LeafPlan
from taproot import AFTER_IS_TIME, OLDER_IS_TIME, Network
from taproot.leaves import Leaf

__all__ = ["WARNING_DAYS", "Block", "ChainPosition", "LeafOpening", "day", "lock_fault", "opening"]

WARNING_DAYS = 30
"""How long before a leaf opens the warnings begin."""

_MAX_YEARS = 100
_BLOCK_S = 600
_BLOCKS_PER_YEAR = 52_596
_LOCK_UNIT_S = 512
_LAST_DAY_S = 253_402_214_400
"""9999-12-31, the last day that `datetime` can write."""

_TESTNET4_BLOCK = {Network.TESTNET4: (123_613, 1_772_013_387_000)}
"""From the same source as the swaps' checkpoints, which omit testnet4 because its blocks are too irregular."""

_TEST_CHAIN_GROWTH = 5_000_000
"""How far a test network may be above its built-in height, since its blocks can come at any rate."""


@dataclass(frozen=True, slots=True)
class Block:
    """A block's height and Unix time."""

    height: int
    time_s: int


@dataclass(frozen=True, slots=True)
class ChainPosition:
    """What a device knows of the present.

    Attributes:
        reached: a height and a time that the chain has reached.
        highest: the greatest height that the chain may have.
        dated: the block from which the dates of others are estimated.
        now_s: the time by the device's clock.
    """

    reached: Block
    highest: int
    dated: Block
    now_s: int

    @classmethod
    def at_tip(cls, network: Network, tip: Block, now_s: int) -> ChainPosition:
        """Return the position of a wallet that is synced up to `tip`."""
        # Regtest mines only on request, so its next block is never overdue.
        is_dated = tip.time_s and network is not Network.REGTEST
        return cls(tip, tip.height, tip if is_dated else Block(tip.height, now_s), now_s)

    @classmethod
    def estimated(cls, network: Network, now_s: int, tip_height: int | None = None) -> ChainPosition:
        """Return the position by the clock and a built-in block, or by the chain backend's height if there is one."""
        # Imported late, since everyday commands know their tip and need no policy code.
        from policy.judging.heights import CHECKPOINTS, DRIFT_PERCENT

        height, time_ms = (CHECKPOINTS | _TESTNET4_BLOCK).get(network, (0, 0))
        now_s = max(now_s, time_ms // 1000)  # an air-gapped signer's clock may have been reset
        dated = Block(height, time_ms // 1000 or now_s)
        lowest, highest = height, height + _TEST_CHAIN_GROWTH
        if network is Network.MAINNET:
            since = (now_s - dated.time_s) // _BLOCK_S
            drift = since * DRIFT_PERCENT // 100
            lowest, highest = height + since - drift, height + since + drift
            # A backend that lies or lags could hide that a lock has passed, so the clock's bounds stay.
            if tip_height is not None and tip_height >= lowest:
                lowest, highest, dated = tip_height, max(highest, tip_height), Block(tip_height, now_s)
        elif tip_height is not None:
            lowest, highest, dated = tip_height, tip_height, Block(tip_height, now_s)
        return cls(Block(lowest, now_s), highest, dated, now_s)

    def time_of(self, height: int) -> int:
        """Estimate the Unix time of a block, at ten minutes per block."""
        return max(0, self.dated.time_s + _BLOCK_S * (height - self.dated.height))

    def is_near(self, time_s: int) -> bool:
        """Return True if a time has passed, or is at most `WARNING_DAYS` away."""
        return time_s <= self.now_s + WARNING_DAYS * 86_400


class LeafOpening(Struct, frozen=True):
    """When a recovery leaf opens for a coin. `opens_time` is a Unix time, estimated at ten minutes per block."""

    leaf: str
    is_open: bool
    opens_time: int


def opening(leaf: Leaf | LeafPlan, position: ChainPosition, confirmed: Block | None = None) -> LeafOpening:
    """Return when `leaf` opens for a coin that is `confirmed` in a block, or else will be in the next."""
    reached = position.reached
    start = confirmed or Block(reached.height + 1, position.now_s)
    if leaf.older & OLDER_IS_TIME:
        time_s = start.time_s + (leaf.older & ~OLDER_IS_TIME) * _LOCK_UNIT_S
        return LeafOpening(leaf.name, confirmed is not None and time_s <= reached.time_s, time_s)
    if leaf.after >= AFTER_IS_TIME:
        return LeafOpening(leaf.name, leaf.after <= reached.time_s, leaf.after)
    height = start.height + leaf.older - 1 if leaf.older else leaf.after
    return LeafOpening(leaf.name, height <= reached.height, position.time_of(height))


def lock_fault(leaf: LeafPlan, position: ChainPosition) -> str:
    """Return why a new wallet must not have this leaf's timelock, or ""."""
    if not leaf.after:
        return ""
    is_height = leaf.after < AFTER_IS_TIME
    if opening(leaf, position).is_open:
        passed = (
            f"block {leaf.after}, and the chain has reached block {position.reached.height}"
            if is_height
            else day(leaf.after)
        )
        return f"the lock of leaf {leaf.name} has passed ({passed}), so its keys could spend at once"
    if is_height and leaf.after - position.highest > _MAX_YEARS * _BLOCKS_PER_YEAR:
        return (
            f"the lock of leaf {leaf.name} is more than {_MAX_YEARS} years away "
            f"(block {leaf.after}, about {day(position.time_of(leaf.after))})"
        )
    return ""


def day(time_s: int) -> str:
    """Return the UTC date of a Unix time."""
    return (
        f"{datetime.fromtimestamp(time_s, UTC):%Y-%m-%d}"
        if time_s <= _LAST_DAY_S
        else "the year 10000 or later"
    )
