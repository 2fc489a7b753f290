"""Keeps the graph current from the peers with which we have channels, in small portions of work."""

from __future__ import annotations

import struct
from collections import deque
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from lightning.gossip.graph import MAX_PUBLIC_CHANNELS, Graph
from lightning.gossip.loading import Loading
from lightning.gossip.verifying import (
    MAX_AHEAD_S,
    is_fresh,
    is_newer,
    is_signed_by,
    is_stale,
    take_announcement,
    take_node,
    take_update,
)
from lightning.wire.features import GOSSIP_QUERIES, Features, chain_hash, offers
from lightning.wire.gossip import (
    ChannelAnnouncement,
    ChannelUpdate,
    Gossip,
    GossipTimestampFilter,
    NodeAnnouncement,
    QueryChannelRange,
    QueryShortChannelIds,
    ReplyChannelRange,
    ReplyShortChannelIdsEnd,
)

MAX_QUEUED = 3_072
"""The most unverified messages of one peer. Further ones are dropped, and the next pull asks for them."""

MAX_SPARE_BYTES, MAX_NODE_BYTES = 256, 1_024
"""The most bytes of features, addresses and unknown fields in a message about a channel, and about a node."""

MAX_PULLS = 2
PULL_EVERY_S = 3_600
RESUME_S = 15
"""The pause after an unfinished pull, in which another peer gets its turn. It doubles each time."""

_RELAY_S = 600
"""How old an update may be when a peer passes it on."""

_SWEPT_AT_ONCE = 256
_Signed = ChannelAnnouncement | ChannelUpdate | NodeAnnouncement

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


# Brings the graph up to date from one peer, by BOLT 7's queries.
#
# We ask for one batch of channels at a time. A flood of all gossip would delay the payments that share the connection.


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


@dataclass(slots=True)
class _Source:
    peer: bytes
    answers_queries: bool
    queue: deque[_Signed] = field(default_factory=deque)
    pull: Pull | None = None
    due_s: int = 0
    resume_s: int = RESUME_S
    is_subscribed: bool = False
    has_finished: bool = False
    missing: int = 0
    unlisted: frozenset[int] = frozenset()


