"""Packs a bundle: what the coordinator's desks would say to a node, and what the online nodes say to it."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.coordinator.keygen import KeygenDesk
from cluster.coordinator.offline.known import Known
from cluster.coordinator.offline.quorums import from_pools, possible
from cluster.coordinator.offline.round_trip import Trip
from cluster.coordinator.people import PeopleDesk
from cluster.coordinator.policies import PolicyCarrier
from cluster.machine.step import Now
from cluster.machine.turn import Topic, Turn
from cluster.messages.codec import BadLetter, Letter
from cluster.messages.kinds import NO_ID, Kind, SignedLetter
from cluster.messages.offline import MAX_CARRIED, TRIP_MS, Bundle, BundleAsk, BundleTold, Outcome, Reserved
from cluster.requests.bundles import pool_digest
from cluster.roster.roster import Roster

_ROOM_BYTES = 800 * 1024
"""So much of a bundle is for the coordinator's letters."""


@dataclass(slots=True)
class Errand:
    """What one device asked, until the online nodes have answered; the first of `nodes` is the one that is visited."""

    letter: Letter
    ask: BundleAsk
    nodes: tuple[bytes, ...]
    trip: Trip | None
    until_ms: int
    asked: frozenset[bytes] = frozenset()
    reserved: dict[bytes, Letter] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Packer:
    """The desks that have something to say to an offline node."""

    roster: Roster
    known: Known
    keygen: KeygenDesk
    people: PeopleDesk
    policies: PolicyCarrier

    def pack(self, errand: Errand, turn: Turn) -> BundleTold:
        """The bundle, or why a trip would be in vain."""
        node, trip = errand.nodes[0], errand.trip
        letters = turn.packed(lambda: self._brief(node, trip, turn))
        bundle = Bundle(turn.now.wall_ms, _fitting(letters), _sound(errand, turn.now), drill=errand.ask.drill)
        if trip is None:
            return _sealed(bundle, node, Topic(), TRIP_MS, self.awaited(node), turn)
        job, quorums = trip.job, possible(trip, errand.nodes, self.roster)
        if not quorums:
            willing = {one.approval.identity for one in trip.reserved.values()}.union(errand.nodes)
            return BundleTold(Outcome.AWAITED, tuple(one for one in job.nodes if one not in willing))
        if len(errand.nodes) > 1:
            stocks = [self.known.stocks.get((job.wallet_id, one)) for one in errand.nodes]
            pools = [stock for stock in stocks if stock is not None]
            have_pools = len(pools) == len(stocks) and not job.subject.route.name
            quorums = from_pools(trip, quorums, errand.nodes, self.known, turn) if have_pools else []
            if not quorums:
                pairs = zip(errand.nodes, stocks, strict=True)
                short = (one for one, stock in pairs if stock is None or stock.left < job.subject.count)
                return BundleTold(Outcome.POOL_SHORT, tuple(short))
            own = pool_digest(pools[0].pool.pubnonces)
            bundle = replace(bundle, pools=tuple(one.signed for one in pools[1:]), pool=own)
        life_ms = min(job.expires_at_ms, job.made_at_ms + TRIP_MS) - turn.now.wall_ms
        topic = Topic(job.wallet_id, job.request_id)
        return _sealed(replace(bundle, quorums=tuple(quorums)), node, topic, life_ms, (), turn)

    def awaited(self, node: bytes) -> tuple[bytes, ...]:
        """Whom the wallets wait for that are being made with this node."""
        makings = (one for one in self.keygen.makings.values() if one.charter.participant(node) is not None)
        return tuple(dict.fromkeys(member for one in makings for member in one.awaited))

    def _brief(self, node: bytes, trip: Trip | None, turn: Turn) -> None:
        self.keygen.brief(node, NO_ID if trip is None else trip.job.wallet_id, turn)
        if trip is None:
            self.policies.brief(node, turn)
        else:
            self.people.brief(trip.job, node, turn)


def _sound(errand: Errand, now: Now) -> tuple[SignedLetter, ...]:
    """The nodes' words that the offline one will believe at this date; the trip's quorums are made of these alone.

    One that has expired, or that a node has replaced since, would make it refuse the whole bundle.
    """
    trip, found = errand.trip, []
    if trip is not None:
        trip.reserved = {}
    for node, letter in errand.reserved.items():
        assert isinstance(letter.body, Reserved)
        with suppress(BadLetter):
            if trip is not None and letter.body.entry is not None:
                trip.reserve(node, letter.body.entry, now)
                found.append(letter.signed)
            elif letter.body.entry is None:
                found.append(letter.signed)
    return tuple(found)


def _fitting(letters: Sequence[SignedLetter]) -> tuple[SignedLetter, ...]:
    """Without the longest, where not all fit: one node's announcements must not stop every bundle."""
    kept = list(letters)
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
