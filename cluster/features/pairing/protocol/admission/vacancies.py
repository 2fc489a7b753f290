"""The changes for which newcomers are invited, before their keys are known."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from cluster.features.pairing.protocol.admission.messages import Seat, SeatKeys
from cluster.features.pairing.protocol.admission.policies import Policies, policies_digest
from cluster.protocol.members.node_edits import node_edits
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits, Member, NewNode, NodeEdits
from cluster.protocol.messages.types import LISTED_KEYS
from cluster.protocol.wallets.origin import Origin
from curve import SecretScalar, tagged_hash

MAX_PLACES = 8
"""The most devices that one change invites."""

DeviceKeys = tuple[SeatKeys, ...]
"""A newcomer's keys, one for each of its seats."""


@dataclass(frozen=True, slots=True)
class Place:
    """The seats of one newcomer's device. If it runs a node, that is the first seat and starts with `policies`."""

    seats: tuple[Seat, ...]
    policies: Policies = ()

    def taken(self, keys: DeviceKeys) -> tuple[tuple[NewNode, ...], tuple[Member, ...]]:
        """Return the node, if any, and the other members that have these keys. Raise ValueError if they do not fit."""
        pairs = tuple(zip(self.seats, keys, strict=True))
        digest = policies_digest(self.policies)
        nodes = tuple(seat.node(key, digest) for seat, key in pairs[:1] if seat.kind == "node")
        return nodes, tuple(seat.taken(key) for seat, key in pairs[len(nodes) :])


@dataclass(frozen=True, slots=True)
class Vacancy:
    """A change without nodes: the newcomer's `seats`, and the `removed` and `spares` of its edits."""

    seats: tuple[Seat, ...]
    removed: tuple[bytes, ...] = ()
    spares: tuple[bytes, ...] = ()

    @property
    def places(self) -> tuple[Place, ...]:
        """The one newcomer's place."""
        return (Place(self.seats),)

    def edits(self, keys: DeviceKeys) -> Edits:
        """Return the edits that give the seats to these keys. Raise ValueError if they do not fit."""
        added = tuple(seat.taken(key) for seat, key in zip(self.seats, keys, strict=True))
        return Edits(added, self.removed, (), self.spares)

    def trial_edits(self) -> Edits:
        """Return the edits with keys that nobody has, for checking them before there is a newcomer."""
        return self.edits(trial_keys(self.places)[0])


@dataclass(frozen=True, slots=True)
class NodeVacancy:
    """A change of nodes with one newcomer for each of `places`. The other fields are as for `node_edits`.

    `removed` has the parties without a share that leave. `own` is the place of the proposer's own successor, which
    needs no invitation and has `own_keys` once its seed exists.
    """

    places: tuple[Place, ...]
    origins: tuple[Origin, ...]
    leaving: Mapping[bytes, Exit] = field(default_factory=dict)
    t: int = 0
    removed: tuple[bytes, ...] = ()
    spares: tuple[bytes, ...] = ()
    own: Place | None = None
    own_keys: DeviceKeys = ()

    @property
    def seats(self) -> tuple[Seat, ...]:
        """The seats of all places."""
        return tuple(seat for place in self.places for seat in place.seats)

    def edits(self, roster_store: RosterStore, wall_ms: int, keys: Sequence[DeviceKeys]) -> NodeEdits:
        """Return the edits that give each place to its keys. Raise ValueError if they do not fit."""
        taken = [place.taken(own) for place, own in zip(self.places, keys, strict=True)]
        if self.own is not None:
            taken.append(self.own.taken(self.own_keys or trial_keys((*self.places, self.own))[-1]))
        added = tuple(member for _, members in taken for member in members)
        return node_edits(
            roster_store,
            wall_ms,
            self.origins,
            joining=[node for nodes, _ in taken for node in nodes],
            leaving=self.leaving,
            t=self.t,
            others=Edits(added, self.removed, (), self.spares),
        )

    def trial_edits(self, roster_store: RosterStore, wall_ms: int) -> NodeEdits:
        """Return the edits with keys that nobody uses, for checking them before there is a newcomer."""
        return self.edits(roster_store, wall_ms, trial_keys(self.places))


def trial_keys(places: Sequence[Place]) -> tuple[DeviceKeys, ...]:
    """Return keys for each place that are in no roster."""
    return tuple(
        tuple(_trial_keys(seat, bytes([position, index])) for index, seat in enumerate(place.seats))
        for position, place in enumerate(places)
    )


def _trial_keys(seat: Seat, label: bytes) -> SeatKeys:
    count = 2 + (2 * LISTED_KEYS if seat.kind == "node" else 0)
    identity, transport, *rest = (
        tagged_hash("assent/admission/trial", label, bytes([n])) for n in range(count)
    )
    points = tuple(SecretScalar.from_bytes(value).point().to_bytes() for value in rest)
    return SeatKeys(identity, transport, points[::2], points[1::2])
