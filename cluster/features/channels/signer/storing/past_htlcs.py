"""Keeps the HTLC outputs of the peers' commitments on disk. Justice needs them once the state has moved on."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.channel.channels import ChannelHtlcsRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.past import htlcs_mark
from cluster.protocol.records.table import read
from lightning.bolt3.commitment import untrimmed
from lightning.htlc_duties import PastHtlc
from lightning.log.deltas import changed
from lightning.log.state import State
from lightning.values import decode, encode

Find = Callable[[bytes], Iterable[Record]]
"""Yields the archived records with an index key."""

_Commitment = tuple[bytes, int]


class PastHtlcs:
    """One wallet's HTLC outputs, by channel and number of the peer's commitment.

    The w members who acknowledge a revocation all hold that commitment certified, so any t include an honest one that
    has its record. Memory holds only the records since the last snapshot, which the index lacks.
    """

    def __init__(self, wallet_id: bytes, find: Find) -> None:
        self._wallet_id, self._find = wallet_id, find
        self._recent: dict[_Commitment, bytes] = {}
        self._unstored: dict[_Commitment, bytes] = {}
        self._noted, self._is_replayed = State(), True

    def note(self, certified: State) -> None:
        """Take each certified state, new or replayed, so that a crash before `store` loses nothing."""
        if certified is self._noted:
            return
        before, self._noted = self._noted, certified
        for channel in changed(before.channels, certified.channels):
            noted = {each.number for each in old.theirs} if (old := before.channel(channel.id)) else set()
            for theirs in channel.theirs:
                key = channel.id, theirs.number
                if theirs.number not in noted and key not in self._recent and channel.terms is not None:
                    htlcs = untrimmed(theirs.balances, channel.terms.theirs.limits.dust_sats)
                    if past := sorted({(htlc.is_ours, htlc.payment_hash, htlc.expiry) for htlc in htlcs}):
                        self._unstored[key] = encode(past)

    def store(self, turn: Turn) -> None:
        """Store what is noted."""
        if self._is_replayed:  # a start also reads states whose outputs a snapshot has archived
            self._is_replayed, replayed, self._unstored = False, self._unstored, {}
            self._unstored = {
                key: payload
                for key, payload in replayed.items()
                if not set(self.of(*key)).issuperset(decode(payload, list[PastHtlc]))
            }
        for (channel_id, number), payload in list(self._unstored.items()):
            turn.store(ChannelHtlcsRecord(turn.now.wall_ms, payload, channel_id, number), self._wallet_id)

    def add(self, channel_id: bytes, number: int, shown: Iterable[PastHtlc], turn: Turn) -> None:
        """Store what another member says of a commitment, beside what is known. A false output fits no transaction."""
        known = set(self.of(channel_id, number))
        if (joined := known.union(shown)) != known:
            record = ChannelHtlcsRecord(turn.now.wall_ms, encode(sorted(joined)), channel_id, number)
            turn.store(record, self._wallet_id)

    def apply(self, record: ChannelHtlcsRecord) -> None:
        """Take a new or replayed record."""
        self._recent[record.channel, record.number] = record.payload
        self._unstored.pop((record.channel, record.number), None)

    def forget_recent(self) -> None:
        """Drop what a snapshot has just archived."""
        self._recent = {}

    def of(self, channel_id: bytes, number: int) -> list[PastHtlc]:
        """Return the HTLC outputs of a commitment. There are none if this member has missed it."""
        payload = self._recent.get((channel_id, number)) or self._unstored.get((channel_id, number))
        if payload is None:
            archived = map(read, self._find(htlcs_mark(self._wallet_id, channel_id, number)))
            payload = next(
                (found.payload for found in archived if isinstance(found, ChannelHtlcsRecord)), None
            )
        return [] if payload is None else decode(payload, list[PastHtlc])
