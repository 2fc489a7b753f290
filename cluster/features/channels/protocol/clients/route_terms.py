"""What a payer must know to route through us: our short id for each channel, our fee and our delta."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from hashlib import sha256

from cluster.features.channels.protocol.members.forwards import ForwardTerms
from lightning.invoices import Hint
from lightning.log.forwarding import DELTA_BLOCKS

_FIRST_ALIAS, _ALIASES = 16_000_000 << 40, 250_000 << 40
"""The range of lnd's aliases, in which no announced channel lies."""

_MAX_U32 = 2**32 - 1


@lru_cache(1_024)
def own_alias(channel_id: bytes) -> int:
    """Return the short id by which an onion names a channel to us. No peer, reorganisation or new host changes it."""
    return _FIRST_ALIAS + int.from_bytes(sha256(b"assent/channel/alias" + channel_id).digest()) % _ALIASES


def own_hop(node_id: bytes, channel_id: bytes, terms: Sequence[ForwardTerms], w: int) -> Hint | None:
    """Return our hop into a channel, or None unless w of the members' `terms` list it.

    Its fee is the lowest that w members accept.
    """
    fees = [(it.fee_sats, it.fee_share) for it in terms if it.rule.range_of(channel_id)]
    offers = sorted((share, sats) for sats, _ in fees for _, share in fees)
    for share, sats in offers:
        if sum(least_sats <= sats and least_share <= share for least_sats, least_share in fees) >= w:
            fee = min(1000 * sats, _MAX_U32), min(100 * share, _MAX_U32)
            return Hint(node_id, own_alias(channel_id), *fee, DELTA_BLOCKS)
    return None
