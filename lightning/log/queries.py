"""What a host needs to know of a channel in order to propose the next step, or to resume a connection."""

from __future__ import annotations

from enum import StrEnum

from lightning.log.state import Channel, Fail, Stage, State
from lightning.log.tags import Tag
from lightning.log.updates import BADONION, irrevocable_incoming
from lightning.values import Refusal

LOW_BOOK_LOCKS = 256
INVALID_ONION_KEY = BADONION | 0x4000 | 6
"""The failure code (BOLT 4) for an HTLC whose onion we do not read."""


class Resend(StrEnum):
    """A message that the peer has missed."""

    REVOCATION = "revoke_and_ack"
    COMMITMENT = "commitment_signed"
    """It follows the updates in `Channel.signed`."""


def next_number(channel: Channel) -> int:
    """Return the number of our next commitment, which is `next_commitment_number` in `channel_reestablish`."""
    return channel.ours[-1].number + 1 if channel.ours else 0


def may_sign(channel: Channel) -> bool:
    """Return True if the peer's commitment may be replaced now."""
    return channel.stage is Stage.FUNDED and not channel.must_close and len(channel.theirs) == 1


def fails_due(channel: Channel) -> tuple[Fail, ...]:
    """Return the updates for a `sign` that fails every HTLC which can be failed."""
    return tuple(Fail(htlc.id, INVALID_ONION_KEY) for htlc in irrevocable_incoming(channel))


def is_sign_due(channel: Channel) -> bool:
    """Return True if a `sign` is allowed, and the peer's commitment lacks its updates or our fails."""
    return may_sign(channel) and bool(channel.taken or irrevocable_incoming(channel))


def has_uncounted_revocation(state: State) -> bool:
    """Return True if the last entry revoked a commitment of ours, so that another, even empty, should follow."""
    return any(len(channel.ours) == 2 and not channel.must_close for channel in state.channels)


def is_book_low(channel: Channel) -> bool:
    """Return True if the channel should close before its book is used up. Exit locks run out first."""
    return (1 << channel.proposal.book.bits) - channel.next_signers.exit_lock.number <= LOW_BOOK_LOCKS


def to_resend(channel: Channel, next_commitment: int, next_revocation: int) -> tuple[Resend, ...]:
    """Return what the numbers of the peer's `channel_reestablish` show it has missed, in the original order.

    Raises:
        Refusal: the numbers show that one side has lost its state.
    """
    if not channel.ours or not channel.theirs:
        raise Refusal(Tag.LOG_STEP, "the channel's first commitments are not signed")
    lost_revocations = channel.ours[-1].number - next_revocation
    lost_commitments = channel.theirs[-1].number + 1 - next_commitment
    if lost_revocations not in (0, 1) or not 0 <= lost_commitments < len(channel.theirs):
        reason = f"the peer expects commitment {next_commitment} and revocation {next_revocation}"
        raise Refusal(Tag.COMMITMENT, f"{reason}, so one side has lost its state")
    revocation, commitment = (Resend.REVOCATION,) * lost_revocations, (Resend.COMMITMENT,) * lost_commitments
    return commitment + revocation if channel.took_last else revocation + commitment
