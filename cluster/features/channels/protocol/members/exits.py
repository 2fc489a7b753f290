"""What the leader of an exit needs, whether it is a coordinator or a member: one lock for all, and its secret."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping

from cluster.features.channels.protocol.members.orders import ExitOpening
from frost.locks import unlock
from lightning.book import Purpose
from lightning.group import Group
from lightning.log.sessions import exit_tx, label_of
from lightning.log.state import Channel
from lightning.log.steps import Entry, Take

HELD_REASON = (
    "a payment expired while members were off, so they do not close by force: their state may be an old copy"
)
HELD_ADVICE = "bring the peer back, or close with --force only if no machine was restored from a copy"
"""What members, coordinators and clients say of an exit that is held back."""


def latest_take(channel_id: bytes, entries: Iterable[Entry | None]) -> Entry | None:
    """Return the entry that takes the channel's commitment with the latest exit lock, if any takes one."""
    takes = [
        (step.next_signers.exit_lock.lock.number, entry)
        for entry in entries
        if entry is not None
        for step in entry.steps
        if isinstance(step, Take) and step.offered.channel == channel_id
    ]
    return max(takes, key=lambda take: take[0])[1] if takes else None


def complete_exit(group: Group, channel: Channel, replies: Mapping[int, ExitOpening]) -> bytes | None:
    """Return our signed commitment, or None unless t of the replies, by member, open one lock."""
    named = Counter(reply.commitment for reply in replies.values())
    for commitment in (*(each for each, count in named.items() if count > group.f), *channel.ours):
        # Rival entries can hold one commitment with different signatures for its HTLCs, so only the lock must match.
        lock = commitment.signers.exit_lock
        openings = {
            i: reply.point for i, reply in replies.items() if reply.commitment.signers.exit_lock == lock
        }
        secret = unlock(group.t, openings, lock.data, label_of(group, channel, Purpose.EXIT, lock))
        if secret is not None:
            return exit_tx(group, channel, commitment, secret).to_bytes()
    return None
