"""The limits that all channels share before version 4 of the rules, where a whole state must fit one message.

A channel and an HTLC are charged the most that they can ever take when they enter, so only entering can be refused.
From version 4 on a channel's own limits bound it, and every check here passes.
"""

from __future__ import annotations

from collections.abc import Iterable

from lightning.log.state import (
    ISOLATION_RULES,
    MAX_PAYMENTS,
    OLD_MAX_PAYMENTS,
    PAYMENT_RULES,
    Channel,
    Stage,
    State,
)
from lightning.log.steps import Ack, Retirement
from lightning.log.tags import Tag
from lightning.log.updates import live_ids
from lightning.values import MAX_CHANNELS, OLD_MAX_CHANNELS, Refusal, encode

MAX_STATE_BYTES = 780 * 1024
"""A state, its certificate and an entry fit one message."""

MAX_WALLET_HTLCS = 300
"""The most HTLCs of peers in all channels together."""

MAX_ACCEPTED_PARTS = 300

CHANNEL_BYTES, FUNDING_BYTES, HTLC_BYTES, USED_BYTES = 6_000, 4_100, 1_150, 36

MAX_CHARGED_BYTES = 520 * 1024
"""The rest of a state holds payments and accepted invoices, whose numbers are bounded."""

KEPT_FOR_PEERS_BYTES = 100 * 1024
"""What our own HTLCs leave free. Refusing a peer's HTLC stops its channel, and ours can wait."""


def is_shared(state: State) -> bool:
    """Return True if these limits apply to a state."""
    return state.rules < ISOLATION_RULES


def max_channels(state: State) -> int:
    """Return how many channels the state's rules allow."""
    return OLD_MAX_CHANNELS if is_shared(state) else MAX_CHANNELS


def max_payments(state: State) -> int:
    """Return how many payments the state's rules allow."""
    return OLD_MAX_PAYMENTS if is_shared(state) else MAX_PAYMENTS


def check_listed(state: State, statements: Iterable[Ack | Retirement]) -> None:
    """Raise Refusal if a member lists more channels than all who follow this state can decode."""
    if any(len(each.listed) > max_channels(state) for each in statements):
        raise Refusal(Tag.LOG_CERTIFICATE, f"a member lists more than {max_channels(state)} channels")


def check_state(state: State) -> None:
    """Raise Refusal if the state is too large."""
    if is_shared(state) and (size := len(encode(state))) > MAX_STATE_BYTES:
        raise Refusal(Tag.LOG_STEP, f"the state has {size:,} bytes, and the limit is {MAX_STATE_BYTES:,}")


def check_accepted_room(state: State, more: int) -> None:
    """Raise Refusal unless so many more HTLCs can be accepted."""
    if is_shared(state) and more + sum(len(each.parts) for each in state.accepted) > MAX_ACCEPTED_PARTS:
        raise Refusal(Tag.HTLC_COUNT, f"the wallet holds at most {MAX_ACCEPTED_PARTS} accepted HTLCs")


def check_incoming_room(state: State) -> None:
    """Raise Refusal if a state that has just gained HTLCs of a peer has too many."""
    if not is_shared(state):
        return
    count = sum(len(live_ids(channel, is_ours=False)) for channel in state.channels)
    if count > MAX_WALLET_HTLCS:
        reason = f"the wallet's channels would have {count} HTLCs, and the limit is {MAX_WALLET_HTLCS}"
        raise Refusal(Tag.HTLC_COUNT, reason)
    if state.rules >= PAYMENT_RULES:
        check_room(state)


def charged_bytes(state: State) -> int:
    """Return the most that the channels of a state and their HTLCs can come to take."""
    return USED_BYTES * len(state.used_ids) + sum(map(_channel_bytes, state.channels))


def check_room(state: State, kept_bytes: int = 0) -> None:
    """Raise Refusal if a state that has just gained a channel or HTLCs could outgrow its limit."""
    if is_shared(state) and charged_bytes(state) + kept_bytes > MAX_CHARGED_BYTES:
        raise Refusal(Tag.HTLC_COUNT, "the wallet's channels hold too many HTLCs; wait until some have ended")


def _channel_bytes(channel: Channel) -> int:
    htlcs = len(live_ids(channel, is_ours=True)) + len(live_ids(channel, is_ours=False))
    may_have_inputs = channel.stage not in (Stage.FUNDED, Stage.CLOSED)
    return CHANNEL_BYTES + FUNDING_BYTES * may_have_inputs + HTLC_BYTES * htlcs
