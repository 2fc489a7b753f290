"""Brings the graph up to date from one peer, by BOLT 7's queries.

We ask for one batch of channels at a time. A flood of all gossip would delay the payments that share the connection.
"""

from __future__ import annotations

import struct
from collections import deque
from collections.abc import Iterable

from lightning.gossip.graph import MAX_PUBLIC_CHANNELS, Graph
from lightning.gossip.verifying import is_fresh
from lightning.wire.gossip import QueryChannelRange, QueryShortChannelIds, ReplyChannelRange

BATCH = 500
"""As many as lnd asks for. Each answer repeats the announcements of its nodes, so small batches cost more bytes."""

REPEAT_S = 60
"""After this long without any part of an answer, a query is sent once more."""

ANSWER_S = 120
PULL_S = 1_800
"""How long a peer may take for one answer, and for all."""

MAX_LISTED = 2 * MAX_PUBLIC_CHANNELS
_ALL_BLOCKS = 2**32 - 1
_PLAIN = b"\x00"
"""The only encoding of lists that BOLT 7 still allows."""

_WITH_TIMESTAMPS = b"\x01"
_UNDATED_S = 86_400
"""If a peer lists no timestamps, we ask for the channels whose updates are older than this."""


class Pull:
    """Lists the peer's channels, and then asks for those that we lack or know older terms of. Times are Unix times."""

    def __init__(self, graph: Graph, chain: bytes, now_s: int, sought: Iterable[bytes] = ()) -> None:
        """A channel of each `sought` node is asked for in any case, since the answer has the node's announcement."""
        self._sought = set(sought)
        self._graph, self._chain = graph, chain
        self.started_s = self._asked_s = now_s
        self.first_query = QueryChannelRange(chain, 0, _ALL_BLOCKS, _WITH_TIMESTAMPS)
        self._is_listing, self._is_waiting, self._listed = True, False, 0
        self._wanted: deque[int] = deque()
        self._unanswered: QueryChannelRange | QueryShortChannelIds | None = self.first_query
        self._batch: set[int] = set()
        self._missing: set[int] = set()
        self._unseen, self._next_block, self._is_whole = set(graph.channels), 0, True
        self.unlisted: frozenset[int] = frozenset()
        """The channels of the graph that the peer's list lacks. It stays empty unless the list is complete."""

    @property
    def missing(self) -> int:
        """The number of listed channels that we lack, without those that the peer was asked for in vain."""
        return len(self._missing)

    @property
    def is_done(self) -> bool:
        """True once the peer has answered every query."""
        return not (self._is_listing or self._is_waiting or self._wanted)

    def is_late(self, now_s: int) -> bool:
        """Return True if the peer has taken too long."""
        return now_s > min(self._asked_s + ANSWER_S, self.started_s + PULL_S)

    def take_list(self, reply: ReplyChannelRange, now_s: int) -> None:
        """Note the channels that are worth asking for."""
        if not self._is_listing:
            return
        scids, times = _items(">Q", reply.scids), _items(">II", reply.timestamps or b"")
        for place, (scid,) in enumerate(scids):
            if self._is_news(scid, times[place] if len(times) == len(scids) else None, now_s):
                self._wanted.append(scid)
                if scid not in self._graph.channels:
                    self._missing.add(scid)
            self._unseen.discard(scid)
        self._listed += len(scids)
        self._is_whole &= reply.first_block <= self._next_block and (bool(scids) or reply.scids == _PLAIN)
        self._next_block = reply.first_block + reply.blocks
        self._is_listing = self._next_block < _ALL_BLOCKS and self._listed < MAX_LISTED
        self._asked_s, self._unanswered = now_s, None
        if self._is_whole and reply.is_complete and self._next_block >= _ALL_BLOCKS:
            self.unlisted = frozenset(self._unseen)

    def take_channel(self, scid: int) -> None:
        """Note that the announcement of a channel has arrived."""
        self._missing.discard(scid)
        if scid in self._batch:
            self._unanswered = None

    def take_end(self) -> None:
        """Note that the peer has answered the last query."""
        if self._is_waiting:
            self._is_waiting, self._unanswered = False, None

    def next_query(self, now_s: int) -> QueryChannelRange | QueryShortChannelIds | None:
        """Return the query that is due, if any."""
        if self._unanswered is not None and now_s >= self._asked_s + REPEAT_S:
            lost, self._unanswered = self._unanswered, None
            return lost
        # One batch in each second of the clock, since Eclair silently drops queries beyond five a second.
        is_early = bool(self._batch) and now_s == self._asked_s
        if self._is_listing or self._is_waiting or is_early or not self._wanted:
            return None
        self._missing -= self._batch
        self._batch = {self._wanted.popleft() for _ in range(min(BATCH, len(self._wanted)))}
        encoded = _PLAIN + b"".join(scid.to_bytes(8) for scid in sorted(self._batch))
        self._is_waiting, self._asked_s = True, now_s
        self._unanswered = QueryShortChannelIds(self._chain, encoded)
        return self._unanswered

    def _is_news(self, scid: int, times: tuple[int, ...] | None, now_s: int) -> bool:
        ends = self._graph.channels.get(scid)
        if ends is None:
            has_room = len(self._graph.channels) < MAX_PUBLIC_CHANNELS
            return has_room and (times is None or any(is_fresh(time, now_s) for time in times))
        if found := self._sought.intersection(ends[:2]):
            self._sought -= found
            return True
        edges = self._graph.edge(ends.first, scid), self._graph.edge(ends.second, scid)
        return any(
            is_fresh(theirs, now_s) and (edge is None or edge.timestamp < theirs)
            for edge, theirs in zip(edges, times or (now_s - _UNDATED_S,) * 2, strict=True)
        )


def _items(form: str, encoded: bytes) -> list[tuple[int, ...]]:
    """Return the items of a list, or none if it is compressed or malformed."""
    if encoded[:1] != _PLAIN or (len(encoded) - 1) % struct.calcsize(form):
        return []
    return list(struct.iter_unpack(form, encoded[1:]))
