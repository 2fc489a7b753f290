"""Slows down the peers' commitments that pay nothing, since each takes a lock of the channel's book.

A channel may take a burst of them at once, and earns one back every 20 s.
"""

from __future__ import annotations

from collections.abc import Iterator

from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.peers import Talk
from cluster.features.channels.host.receiving.receiving import Receiver
from cluster.features.channels.host.updating.updates import Removal
from lightning.log import queries
from lightning.log.forward_queries import waiting_for
from lightning.log.receiving import accepted_ids
from lightning.log.state import Add, Channel, Fail, SetFee, Settle, State

PACE_MS = 20_000
"""lnd gives up a connection on which it has waited 60 s for a revocation."""

BURST_SHARE = 64

MAX_PASSES = 6
"""How many commitments one reason lets through. A peer could keep a reason alive, by never signing or revoking."""

_MAX_REASONS = 8_192

_LOOK_MS = 1_000
"""How often a waiting commitment is looked at, since a reason may arise outside its channel."""

_Reason = tuple[str, int | bytes]


def burst_of(channel: Channel) -> int:
    """Return how many commitments that pay nothing a channel takes without a wait."""
    return (1 << channel.proposal.book.bits) // BURST_SHARE


class Probes:
    """The bursts of one wallet's channels. They are stored, so neither a reconnection nor a restart refills one."""

    def __init__(self, wallet: WalletParts, receiver: Receiver) -> None:
        self._wallet, self._receiver = wallet, receiver
        self._full_at_ms = wallet.shelves.add("bursts", int)
        """By channel, the wall time at which its burst is whole again."""
        self._admitted: dict[bytes, int] = {}
        self._settled_at: dict[bytes, int] = {}
        """By channel, the height of our last `sign` with a settle."""
        self._passes: dict[tuple[bytes, _Reason], int] = {}

    def admits(self, hosted: Hosted, talk: Talk) -> bool:
        """Return True if the commitment that is the peer's next message may be taken now, and count it once."""
        number = queries.next_number(hosted.channel)
        if self._admitted.get(hosted.id) != number:
            has_reason = any(self._pass(hosted.id, reason) for reason in self._reasons(hosted, talk))
            if not has_reason and not self._charge(hosted.channel):
                return False
            self._admitted[hosted.id] = number
        return True

    def _charge(self, channel: Channel) -> bool:
        """Take one commitment from the channel's burst, or else ask for a later turn and return False."""
        context, shelf, state = self._wallet.context, self._full_at_ms, self._wallet.records.state
        if channel.id not in shelf.open and (gone := [key for key in shelf.open if not state.channel(key)]):
            shelf.drop(*gone)
        wall_ms, burst_ms = context.turn.now.wall_ms, PACE_MS * burst_of(channel)
        used_ms = max(0, shelf.open.get(channel.id, 0) - wall_ms)
        if (wait_ms := used_ms + PACE_MS - burst_ms) <= 0:
            shelf.put(wall_ms + used_ms + PACE_MS, channel.id, is_open=True)
            return True
        if used_ms > burst_ms:  # the clock was set back
            shelf.put(wall_ms + burst_ms, channel.id, is_open=True)
        context.wake_by(context.now_ms + min(wait_ms, _LOOK_MS))
        return False

    def _pass(self, channel_id: bytes, reason: _Reason) -> bool:
        used = self._passes.get((channel_id, reason), 0)
        if used >= MAX_PASSES:
            return False
        self._passes[channel_id, reason] = used + 1
        if len(self._passes) > _MAX_REASONS:
            del self._passes[next(iter(self._passes))]
        return True

    def _reasons(self, hosted: Hosted, talk: Talk) -> Iterator[_Reason]:
        """Yield what would be held up by a wait, the cheapest to find first."""
        channel, state = hosted.channel, self._wallet.records.state
        if any(isinstance(update, Settle) for update in (*channel.acked, *channel.signed)):
            self._settled_at[channel.id] = channel.signed_at
        yield from _our_updates(channel)
        yield from (("ended", htlc_id) for htlc_id in _ended_ids(channel, talk))
        # All invoices and forwards are one reason until one is paid, since a peer has any number for nothing.
        if any(self._receiver.expected(hosted)):
            yield "invoice", self._settled_at.get(channel.id, 0)
        yield from (("accepted", htlc_id) for htlc_id in accepted_ids(state, channel.id))
        yield from (("accepted", key) for key, it in state.forwards_from(channel.id).items() if it.preimage)
        # Otherwise we can add HTLCs during the wait, and those end it.
        if not queries.may_sign(channel) and queries.spendable_msat(channel):
            yield from (("payment", payment_id) for payment_id in _unsent_ids(state))
            if waiting_for(state, channel.id):
                yield "forward", channel.signed_at
        if hosted.is_ending:
            yield "close", int(hosted.note.is_shut_down)


def _our_updates(channel: Channel) -> Iterator[_Reason]:
    for update in (*channel.acked, *channel.signed):
        match update:
            case Add():
                yield "added", update.htlc.id
            case Settle():
                yield "settled", update.id
            case SetFee():
                yield "rate", channel.signed_at


def _ended_ids(channel: Channel, talk: Talk) -> Iterator[int]:
    """Yield the ids of our HTLCs whose removal by the peer is under way, signed or not."""
    for update in (*talk.updates, *channel.taken, *channel.returned):
        if isinstance(update, Fail | Settle):
            yield update.id
    ours = {htlc.id for htlc in channel.ours[-1].balances.htlcs if htlc.is_ours}
    yield from (message.id for message in talk.inbox if isinstance(message, Removal) and message.id in ours)


def _unsent_ids(state: State) -> Iterator[bytes]:
    for held in state.payments:
        if (
            held.is_approved
            and not held.preimage
            and sum(part.msat for part in held.parts) < held.payment.msat
        ):
            yield held.payment.id