class Intake:
    """Takes gossip by connection number. The caller empties `outgoing` and `private`. Times are Unix times.

    `private` collects the updates that a peer has signed for an unannounced channel, which may be one with us.
    """

    def __init__(self, graph: Graph, network: str, our_id: bytes) -> None:
        self._graph, self._chain, self._our_id = graph, chain_hash(network), our_id
        self._sources: dict[int, _Source] = {}
        self._unswept: list[int] = []
        self._sweep_s = 0
        self.peers: Collection[bytes] = ()
        """The nodes whose addresses we want."""
        self.outgoing: list[tuple[int, Gossip]] = []
        self.private: list[tuple[int, ChannelUpdate]] = []

    @property
    def is_at_rest(self) -> bool:
        """True if neither `verify` nor `tick` has unfinished work."""
        return not (self.has_queued or self._pulls() or self._unswept)

    @property
    def has_queued(self) -> bool:
        """True if messages wait for `verify`."""
        return any(source.queue for source in self._sources.values())

    def set_sources(self, connections: Mapping[int, tuple[bytes, Features]]) -> None:
        """Set the connections whose gossip we want, each with the peer's node id and features."""
        has_changed = connections.keys() != self._sources.keys()
        self._sources = {
            number: self._sources.get(number) or _Source(peer, offers(features, GOSSIP_QUERIES))
            for number, (peer, features) in connections.items()
        }
        if has_changed:
            self._compare_lists()

    def take(self, number: int, message: Gossip | NodeAnnouncement, now_s: int) -> None:
        """Answer a query of any peer, or note what a source says. This verifies no signature."""
        source = self._sources.get(number) if getattr(message, "chain", self._chain) == self._chain else None
        match message:
            case QueryChannelRange(chain=chain, first_block=first, blocks=blocks):
                self.outgoing.append((number, ReplyChannelRange(chain, first, blocks, 1, b"\x00")))
            case QueryShortChannelIds(chain=chain):
                self.outgoing.append((number, ReplyShortChannelIdsEnd(chain, 0)))
            case ReplyChannelRange() if source and source.pull:
                source.pull.take_list(message, now_s)
            case ReplyShortChannelIdsEnd() if source and source.pull:
                source.pull.take_end()
            case ChannelAnnouncement() | ChannelUpdate() if source and len(source.queue) < MAX_QUEUED:
                if len(message.rest) + len(getattr(message, "features", b"")) <= MAX_SPARE_BYTES:
                    source.queue.append(message)
            case NodeAnnouncement() if source and len(source.queue) < MAX_QUEUED:
                size = len(message.features) + len(message.addresses) + len(message.rest)
                if size <= MAX_NODE_BYTES and is_newer(self._graph, message, now_s):
                    source.queue.append(message)

    def verify(self, most: int, now_s: int) -> int:
        """Verify up to `most` messages, from each source in turn, and return their number."""
        count = 0
        while count < most and self.has_queued:
            for number, source in list(self._sources.items()):
                if source.queue and count < most:
                    count += 1
                    self._verify(number, source.peer, source.queue.popleft(), now_s)
                    self._sources[number] = self._sources.pop(
                        number
                    )  # so that it is the last in the next call
        return count

    def tick(self, now_s: int) -> None:
        """Ask what is due, and forget a few channels that are too old."""
        for number, source in self._sources.items():
            if source.pull is not None:
                self._go_on(number, source, source.pull, now_s)
            elif source.answers_queries and now_s >= source.due_s and self._pulls() < MAX_PULLS:
                # Some nodes never announce themselves, so a connection is asked for those only once.
                unknown = () if source.has_finished else self._graph.out_of.keys() - self._graph.nodes.keys()
                source.pull = Pull(self._graph, self._chain, now_s, {*self.peers, *unknown} - {source.peer})
                self.outgoing.append((number, source.pull.first_query))
        self._note_loading()
        self._graph.drop_results(now_s)
        self._sweep(now_s)

    def _note_loading(self) -> None:
        sources, known = self._sources.values(), len(self._graph.channels)
        awaited = [source for source in sources if source.answers_queries and not source.has_finished]
        if any(source.has_finished for source in sources):  # a peer may list channels that it never sends
            awaited = [source for source in awaited if source.resume_s == RESUME_S]
        missing = [source.missing for source in awaited]
        is_loading = any(missing) or (missing and not known)
        self._graph.loading = Loading(known, max(missing)) if is_loading else None
        self._graph.awaits_nodes = bool(awaited)

    def _compare_lists(self) -> None:
        """Doubt what every connected peer's list lacks, so that none can turn payments away from another.

        A list has no signatures, so it removes nothing. Lists that lack most of the graph say nothing about closes.
        """
        lists = [source.unlisted for source in self._sources.values() if source.answers_queries]
        unlisted = min(lists, key=len).intersection(*lists) if lists else frozenset()
        self._graph.unlisted = unlisted if 2 * len(unlisted) <= len(self._graph.channels) else frozenset()

    def _pulls(self) -> int:
        return sum(source.pull is not None for source in self._sources.values())

    def _go_on(self, number: int, source: _Source, pull: Pull, now_s: int) -> None:
        source.missing = pull.missing or source.missing  # a resumed pull knows no number at first
        if (pull.is_done and not source.queue) or pull.is_late(now_s):
            self._end(source, pull, now_s)
            if not source.is_subscribed:
                source.is_subscribed, first_s = True, max(0, pull.started_s - _RELAY_S)
                self.outgoing.append(
                    (number, GossipTimestampFilter(self._chain, first_s, 2**32 - 1 - first_s))
                )
        elif not source.queue and (query := pull.next_query(now_s)) is not None:
            self.outgoing.append((number, query))

    def _end(self, source: _Source, pull: Pull, now_s: int) -> None:
        source.pull, source.unlisted = None, pull.unlisted
        if pull.is_done:
            source.due_s, source.resume_s, source.has_finished = now_s + PULL_EVERY_S, RESUME_S, True
        else:
            source.due_s, source.resume_s = now_s + source.resume_s, min(2 * source.resume_s, PULL_EVERY_S)
        self._compare_lists()

    def _verify(self, number: int, peer: bytes, said: _Signed, now_s: int) -> None:
        if isinstance(said, ChannelAnnouncement):
            take_announcement(self._graph, said, now_s)
            if pull := self._sources[number].pull:
                pull.take_channel(said.scid)
        elif isinstance(said, NodeAnnouncement):
            take_node(self._graph, said, now_s)
        elif not take_update(self._graph, said, now_s):
            # Another peer may have announced a false channel under the id of ours, which must not hide its terms.
            is_public = peer in self._graph.channels.get(said.scid, ())
            is_ours = not is_public and said.channel_flags & 1 == (peer > self._our_id)
            if is_ours and said.timestamp <= now_s + MAX_AHEAD_S and is_signed_by(peer, said):
                self.private.append((number, said))

    def _sweep(self, now_s: int) -> None:
        if not self._unswept and now_s >= self._sweep_s:
            self._unswept, self._sweep_s = list(self._graph.channels), now_s + PULL_EVERY_S
        for scid in self._unswept[-_SWEPT_AT_ONCE:]:
            if is_stale(self._graph, scid, now_s):
                self._graph.remove_channel(scid)
        del self._unswept[-_SWEPT_AT_ONCE:]
