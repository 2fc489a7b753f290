"""The figures about channels that a member and a client both read from a certified state."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from cluster.admin.control.channel_replies import (
    ChannelBook,
    ChannelDeadline,
    ChannelHealth,
    LateDuty,
    MemberHeard,
)
from lightning.forward_duties import FORWARD_GRACE_BLOCKS, undecided
from lightning.group import Group
from lightning.htlc_deadlines import EARLIER_BLOCKS, GRACE_BLOCKS, htlcs_in_flight, incoming_parts, overdue
from lightning.log.book_life import book_outlook
from lightning.log.closing_duty import locks_left
from lightning.log.queries import is_at_rest
from lightning.log.receiving import EXIT_BLOCKS
from lightning.log.returning import sure_members
from lightning.log.state import Channel, Stage, State
from policy.judging.lightning.exit_coins import exit_cost_sats, htlcs_cost_sats, missing_coin_sats

__all__ = [
    "books_of",
    "exit_height",
    "late_duty",
    "missing_sats",
    "nearest",
    "spare",
    "spare_for_updates",
    "spare_with_room",
]

UNSIGNED_BLOCKS, UNCONFIRMED_BLOCKS = 2, 12
"""How many blocks may pass a duty over before it is late: while nothing is signed, and after that."""


def exit_height(state: State, channel: Channel) -> int | None:
    """Return the height of the chain at which an HTLC makes the members exit, or None if there is none."""
    accepted = (each for each in state.accepted if any(part.channel == channel.id for part in each.parts))
    alone = replace(state, channels=(channel,), accepted=tuple(accepted))
    expiries = {htlc.expiry for htlc in htlcs_in_flight(channel)}
    offsets = (GRACE_BLOCKS, *(-EXIT_BLOCKS - blocks for blocks in EARLIER_BLOCKS))
    heights = sorted({expiry + blocks for expiry in expiries for blocks in offsets})
    # The members' own rule decides among the few heights. A node computes this in its main loop for every status.
    first = bisect_left(heights, True, key=lambda tip: bool(overdue(alone, tip)))
    forwarded = (it.expiry + FORWARD_GRACE_BLOCKS for it in undecided(state) if it.channel == channel.id)
    return min((*heights[first:], *forwarded), default=None)


def nearest(deadlines: Iterable[ChannelDeadline]) -> tuple[ChannelDeadline, ...]:
    """Return each channel's nearest deadline of each kind, the nearest first."""
    first: dict[tuple[str, str], ChannelDeadline] = {}
    for deadline in sorted(deadlines, key=lambda deadline: deadline.blocks):
        first.setdefault((deadline.channel, deadline.kind), deadline)
    return tuple(first.values())


def late_duty(channel: Channel, duty: str, blocks: int, *, is_signed: bool) -> Iterator[LateDuty]:
    """Yield the duty if `blocks`, the number of blocks that could have had its transaction, is too many."""
    if blocks >= (UNCONFIRMED_BLOCKS if is_signed else UNSIGNED_BLOCKS):
        yield LateDuty(channel.id.hex(), duty, blocks, is_signed)


def books_of(
    channels: Iterable[Channel], tip: int, locks_a_day: Mapping[bytes, int]
) -> tuple[ChannelBook, ...]:
    """Return what is left of the books of those channels that are funded."""
    funded = (channel for channel in channels if channel.stage is Stage.FUNDED)
    return tuple(
        ChannelBook(it.id.hex(), locks_left(it), book_outlook(it, tip, locks_a_day.get(it.id, 0)) or "")
        for it in funded
    )


def missing_sats(state: State, exits: Sequence[Channel], coins_sats: Iterable[int], fee_rate: int) -> int:
    """Return the amount of one more coin with which the wallet can pay for these exits and their open HTLCs."""
    needed = sum(exit_cost_sats(channel.proposal.limits.max_htlcs, fee_rate) for channel in exits)
    paid = (state.channel(part.channel) for part in incoming_parts(state))
    incoming = sum(channel is None or not is_at_rest(channel) for channel in paid)
    outgoing = sum(len(each.parts) for each in state.payments) + len(undecided(state))
    needed += htlcs_cost_sats(incoming, outgoing, fee_rate) if exits else 0
    return missing_coin_sats(needed, coins_sats)


def spare(members: Iterable[MemberHeard], need: int) -> int:
    """Return how many more members may fail before fewer than `need` take part. One that is unknown counts."""
    return sum(member.is_awake is not False and not member.trouble for member in members) - need


def spare_with_room(health: ChannelHealth, low_on_disk: Collection[str]) -> int | None:
    """Return `spare_for_updates` without the members on which no payment can count for lack of disk."""
    if health.spare_for_updates is None:
        return None
    roomy = (member for member in health.members if member.name not in low_on_disk)
    return min(health.spare_for_updates, spare(roomy, health.must_stay_on))


def spare_for_updates(
    members: Sequence[MemberHeard], group: Group, state: State, channels: Iterable[Channel]
) -> int:
    """Return how many more members may fail before a channel takes no update. One just back cannot vouch."""
    sure = ([members[i] for i in sure_members(group, state, channel)] for channel in channels)
    return min(spare(each, group.w) for each in (members, *sure))
