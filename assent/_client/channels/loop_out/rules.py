"""Decides when a lockup is safe to claim, and with which fee. This module does no I/O."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from chain.source import ChainTx, Tip, unsigned
from cluster.features.channels.protocol.members.loop_returns import MAX_LOCKUP_BYTES
from cluster.protocol.records.client.loop_outs import LoopClaim, LoopOffer
from lightning.bolt3.tx import REPLACEABLE, Input, Outpoint, Output, Tx
from lightning.fee_ladder import Bid, Ladder, broadcast_limit_sats
from policy.profile.wording import sats

__all__ = [
    "CLAIM_VSIZE",
    "DEPTH",
    "SAFE_BLOCKS",
    "Locked",
    "claim_tx",
    "is_stale",
    "last_claim",
    "next_fee_sats",
    "obstacle",
]

DEPTH, SAFE_BLOCKS, CLAIM_VSIZE = 6, 72, 152
_FRESH_TIP_S = 7_200
_CLAIM_WEIGHT = 605


class Locked(NamedTuple):
    """An output with the lockup's script in block `height`, and the transaction that spends it, if any."""

    coin: Outpoint
    sats: int
    tx: ChainTx
    height: int
    spender: ChainTx | None = None
    spent_height: int = 0

    @property
    def proof(self) -> bytes:
        """The transaction as members take it, or empty bytes if it is pruned or too large."""
        stripped = self.tx.raw and unsigned(self.tx.raw)
        return stripped if len(stripped) <= MAX_LOCKUP_BYTES else b""


def is_stale(tip: Tip, now_s: int) -> bool:
    """Return True if a tip is so old that a backend may be hiding blocks."""
    return now_s - tip.time_s > _FRESH_TIP_S


def obstacle(
    offer: LoopOffer, locked: Locked | None, tip: Tip, now_s: int, fee_sats: int
) -> tuple[str, str] | None:
    """Return why the preimage must stay secret, as the code of a failure and in words; or None."""
    late = "loop-lockup-late"
    if locked is None:
        return "loop-lockup-missing", "the provider's coins are in no block yet"
    if locked.sats < offer.lockup_sats:
        return "loop-lockup-short", f"only {sats(locked.sats)} of {sats(offer.lockup_sats)} is locked"
    if locked.tx.minted or locked.spender or not locked.proof:
        return "loop-lockup-unusable", "the provider's coins are spent, or in an unusable transaction"
    if offer.timeout - tip.height < SAFE_BLOCKS:
        return late, f"fewer than {SAFE_BLOCKS} blocks are left"
    if (depth := tip.height - locked.height + 1) < DEPTH:
        return late, f"the provider's coins have {depth} of {DEPTH} confirmations"
    if is_stale(tip, now_s):
        return late, "the newest block is over two hours old; check the chain backend and this device's clock"
    if fee_sats > offer.lockup_sats // 10:
        return late, f"the claim would cost {sats(fee_sats)}, which is over a tenth of the coins"
    return None


def last_claim(claims: Sequence[LoopClaim], coin: Outpoint) -> LoopClaim | None:
    """Return the claim of `coin` to outbid. That is the newest, apart from any that Bitcoin Core refuses."""
    return next(
        (claim for claim in reversed(claims) if claim.coin == coin and _is_broadcastable(claim)), None
    )


def _is_broadcastable(claim: LoopClaim) -> bool:
    return claim.fee_sats <= broadcast_limit_sats(_CLAIM_WEIGHT)


def next_fee_sats(
    offer: LoopOffer, locked: Locked, last: LoopClaim | None, height: int, wanted_sats: int
) -> int:
    """Return the fee to bid at this height, which is that of the `last` claim unless a replacement is due.

    A backend's estimate counts up to a tenth of the coin. Only blocks that pass take the fee further, up to half.
    """
    ladder = Ladder(_CLAIM_WEIGHT, max(CLAIM_VSIZE, locked.sats // 2))
    bid = None if last is None else Bid(last.fee_sats, height - last.height)
    fee_sats = ladder.next_sats(min(wanted_sats, locked.sats // 10), bid, offer.timeout - height)
    return fee_sats or min(ladder.cap_sats, last.fee_sats if last else CLAIM_VSIZE)


def claim_tx(coin: Outpoint, paid_sats: int, script: bytes) -> Tx:
    """Return the unsigned claim that pays `script`."""
    return Tx((Input(*coin, REPLACEABLE),), (Output(paid_sats, script),))
