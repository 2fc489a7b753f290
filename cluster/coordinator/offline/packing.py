"""Packs a bundle: what the coordinator's desks would say to a node, and what the online nodes say to it."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.coordinator.keygen import KeygenHandler
from cluster.coordinator.offline.known import Known
from cluster.coordinator.offline.quorums import from_pools, possible
from cluster.coordinator.offline.round_trip import RoundTrip
from cluster.coordinator.people import PeopleHandler
from cluster.coordinator.policies import PolicyForwarder
from cluster.machine.step import Now
from cluster.machine.turn import Topic, Turn
from cluster.messages.codec import BadMessage, Message
from cluster.messages.kinds import NO_ID, Kind, SignedMessage
from cluster.messages.offline import (
    MAX_CARRIED,
    ROUND_TRIP_MS,
    Bundle,
    BundleAsk,
    BundleTold,
    Outcome,
    Reserved,
)
from cluster.requests.bundles import pool_digest
from cluster.roster.roster import Roster

_ROOM_BYTES = 800 * 1024
"""So much of a bundle is for the coordinator's letters."""


@dataclass(slots=True)
class BundleJob:
    """What one device asked, until the online nodes have answered; the first of `nodes` is the one that is visited."""

    letter: Message
    ask: BundleAsk
    nodes: tuple[bytes, ...]
    round_trip: RoundTrip | None
    until_ms: int
    asked: frozenset[bytes] = frozenset()
    reserved: dict[bytes, Message] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Packer:
    """The desks that have something to say to an offline node."""

    roster: Roster
    known: Known
    keygen: KeygenHandler
    people: PeopleHandler
    policies: PolicyForwarder

    def pack(self, phone_request: BundleJob, turn: Turn) -> BundleTold:
        """The bundle, or why a trip would be in vain."""
        node, round_trip = phone_request.nodes[0], phone_request.round_trip
        messages = turn.packed(lambda: self._brief(node, round_trip, turn))
        bundle = Bundle(
            turn.now.wall_ms,
            _fitting(messages),
            _sound(phone_request, turn.now),
            drill=phone_request.ask.drill,
        )
        if round_trip is None:
            return _sealed(bundle, node, Topic(), ROUND_TRIP_MS, self.awaited(node), turn)
        job, quorums = round_trip.job, possible(round_trip, phone_request.nodes, self.roster)
        if not quorums:
            willing = {one.approval.identity for one in round_trip.reserved.values()}.union(
                phone_request.nodes
            )
            return BundleTold(Outcome.AWAITED, tuple(one for one in job.nodes if one not in willing))
        if len(phone_request.nodes) > 1:
            stocks = [self.known.stocks.get((job.wallet_id, one)) for one in phone_request.nodes]
            pools = [stock for stock in stocks if stock is not None]
            have_pools = len(pools) == len(stocks) and not job.subject.route.name
            quorums = (
                from_pools(round_trip, quorums, phone_request.nodes, self.known, turn) if have_pools else []
            )
            if not quorums:
                pairs = zip(phone_request.nodes, stocks, strict=True)
                short = (one for one, stock in pairs if stock is None or stock.left < job.subject.count)
                return BundleTold(Outcome.POOL_SHORT, tuple(short))
            own = pool_digest(pools[0].pool.pubnonces)
            bundle = replace(bundle, pools=tuple(one.signed for one in pools[1:]), pool=own)
        life_ms = min(job.expires_at_ms, job.made_at_ms + ROUND_TRIP_MS) - turn.now.wall_ms
        topic = Topic(job.wallet_id, job.request_id)
        return _sealed(replace(bundle, quorums=tuple(quorums)), node, topic, life_ms, (), turn)

    def awaited(self, node: bytes) -> tuple[bytes, ...]:
        """Whom the wallets wait for that are being made with this node."""
        makings = (one for one in self.keygen.makings.values() if one.charter.participant(node) is not None)
        return tuple(dict.fromkeys(member for one in makings for member in one.awaited))

    def _brief(self, node: bytes, round_trip: RoundTrip | None, turn: Turn) -> None:
        self.keygen.brief(node, NO_ID if round_trip is None else round_trip.job.wallet_id, turn)
        if round_trip is None:
            self.policies.brief(node, turn)
        else:
            self.people.brief(round_trip.job, node, turn)


def _sound(phone_request: BundleJob, now: Now) -> tuple[SignedMessage, ...]:
    """The nodes' words that the offline one will believe at this date; the trip's quorums are made of these alone.

    One that has expired, or that a node has replaced since, would make it refuse the whole bundle.
    """
    round_trip, found = phone_request.round_trip, []
    if round_trip is not None:
        round_trip.reserved = {}
    for node, message in phone_request.reserved.items():
        assert isinstance(message.body, Reserved)
        with suppress(BadMessage):
            if round_trip is not None and message.body.entry is not None:
                round_trip.reserve(node, message.body.entry, now)
                found.append(message.signed)
            elif message.body.entry is None:
                found.append(message.signed)
    return tuple(found)


def _fitting(messages: Sequence[SignedMessage]) -> tuple[SignedMessage, ...]:
    """Without the longest, where not all fit: one node's announcements must not stop every bundle."""
    kept = list(messages)
    while len(kept) > MAX_CARRIED or sum(len(one.letter) for one in kept) > _ROOM_BYTES:
        kept.remove(max(kept, key=lambda one: len(one.letter)))
    return tuple(kept)


def _sealed(
    bundle: Bundle, node: bytes, topic: Topic, life_ms: int, awaited: tuple[bytes, ...], turn: Turn
) -> BundleTold:
    try:
        return BundleTold(
            Outcome.READY, awaited, turn.write(topic, Kind.BUNDLE, node, bundle, life_ms=life_ms)
        )
    except ValueError:
        return BundleTold(Outcome.TOO_LARGE)
