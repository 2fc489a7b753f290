"""Bounds the size of a state, such that a step which settles, fails, revokes or closes always fits.

A channel and an HTLC are charged the most that they can ever take when they enter, so only entering can be refused.
"""

from __future__ import annotations

from lightning.log.state import Channel, Stage, State
from lightning.log.tags import Tag
from lightning.log.updates import live_ids
from lightning.values import Refusal

MAX_ENTERED = 8_192
"""The most payments that a state remembers until their `last_height`."""

MAX_ACCEPTED_PARTS = 300

CHANNEL_BYTES, FUNDING_BYTES, HTLC_BYTES, USED_BYTES = 6_000, 4_100, 1_150, 36

MAX_CHARGED_BYTES = 520 * 1024
"""The rest of a state holds payments and accepted invoices, whose numbers are bounded."""

KEPT_FOR_PEERS_BYTES = 100 * 1024
"""What our own HTLCs leave free. Refusing a peer's HTLC stops its channel, and ours can wait."""


def charged_bytes(state: State) -> int:
    """Return the most that the channels of a state and their HTLCs can come to take."""
    return USED_BYTES * len(state.used_ids) + sum(map(_channel_bytes, state.channels))


def check_room(state: State, kept_bytes: int = 0) -> None:
    """Raise Refusal if a state that has just gained a channel or HTLCs could outgrow its limit."""
    if charged_bytes(state) + kept_bytes > MAX_CHARGED_BYTES:
        raise Refusal(Tag.HTLC_COUNT, "the wallet's channels hold too many HTLCs; wait until some have ended")


def _channel_bytes(channel: Channel) -> int:
    htlcs = len(live_ids(channel, is_ours=True)) + len(live_ids(channel, is_ours=False))
    may_have_inputs = channel.stage not in (Stage.FUNDED, Stage.CLOSED)
    return CHANNEL_BYTES + FUNDING_BYTES * may_have_inputs + HTLC_BYTES * htlcs
