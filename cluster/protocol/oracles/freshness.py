"""The demands on the age of a view of the chain. Each function returns the demand that fails, or None."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from policy.judging import tags
from policy.judging.facts import ChainUnknown
from policy.profile.oracles import OracleRule
from policy.profile.wording import duration

MAX_AHEAD_MS = 2 * 60_000
"""How far the time in an attestation may be ahead of the node's clock."""

WINDOW_MS = 4 * 3_600_000
"""On mainnet, the tip must be younger than this, and so must six blocks. Chance fails that 3 times in a million."""

BEHIND_BLOCKS, BEHIND_MS = 3, 10 * 60_000
"""A view is behind once f+1 other nodes have shown a tip this many blocks higher for this long."""


def tip_fault(network: str, now_ms: int, tip_ms: int, sixth_ms: int) -> ChainUnknown | None:
    """Check the timestamps of the newest and the sixth newest block. Only mainnet's blocks are regular enough."""
    if network != "mainnet":
        return None
    if now_ms - tip_ms > WINDOW_MS:
        return ChainUnknown(tags.CHAIN_FRESH, f"the newest known block is older than {duration(WINDOW_MS)}")
    if now_ms - sixth_ms > WINDOW_MS:
        return ChainUnknown(tags.CHAIN_SLOW, f"fewer than 6 blocks came in the last {duration(WINDOW_MS)}")
    return None


def attested_fault(rule: OracleRule, attested_ms: Mapping[bytes, int], now_ms: int) -> ChainUnknown | None:
    """Check that enough oracles attested the tip recently. `attested_ms` has each one's newest time, by key."""
    ages = [
        (oracle, now_ms - attested_ms[oracle.key]) for oracle in rule.oracles if oracle.key in attested_ms
    ]
    if len(ages) < rule.need:
        text = f"{len(ages)} of the {rule.need} needed oracles attest this node's newest block"
        return ChainUnknown(tags.CHAIN_QUORUM, text)
    recent = sum(-MAX_AHEAD_MS <= age_ms <= oracle.max_age_ms for oracle, age_ms in ages)
    if recent < rule.need:
        text = f"{recent} of the {rule.need} needed oracles have attested the newest block recently"
        return ChainUnknown(tags.CHAIN_FRESH, text)
    return None


class Lag:
    """Tracks for how long other nodes have shown a higher tip than this node's."""

    def __init__(self) -> None:
        self._since_ms: int | None = None

    def see(self, height: int, peer_heights: Iterable[int], evil_nodes: int, monotonic_ms: int) -> None:
        """Note the tips that other nodes show now. Up to `evil_nodes` of them may be invented."""
        if sum(peer >= height + BEHIND_BLOCKS for peer in peer_heights) <= evil_nodes:
            self._since_ms = None
        elif self._since_ms is None:
            self._since_ms = monotonic_ms

    def fault(self, monotonic_ms: int) -> ChainUnknown | None:
        """Check that the lag has not lasted too long."""
        if self._since_ms is None or monotonic_ms - self._since_ms < BEHIND_MS:
            return None
        text = f"other nodes have been {BEHIND_BLOCKS} or more blocks ahead for {duration(BEHIND_MS)}"
        return ChainUnknown(tags.CHAIN_BEHIND, text)
