"""What is ours in a channel, for the accounts of clients."""

from __future__ import annotations

from lightning.log.state import Channel, State
from lightning.values import Bytes32, Msat, Value


class Settlement(Value, frozen=True):
    """The host's unverified account of what the state does not say about a closed channel.

    `claimed_msat` is what our HTLCs have paid out on chain. The other sums are from the last state with the channel.
    """

    channel: Bytes32
    push_msat: Msat
    held_msat: Msat
    claimed_msat: Msat


def held_msat(state: State, channel: Channel) -> int:
    """Return our balance before a commitment's fee, with our own HTLCs and those of invoices that are paid."""
    balances = channel.ours[-1].balances
    parts = (part for accepted in state.accepted if accepted.preimage for part in accepted.parts)
    paid = {part.id for part in parts if part.channel == channel.id}
    return balances.ours_msat + sum(htlc.msat for htlc in balances.htlcs if htlc.is_ours or htlc.id in paid)
