"""Tells a client which of its invoices only a jammed channel can pay, before they take any place at the host."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.paying import planning
from cluster.features.channels.host.paying.lines import Lines
from cluster.features.channels.protocol.clients.payments import AskQuote
from cluster.protocol.machine.pacing import rate_limits
from lightning.routing.finding import FirstHop, find_routes
from lightning.routing.learning import Failed

_MOST_MS, _EVERY_MS, _WORK_PER_MS = 500, 3, 1_600
"""A client's searches take about half a second at once, and then a third of the host's time."""


class Screening:
    """It stores nothing and asks no member."""

    def __init__(self, wallet: WalletParts, lines: Lines) -> None:
        self._wallet, self._lines, self._allowances = wallet, lines, rate_limits(_MOST_MS, _EVERY_MS)

    def needs(self, client: bytes, asked: Sequence[AskQuote], jammed: Collection[bytes]) -> tuple[bytes, ...]:
        """Return the jammed channel that each invoice needs, or b"". Stop when the client's allowance is used."""
        wallet, now_ms = self._wallet, self._wallet.context.now_ms
        if not jammed:
            return (b"",) * len(asked)
        if not self._allowances[client].has_left(now_ms):
            return ()
        hoped, found = planning.hoped_for(wallet, wallet.records.state), []
        others = [self._soon(hop) for hop in hoped if hop.channel_id not in jammed]
        for each in asked:
            failed = Failed()
            used = [] if self._channels(each, others, failed) else self._channels(each, hoped, failed)
            found.append(next((channel_id for channel_id in used if channel_id in jammed), b""))
            self._allowances[client].use(1 + failed.work // _WORK_PER_MS, now_ms)
            if not self._allowances[client].has_left(now_ms):
                break
        return tuple(found)

    def _soon(self, hoped: FirstHop) -> FirstHop:
        """Return what a channel can take soon. It may be stuck although its payments wait for another."""
        hosted = self._wallet.channels[hoped.channel_id]
        if not self._lines.is_slow(hosted.id, self._wallet.context.now_ms, payments=1):
            return hoped
        return planning.first_hop(hosted.channel) if hosted.takes_htlcs else hoped._replace(slots=0)

    def _channels(self, asked: AskQuote, hops: Sequence[FirstHop], failed: Failed) -> list[bytes]:
        # Whatever is wrong with one invoice ends its own payment, and must not keep back the answer for others.
        with suppress(Exception):
            routes = find_routes(
                self._wallet.context.graph, planning.wish_of(self._wallet, asked), hops, failed
            )
            return [route.channel_id for route in routes]
        return []
