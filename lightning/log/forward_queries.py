"""What a host asks before it enters a forward or adds its HTLC. No member needs this."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from lightning.log import fee_rates, forwarding, queries, receiving
from lightning.log.state import MAX_FORWARDS, Forward, ForwardStage, Part, State
from lightning.log.tags import Tag
from lightning.terms import Htlc
from lightning.values import Refusal

PAIR_PLACES, PEER_PLACES = MAX_FORWARDS // 2, MAX_FORWARDS - 2
"""The most forwards between two peers, and with one peer. Whatever one peer holds, any two others have two places."""


def forward_of(state: State, source: bytes, htlc: Htlc, channel_id: bytes, msat: int, expiry: int) -> Forward:
    """Return the forward of an HTLC of the channel `source`, for the entry that `state` has begun."""
    incoming = Part(source, htlc.id, htlc.msat, htlc.expiry)
    return Forward(htlc.payment_hash, incoming, channel_id, msat, expiry, state.height)


def waiting_for(state: State, channel_id: bytes) -> list[Forward]:
    """Return the forwards that have yet to get their HTLC in this channel, oldest first."""
    waiting = (held.forward for held in state.forwards if held.stage is ForwardStage.WAITING)
    return [forward for forward in waiting if forward.channel == channel_id]


def has_place(state: State, forward: Forward, listed: Iterable[bytes]) -> bool:
    """Return True if a new forward has a place, and leaves some to the other peers of the `listed` channels."""
    if len(state.forwards) >= MAX_FORWARDS:
        return False
    pair, taken = (
        _peers(state, forward.channels),
        [_peers(state, it.forward.channels) for it in state.forwards],
    )
    if _peers(state, listed) <= pair:
        return True
    return taken.count(pair) < PAIR_PLACES and all(
        sum(peer in it for it in taken) < PEER_PLACES for peer in pair
    )


def check_may_forward(state: State, forward: Forward) -> None:
    """Raise Refusal unless the entry that `state` has begun takes the forward, and both channels can carry it."""
    before = [other.msat for other in waiting_for(state, forward.channel)]
    check_may_add(forwarding.start(state, forward), forward, before)


def check_may_add(state: State, forward: Forward, beside_msat: Sequence[int] = ()) -> None:
    """Raise Refusal unless the next `sign` can add a forward beside other HTLCs, and we could settle it off chain."""
    forwarding.waiting(state, forward.id)
    source, channel = (receiving.active_channel(state, each) for each in forward.channels)
    if queries.is_book_low(source):
        raise Refusal(Tag.BOOK_USED_UP, "the incoming channel's book is nearly used up", "close the channel")
    if refusal := fee_rates.excess(source):
        raise refusal
    queries.check_room(state, channel, [*beside_msat, forward.msat])


def _peers(state: State, channel_ids: Iterable[bytes]) -> set[bytes]:
    return {channel.proposal.peer for channel in map(state.channel, channel_ids) if channel}
