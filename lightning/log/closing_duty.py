"""Says when a channel must close although nobody has asked for it, and how long it may try with the peer.

Each `Reason` is read from a certified state and never goes away, so an old state shows none that is false.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import StrEnum

from lightning.group import Group
from lightning.log.capacity import is_book_low
from lightning.log.mutual import is_quiet
from lightning.log.receiving import REACH_BLOCKS, blocks_needed
from lightning.log.returning import sure_members
from lightning.log.sessions import terms_of
from lightning.log.state import Channel, Stage, State

MUTUAL_BLOCKS = 288
"""How long a channel may take to end its HTLCs and close together with the peer."""

STUCK_BLOCKS = 6
"""How long a channel that can take no further commitment waits for an update that is under way."""

LAST_LOCKS = 16
"""With so few locks left, a book is nearly empty."""

CLOSE_WEIGHT = 616
"""The weight of a mutual close with two Taproot outputs."""

MAX_CLOSE_FEERATE = 12_500
"""The most, in sat per 1,000 weight, that a close pays if no client has named its fee."""

RENEW = "replace it with `assent channel renew ID`"


class Reason(StrEnum):
    """Why a channel closes by itself. The values complete "the channel closes because"."""

    BOOK_LOW = "its book is nearly used up"
    UNVOUCHED = "too few members vouched for its last update"
    RESTORED = "a member was restored, and the others are too few to vouch for its updates"


def locks_left(channel: Channel) -> int:
    """Return how many exit locks the channel's book has left. Each commitment takes one, so they run out first."""
    return (1 << channel.proposal.book.bits) - channel.next_signers.exit_lock.number


def reason_to_close(group: Group, state: State, channel: Channel) -> Reason | None:
    """Return why a channel of a certified state must close, or None."""
    if channel.stage is not Stage.FUNDED:
        return None
    if channel.must_close:
        return Reason.UNVOUCHED
    if state.returns and len(sure_members(group, state, channel)) < group.w:
        return Reason.RESTORED
    return Reason.BOOK_LOW if is_book_low(channel) else None


def blocks_until_forced(reason: Reason, channel: Channel) -> int:
    """Return for how many blocks after it first sees the reason a member leaves the close to the host and the peer."""
    if locks_left(channel) <= LAST_LOCKS:
        return 0
    # Such a channel can end no HTLC, and its peer closes nothing while we owe it a revocation.
    is_stuck = reason is not Reason.BOOK_LOW and (len(channel.ours) > 1 or not is_quiet(channel))
    return STUCK_BLOCKS if is_stuck else MUTUAL_BLOCKS


def without_preimage(group: Group, state: State, tip: int, is_known: Callable[[bytes], bool]) -> set[bytes]:
    """Return the open channels with an accepted HTLC whose preimage members now refuse to open, for good.

    That HTLC can be neither settled nor failed. An old state can show this falsely, since the preimage may be newer.
    """
    locked = [
        each for each in state.accepted if not each.preimage and not is_known(each.invoice.payment_hash)
    ]
    funded = {channel.id for channel in state.channels if channel.stage is Stage.FUNDED} if locked else set()
    return funded.intersection(
        part.channel
        for each in locked
        if any(part.channel not in funded or part.expiry - tip < blocks_needed(group) for part in each.parts)
        for part in each.parts
    )


def preimage_blocks(group: Group) -> int:
    """Return for how many blocks after such a refusal openings that were given in time may still arrive."""
    return REACH_BLOCKS * group.t


def max_close_fee_sats(channel: Channel) -> int:
    """Return the most that our offer may pay without a client's request. It leaves us half of what is above dust."""
    feerate = min(MAX_CLOSE_FEERATE, channel.proposal.bounds.max_feerate)
    spare_sats = channel.ours[-1].balances.ours_msat // 1000 - terms_of(channel).ours.limits.dust_sats
    return max(0, min(feerate * CLOSE_WEIGHT // 1000, spare_sats // 2))
