"""Remembers when channels were funded and closed, so that a client which was off can date them."""

from __future__ import annotations

from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.protocol.accounts import ChannelDates
from cluster.features.channels.protocol.requests import MAX_SHOWN


class Dates:
    """Stores at most two small records for each channel."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet, self._shelf = wallet, wallet.shelves.add("channel-dates", ChannelDates)

    def follow(self, hosted: Hosted) -> None:
        """Store the time if a block has the channel's funding or its close for the first time."""
        if (view := hosted.note.view) is None or not view.funding_height:
            return
        now_ms, known = self._wallet.context.turn.now.wall_ms, self._shelf.open.get(hosted.id)
        if known is None or (view.closing_height and not known.closed_ms):
            funded_ms = now_ms if known is None else known.funded_ms
            dates = ChannelDates(hosted.id, funded_ms, now_ms if view.closing_height else 0)
            self._shelf.put(dates, hosted.id, is_open=True)

    def shown(self) -> tuple[ChannelDates, ...]:
        """Return those of the channels that a status lists."""
        return tuple(filter(None, map(self._shelf.open.get, self._wallet.records.notes)))[-MAX_SHOWN:]
