"""What the whole wallet needs for being paid: members with disk space and a view, and coins for forced closes.

Accepting an HTLC and announcing what can be received both take the facts for `receiving_stop` from here.
"""

from __future__ import annotations

from collections.abc import Collection, Set

from msgspec.structs import replace

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.troubles import shown
from cluster.features.channels.protocol.clients.channel_facts import ChannelFacts
from lightning.log.capacity import is_small
from lightning.log.queries import receivable_msat
from lightning.log.receiving import deadlines_of, exits_at_once
from lightning.log.state import State

SLOW_PEER_MS = 5_000
"""A peer that owes an answer for this long may never settle."""


class Means:
    """The wallet's means in one state, by the members' present reports. It counts coins as `PreimageOpener` does.

    Attributes:
        bound: the channels that keep coins for an invoice which will not be settled in a moment.
        of_members: the facts that hold for all channels.
    """

    def __init__(self, wallet: WalletParts, state: State) -> None:
        members = wallet.members
        self._wallet, self._state = wallet, state
        self._covered = members.channels_covered()
        past_coins = members.past_coins() if state.accepted else ()
        self._deadlines = deadlines_of(state.accepted, past_coins)
        paid = {part.channel for each in state.accepted for part in each.parts}
        stalled = {key for key in paid if not self._is_ready(key)}
        unsettled = (each for each in state.accepted if any(part.channel in stalled for part in each.parts))
        self.bound = {key for key, _ in deadlines_of(unsettled, past_coins)}
        hindered = (wallet.channels.get(key) for key in self.bound & stalled)
        self._may_settle = any(each is not None and not each.is_ending for each in hindered)
        silence, no_room, no_view = members.silence(), members.lacking_room(), members.lacking_view()
        self.of_members = ChannelFacts(
            silence=None if silence is None else shown(silence),
            no_room=None if no_room is None else shown(no_room),
            no_view=None if no_view is None else shown(no_view),
            is_view_awaited=no_view is not None and members.is_view_awaited(),
        )

    def added_to(self, facts: ChannelFacts, *, lacks_coins: bool) -> ChannelFacts:
        """Return a channel's own facts together with the wallet's."""
        shared = self.of_members
        return replace(
            facts,
            silence=shared.silence,
            no_room=shared.no_room,
            no_view=shared.no_view,
            is_view_awaited=shared.is_view_awaited,
            lacks_coins=lacks_coins,
            are_coins_bound=lacks_coins and bool(self.bound),
            are_coins_awaited=lacks_coins and self._may_settle,
        )

    def covers(self, channels: Set[bytes]) -> bool:
        """Return False if the coins are known not to suffice for large HTLCs in all of these channels."""
        return self._covered is None or len(self.bound | channels) <= self._covered

    def uncovered(self) -> Collection[bytes]:
        """Return the channels without coins, if those serve first the ready ones that can receive most."""
        channels = self._state.channels
        if self.covers({each.id for each in channels}):
            return ()
        inbound_msat = {each.id: msat for each in channels if (msat := receivable_msat(each))}
        if is_small(sum(inbound_msat.values())):
            return ()
        covered = set[bytes]()
        for key in sorted(inbound_msat, key=lambda key: (not self._is_ready(key), -inbound_msat[key])):
            if self.covers(covered | {key}):
                covered.add(key)
        return inbound_msat.keys() - covered

    def take(self, new: Set[tuple[bytes, int]]) -> int | None:
        """Count large HTLCs, by channel and expiry, or return how many channels the coins serve if all are in use."""
        deadlines, covered = self._deadlines | new, self._covered or 0
        if new and len({key for key, _ in deadlines}) > covered:
            return covered
        if exits_at_once(deadlines, new) > (most := self._wallet.members.exits_in_time()):
            return most
        self._deadlines = deadlines
        return None

    def _is_ready(self, channel_id: bytes) -> bool:
        hosted = self._wallet.channels.get(channel_id)
        return hosted is not None and hosted.takes_htlcs and hosted.unanswered_ms < SLOW_PEER_MS
