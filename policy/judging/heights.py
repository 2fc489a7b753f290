"""The block height used to judge swaps: from the chain backend or oracles, or else estimated from the clock."""

from __future__ import annotations

from policy.judging.facts import Facts
from policy.profile.swap_limits import BLOCK_MS
from taproot import Network

CHECKPOINTS = {Network.MAINNET: (938_343, 1_772_055_173_000), Network.SIGNET: (293_175, 1_772_055_248_000)}
"""A block height and its time in ms, from Bitcoin Core's chain parameters (`defaultAssumeValid`,
`chainTxData`).

The block hashes end in 4bfad51ba5ac and 08a01ff5c329. Update them with each release.
"""
DRIFT_PERCENT = 3
"""The allowed deviation from one block per ten minutes. From 840,000 to the checkpoint, blocks came 0.9 % faster."""


def heights(facts: Facts) -> tuple[int, int] | None:
    """Return lower and upper bounds for the tip height, or None if unknown. The spend must contain a swap."""
    if facts.chain is not None:
        return facts.chain.tip_height, facts.chain.tip_height
    if facts.chain_unknown is not None:  # an estimate could allow what the oracles' height would not
        return None
    output, swap = facts.spend.swaps[0]
    if swap.invoice.network is Network.REGTEST:  # a proven invoice is for the wallet's network
        return output.said_height, output.said_height
    known = CHECKPOINTS.get(swap.invoice.network)
    if known is None or facts.clock is None or facts.clock.in_doubt or facts.clock.now_ms < known[1]:
        return None
    since = (facts.clock.now_ms - known[1]) // BLOCK_MS
    drift = since * DRIFT_PERCENT // 100
    return known[0] + since - drift, known[0] + since + drift
