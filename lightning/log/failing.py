"""Finds the HTLCs of ours that a peer has failed, and that still count against their payments or forwards."""

from __future__ import annotations

from lightning.log.capacity import is_small
from lightning.log.state import RULES, Channel, Forward, Part, Payment, State
from lightning.log.updates import live_ids


def failed_parts(state: State, channel: Channel) -> list[tuple[Part, Payment | Forward]]:
    """Return the open parts that no live commitment has. A settled part is not open, so the peer has failed them."""
    parts: list[tuple[Part, Payment | Forward]] = [
        (part, held.payment) for held in state.payments for part in held.parts if part.channel == channel.id
    ]
    parts += [(part, it.forward) for it in state.forwards for part in it.parts if part.channel == channel.id]
    live = live_ids(channel, is_ours=True) if parts else ()
    return [(part, payment) for part, payment in parts if part.id not in live]


def is_failed(state: State, channel: Channel, htlc_id: int) -> bool:
    """Return True if this HTLC of ours only waits for the fact that it is gone."""
    return any(part.id == htlc_id for part, _ in failed_parts(state, channel))


def needs_fact(state: State, part: Part) -> bool:
    """Return True if a failed part stays open, since the peer may have taken it from its revoked commitment.

    Under lower rules, members checked that before they acknowledged the revocation.
    """
    return state.rules >= RULES and not is_small(part.msat)


def paying_channels(state: State) -> list[Channel]:
    """Return the channels with open parts, those of forwards first and then those of the oldest payments."""
    ids = dict.fromkeys(part.channel for held in state.forwards + state.payments for part in held.parts)
    return list(filter(None, map(state.channel, ids)))
