"""What is ours in a channel, for the accounts of clients."""

from __future__ import annotations

from collections.abc import Container
from typing import Annotated

from msgspec import Meta

from lightning.log.state import MAX_FORWARDS, Channel, Forward, Forwarding, ForwardStage, State
from lightning.values import U63, Bytes32, Msat, Value

ForwardIds = Annotated[tuple[Bytes32, ...], Meta(max_length=MAX_FORWARDS)]


class Settlement(Value, frozen=True):
    """The host's unverified account of what the state does not say about a closed channel.

    `claimed_msat` is what our HTLCs have paid out on chain. The other sums are from the last state with the channel.
    """

    channel: Bytes32
    push_msat: Msat
    held_msat: Msat
    claimed_msat: Msat


class ChannelDates(Value, frozen=True):
    """When the host first saw a channel's funding in a block, and its close. These Unix times are unverified."""

    channel: Bytes32
    funded_ms: U63
    closed_ms: U63 = 0


class ForwardEnd(Value, frozen=True):
    """A forward that has left the log after it moved money. It earned its fee if both HTLCs were paid."""

    forward: Forward
    at_ms: U63
    is_received: bool = True
    is_sent: bool = True

    @property
    def msat(self) -> int:
        """Its effect on what is ours."""
        return self.is_received * self.forward.incoming.msat - self.is_sent * self.forward.msat


class ForwardCursor(Value, frozen=True):
    """The place in a host's list after `count` forwards. They sum to `msat`, and the last has the id `last`."""

    count: U63 = 0
    msat: Annotated[int, Meta(ge=-(2**61), le=2**61)] = 0
    last: Annotated[bytes, Meta(max_length=32)] = b""


class ForwardAccount(Value, frozen=True):
    """The unverified end of a host's list, and the state's forwards whose incoming HTLC the peer has taken back."""

    host: Bytes32
    end: ForwardCursor = ForwardCursor()
    missed: ForwardIds = ()


def as_it_stands(held: Forwarding, missed: Container[bytes]) -> ForwardEnd:
    """Return how a forward of the state counts for now. As for a payment, a preimage makes our open HTLC count."""
    is_known = held.preimage is not None
    is_sent = held.stage is ForwardStage.PAID or (is_known and held.stage is ForwardStage.ADDED)
    return ForwardEnd(held.forward, 0, is_known and held.forward.id not in missed, is_sent)


def held_msat(state: State, channel: Channel, missed: Container[bytes] = ()) -> int:
    """Return our balance before a commitment's fee, with our own HTLCs and those of paid invoices and forwards."""
    balances = channel.ours[-1].balances
    parts = (part for accepted in state.accepted if accepted.preimage for part in accepted.parts)
    paid = {part.id for part in parts if part.channel == channel.id}
    forwarded = state.forwards_from(channel.id).items()
    paid.update(htlc_id for htlc_id, held in forwarded if as_it_stands(held, missed).is_received)
    return balances.ours_msat + sum(htlc.msat for htlc in balances.htlcs if htlc.is_ours or htlc.id in paid)
