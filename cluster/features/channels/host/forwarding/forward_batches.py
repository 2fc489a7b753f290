"""Keeps a burst of forwards between two channels in full batches.

A batch needs five entries and signs every waiting HTLC again, whatever its size. If each free place were filled at
once, a burst that began with a small batch would stay split until its end.
"""

from __future__ import annotations

from collections.abc import Sequence

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.receiving.hints import Hints
from cluster.features.channels.host.receiving.receiving import Passing
from lightning.log.state import MAX_FORWARDS, Add, Channel, ForwardStage, Settle, State
from lightning.log.validator import known_channel
from lightning.wire import messages as wire

WAIT_MS = 1_000
"""How long a batch waits for the one before it, or for its remaining HTLCs."""

OLD_MS = 5_000
"""An HTLC of this age takes any free place."""


class Batches:
    """Decides which HTLCs wait although there may be a place."""

    def __init__(self, wallet: WalletParts, hints: Hints) -> None:
        self._wallet, self._hints = wallet, hints
        self._entered_ms: dict[bytes, int] = {}
        self._delayed: set[tuple[bytes, int]] = set()
        self._targets: set[bytes | None] = set()
        self._settled: dict[bytes, tuple[int, int]] = {}
        """By channel, the number of the peer's newest commitment, and since when the next one has waited."""

    def held_back(self, state: State, passing: Sequence[Passing]) -> set[tuple[bytes, int]]:
        """Return the keys of the HTLCs that should wait. `passing` has the oldest first."""
        now_ms, routes = self._wallet.context.now_ms, {(it.key[0], it.onward.scid) for it in passing}
        ids = (held.forward.id for held in state.forwards)
        self._entered_ms = {key: self._entered_ms.get(key, now_ms) for key in ids}
        self._targets = {self._hints.channel_named(scid) for _, scid in routes}
        self._targets.update(it.forward.channel for it in state.forwards if it.stage is ForwardStage.WAITING)
        self._settled = {key: it for key, it in self._settled.items() if key in self._targets}
        keys = {it.key for it in passing}
        # Later HTLCs of another route would take the free places, and their payee could keep them.
        waits = len(routes) == 1 and self._waits(state, passing)
        self._delayed = keys if waits else self._delayed & keys
        return keys if waits else set()

    def extra_ms(self, passing: Passing) -> int:
        """Return how much longer an HTLC may wait for a place, since batching has used some of its time."""
        return OLD_MS if passing.key in self._delayed else 0

    def delays_sign(self, channel: Channel) -> bool:
        """Return True if a `sign` that would only confirm the peer's settles should wait for the next batch."""
        if channel.id not in self._targets or {type(it) for it in channel.taken} != {Settle}:
            return False
        now_ms, number = self._wallet.context.now_ms, channel.theirs[-1].number
        if (known := self._settled.get(channel.id)) is None or known[0] != number:
            known = self._settled[channel.id] = number, now_ms
        return now_ms - known[1] < WAIT_MS

    def _waits(self, state: State, queue: Sequence[Passing]) -> bool:
        (source, _), _, onward, since_ms = queue[0]
        now_ms, route = self._wallet.context.now_ms, (source, self._hints.channel_named(onward.scid))
        free = MAX_FORWARDS - len(state.forwards)
        if len(queue) < free:
            return now_ms - since_ms < WAIT_MS and len(queue) + self._coming(state, source) >= MAX_FORWARDS
        ahead = (self._entered_ms[it.forward.id] for it in state.forwards if it.forward.channels == route)
        is_young = now_ms - since_ms < OLD_MS
        return 0 < free < len(queue) and is_young and any(now_ms - ms < WAIT_MS for ms in ahead)

    def _coming(self, state: State, source: bytes) -> int:
        """Count the peer's HTLCs that are not yet irrevocable."""
        channel, talk = known_channel(state, source), self._wallet.channels[source].talk
        ids = {it.htlc.id for it in (*channel.returned, *channel.taken) if isinstance(it, Add)}
        unlogged = (*talk.adds, *talk.inbox) if talk else ()
        return len(ids.union(it.id for it in unlogged if isinstance(it, wire.UpdateAddHtlc)))
