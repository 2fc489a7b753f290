"""Remembers across restarts when each peer last ran, so that a restart does not let it pass for a spare."""

from __future__ import annotations

from collections.abc import Container, Mapping

from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.clocks import PeersHeardRecord
from cluster.signer.judge.judgement import Judge
from cluster.signer.peers.heartbeats import Peer
from policy.budget.elapsed import Moment

STORE_EVERY_MS = 3_600_000
"""How often a running peer is stored. After a restart it counts as heard this much later than its record says."""


class LastHeard:
    """The time of each peer's latest fresh heartbeat, from this run or else from the records."""

    def __init__(self, judge: Judge, peers: Mapping[bytes, Peer]) -> None:
        self._judge = judge
        self._peers = peers
        self._records: dict[bytes, PeersHeardRecord] = {}
        self._stored_ms: dict[bytes, int] = {}
        self._started_ms: int | None = None

    def apply(self, entry: Body) -> None:
        """Take a new or replayed record."""
        if isinstance(entry, PeersHeardRecord):
            self._records |= {node: entry for node, _ in entry.silences if node in self._peers}

    def needs(self, entry: PeersHeardRecord) -> bool:
        """Return True if a record is the latest about some peer."""
        return entry in self._records.values()

    def silences_ms(self, now: Now, *, by_wall_clock: bool) -> dict[bytes, int]:
        """Return for how long each peer that was ever heard has been silent, counted as the node counts a delay."""
        silences = {}
        for node, peer in self._peers.items():
            if peer.fresh_ms is not None:
                silences[node] = now.monotonic_ms - peer.fresh_ms
            elif (record := self._records.get(node)) is not None:
                stored_at = Moment(record.policy_ms, record.sure)
                counted_ms = self._judge.corrections.elapsed_ms(stored_at, self._judge.budget_time(now))
                since_ms = max(0, now.wall_ms - record.at_ms) if by_wall_clock else counted_ms
                silences[node] = dict(record.silences)[node] + since_ms - STORE_EVERY_MS
        return silences

    def tick(self, spares: Container[bytes], turn: Turn) -> None:
        """Store the peers hourly. In a run's first hour, do so once one falls silent or is among `spares`."""
        now_ms = turn.now.monotonic_ms
        if self._started_ms is None:
            self._started_ms = now_ms
        fresh = {node: peer.fresh_ms for node, peer in self._peers.items() if peer.fresh_ms is not None}
        has_run_long = now_ms - self._started_ms >= STORE_EVERY_MS
        if any(
            fresh_ms - self._stored_ms[node] >= STORE_EVERY_MS
            if node in self._stored_ms
            else has_run_long or node in spares or self._peers[node].hidden
            for node, fresh_ms in fresh.items()
        ):
            self._stored_ms = fresh
            moment = self._judge.moment(turn.now)
            silences = tuple((node, max(0, now_ms - fresh_ms)) for node, fresh_ms in fresh.items())
            turn.store(PeersHeardRecord(turn.now.wall_ms, moment.policy_ms, moment.sure, silences))
