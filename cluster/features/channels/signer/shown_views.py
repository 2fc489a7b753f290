"""Decides when a member needs what others show of the chain, and keeps one view for each of them.

Headers cost nothing on test networks, so the views are never merged: a false chain must not hide the real one.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from cluster.features.channels.protocol.chain import ChainOffer
from cluster.features.channels.signer.claiming import Claiming
from cluster.features.channels.signer.shown_chain import ShownChain, ShownHeaders
from cluster.protocol.machine.turn import Turn
from lightning.group import Group
from lightning.sightings import Sight

PATIENCE_MS = 10_000
"""How long a member's own view may lack something before it asks. Backends see a block some seconds apart."""

COORDINATOR = ChainOffer(2**32 - 1, has_backend=True)
"""What stands for a coordinator's offer. It states no tip, so it counts as ahead, and it serves only headers."""

Send = Callable[[bytes, object, bytes, Turn], None]
"""Sends a body with a session id to a fellow member or a coordinator."""


@dataclass(slots=True)
class _Source:
    """`made_of` has the inputs from which the member's view of this source was last built."""

    since_ms: int
    chain: ShownChain | None = None
    has_branches: bool = False
    made_of: tuple[object, ...] = ()
    second_scripts: Mapping[bytes, bytes] = field(default_factory=dict)
    tip: int = 0


class ShownViews:
    """`open_headers` returns a new chain on top of the member's own headers, or None if those cannot be read."""

    def __init__(
        self, group: Group, claiming: Claiming, send: Send, open_headers: Callable[[], ShownHeaders | None]
    ) -> None:
        self._group, self._claiming, self._send, self._open_headers = group, claiming, send, open_headers
        self._sources: dict[bytes, _Source] = {}
        self._by_oracles = False

    @property
    def tip(self) -> int:
        """The greatest height that a source has shown by valid headers, or 0."""
        return max((source.tip for source in self._sources.values()), default=0)

    def tick(self, offers: Mapping[bytes, ChainOffer], feerate: int, turn: Turn, *, by_oracles: bool) -> None:
        """Send the queries that are due, and update the member's views. `feerate` is the profile's."""
        if by_oracles != self._by_oracles:  # the member's own headers are now in another store
            self._by_oracles = by_oracles
            self.close()
        claiming, now_ms = self._claiming, turn.now.monotonic_ms
        outlook, watches = claiming.look(), claiming.chain_work().watches
        own = outlook.sight if outlook else Sight(0, 0, {})
        is_partial = outlook is None or not all(outlook.covers(watch.channel) for watch in watches)
        # Whoever serves the proofs can leave out a deposit, and a fellow may pay a fee with it.
        is_partial |= by_oracles and outlook is not None and outlook.needs_coins
        for key in {*offers, *self._sources}:
            offer, known = offers.get(key, ChainOffer()), self._sources.get(key)
            is_ahead = max(offer.tip, known.tip if known else 0) > own.tip
            if not watches or not (is_ahead or is_partial) or not (known or offer.has_backend):
                self._drop(key)
                continue
            source = self._sources.setdefault(key, _Source(now_ms))
            if offer.has_backend and now_ms - source.since_ms >= PATIENCE_MS:
                self._ask(key, source, offer, turn)
            self._show(key, source, own, feerate, is_partial=is_partial)

    def take(self, sender: bytes, session_id: bytes, body: object, turn: Turn) -> bool:
        """Take an answer. Return False if it is not to an open query."""
        source, now = self._sources.get(sender), turn.now
        if source is None or source.chain is None or not session_id or source.chain.awaited != session_id:
            return False
        source.chain.take(body, now.monotonic_ms, now.wall_ms // 1000, has_branches=source.has_branches)
        return True

    def close(self) -> None:
        """Forget all views."""
        for key in list(self._sources):
            self._drop(key)

    def _ask(self, key: bytes, source: _Source, offer: ChainOffer, turn: Turn) -> None:
        if source.chain is None:
            if (headers := self._open_headers()) is None:
                return
            source.chain = ShownChain(self._group, headers)
        source.has_branches = offer is not COORDINATOR
        if (query := source.chain.query(turn.now.monotonic_ms, has_branches=source.has_branches)) is not None:
            source.chain.awaited = turn.random()
            self._send(key, query, source.chain.awaited, turn)

    def _show(self, key: bytes, source: _Source, own: Sight, feerate: int, *, is_partial: bool) -> None:
        chain, watches = source.chain, self._claiming.chain_work().watches
        if chain is None:
            return
        made_of = chain.answers, own.tip, feerate, is_partial, watches, source.second_scripts
        sight = None
        if made_of != source.made_of:
            source.made_of, source.tip = made_of, _usable_tip(chain.headers, own.tip)
            if source.tip > own.tip or (source.tip and is_partial):
                # A frozen backend's rate is old too.
                sight = chain.sight(source.tip, max(feerate, own.feerate), watches, source.second_scripts)
            self._claiming.show(key, sight)
        source.second_scripts = self._claiming.shown_scripts(key)

    def _drop(self, key: bytes) -> None:
        if (source := self._sources.pop(key, None)) is not None and source.chain is not None:
            self._claiming.show(key, None)
            source.chain.headers.close()


def _usable_tip(headers: ShownHeaders, own_tip: int) -> int:
    """Return the height of a source's chain, or 0 if it is behind the member's own or a fork with less work."""
    headers.rebase()
    return headers.height if headers.height >= own_tip and headers.outweighs(own_tip) else 0
