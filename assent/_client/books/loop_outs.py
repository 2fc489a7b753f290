"""Books a loop out as a transfer with a cost.

Its payment costs the channels only the fees. The locked coins count as in flight until the wallet has the claim.
"""

from __future__ import annotations

from collections.abc import Iterator

from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import all_loops, unbooked_loops
from cluster.protocol.records.client.loop_outs import LoopClaim, LoopOutRecord

__all__ = ["claim_transfers", "in_transit_msat"]


def claim_transfers(ledger: Ledger) -> Iterator[tuple[LoopOutRecord, LoopClaim, int]]:
    """Yield each claim that the balance counts, with its loop out and the sats that it takes from the channels."""
    for loop in all_loops(ledger.book):
        # If the provider has locked several coins, all but the largest are a gift.
        for rank, claim in enumerate(sorted(_counted(ledger, loop), key=lambda claim: -claim.sats)):
            yield loop, claim, 0 if rank else _moved_sats(ledger, loop)


def in_transit_msat(ledger: Ledger) -> int:
    """Return what is neither in the channels' accounts nor among the coins, less what is in both."""
    return 1000 * sum(
        _moved_sats(ledger, loop) * ((has_left and not loop.failure) - bool(_counted(ledger, loop)))
        for has_left in (False, True)
        for loop in unbooked_loops(ledger.book, has_left=has_left)
    )


def _counted(ledger: Ledger, loop: LoopOutRecord) -> list[LoopClaim]:
    query = "SELECT 1 FROM tx WHERE txid = ? AND txid NOT IN uncounted"
    return list({claim.txid: claim for claim in loop.claims if ledger.book.rows(query, claim.txid)}.values())


def _moved_sats(ledger: Ledger, loop: LoopOutRecord) -> int:
    """Return the agreed amount on the chain, or 0 if the provider has let its payment fail."""
    channel = ledger.index.channels.load(loop.payment)
    return 0 if channel is None or channel.sent_msat == 0 else loop.offer.lockup_sats
