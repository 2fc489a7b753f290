"""Ways for a node to misbehave in a signing session, one hook for each: silence, invalid data and delays."""

from __future__ import annotations

from collections.abc import Callable, Iterable

import msgspec
from worlds.evil import resigned
from worlds.values import replace
from worlds.wire import Envelope
from worlds.world import World

from cluster.protocol.messages.codec import open_message, seal_message
from cluster.protocol.messages.kinds import NO_ID, Body, Gone, Kind, Nonces, PartialSignatures, Withdraw
from curve import SecretScalar, tagged_hash

SESSION_MS = 8_000

Misdeed = Callable[[World, Envelope, dict[str, bytes]], Iterable[Envelope]]


def instead(world: World, envelope: Envelope, kind: Kind, body: Body, **header: object) -> Envelope:
    """Return a replacement for a message, signed by the same node."""
    seat = world.seats[envelope.sender]
    message = open_message(envelope.letter, envelope.signature, seat.identity.public)
    changed = msgspec.structs.replace(message.header, kind=kind, **header)
    signed = seal_message(changed, body, seat.identity)
    return replace(envelope, letter=signed.letter, signature=signed.signature)


def body_of(world: World, envelope: Envelope) -> Body:
    public = world.seats[envelope.sender].identity.public
    return open_message(envelope.letter, envelope.signature, public).body


def away(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    return []


def silent(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    return [] if envelope.kind is Kind.PARTIAL_SIGNATURES else [envelope]


def without_nonces(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    return [] if envelope.kind is Kind.NONCES else [envelope]


def lies(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    if envelope.kind is Kind.PARTIAL_SIGNATURES:
        count = len(body_of(world, envelope).psigs)  # type: ignore[union-attr]
        return [resigned(world, envelope, psigs=(b"\x01" * 32,) * count)]
    return [envelope]


def held_back(world: World, envelope: Envelope, ms: int) -> Envelope:
    """Delay partial signatures by `ms`, and renumber every message so that sequence matches arrival order."""
    if envelope.kind is Kind.PARTIAL_SIGNATURES:
        envelope.delay_ms = ms
    seat = world.seats[envelope.sender]
    message = open_message(envelope.letter, envelope.signature, seat.identity.public)
    arrives_at = world.now.monotonic_ms + envelope.delay_ms
    header = msgspec.structs.replace(
        message.header, sequence=arrives_at * 10_000 + message.header.sequence % 10_000
    )
    signed = seal_message(header, message.body, seat.identity)
    return replace(envelope, letter=signed.letter, signature=signed.signature)


def lies_at_the_last_moment(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    return lies(world, held_back(world, envelope, SESSION_MS - 100), seen)


def lies_too_late(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    return lies(world, held_back(world, envelope, SESSION_MS + 3_000), seen)


def slow(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    return [held_back(world, envelope, SESSION_MS + 3_000)]


def at_the_last_moment(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    return [held_back(world, envelope, SESSION_MS - 100)]


def gone(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    if envelope.kind is Kind.PARTIAL_SIGNATURES:
        return [instead(world, envelope, Kind.GONE, Gone("nonces-gone"))]
    return [envelope]


def withdraws(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    if envelope.kind is Kind.PARTIAL_SIGNATURES:
        return [instead(world, envelope, Kind.WITHDRAW, Withdraw("owner-refused"))]
    return [envelope]


def rubbish_nonces(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    if envelope.kind is Kind.NONCES:
        return [resigned(world, envelope, pubnonces=(b"\x02" + b"\xff" * 65,))]
    return [envelope]


def nonces_of_another_wallet(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    if envelope.kind is Kind.NONCES:
        return [instead(world, envelope, Kind.NONCES, body_of(world, envelope), wallet_id=b"\x05" * 32)]
    return [envelope]


def unknown_nonce(world: World) -> bytes:
    """Return a public nonce whose secret is discarded."""
    labels = (world.entropy(), world.entropy())
    points = (SecretScalar.from_bytes(tagged_hash("test/nonce", label)).point() for label in labels)
    return b"".join(point.to_bytes() for point in points)


def volunteered(world: World, envelope: Envelope) -> Envelope:
    """Replace a message with unsolicited nonces."""
    until_ms = world.now.wall_ms + envelope.delay_ms + 60_000
    return instead(world, envelope, Kind.NONCES, Nonces((unknown_nonce(world),), until_ms), session_id=NO_ID)


def foreign_nonces(world: World, envelope: Envelope, seen: dict[str, bytes]) -> Iterable[Envelope]:
    """Send fresh nonces without knowing their secrets, then send a made-up partial signature."""
    if envelope.kind is Kind.NONCES:
        return [resigned(world, envelope, pubnonces=(unknown_nonce(world),))]
    if envelope.kind is Kind.GONE and seen.get(envelope.sender):
        forged = PartialSignatures((b"\x01" * 32,), bytes(32))
        session_id = seen[envelope.sender]
        return [instead(world, envelope, Kind.PARTIAL_SIGNATURES, forged, session_id=session_id)]
    return [envelope]


PROVABLE: dict[Misdeed, str] = {
    lies: "psig-invalid",
    lies_at_the_last_moment: "psig-invalid",
    rubbish_nonces: "nonces-invalid",
    foreign_nonces: "psig-invalid",
}
"""Misbehaviour that the messages prove, with the code of the complaint."""

OBSTRUCTIVE: tuple[Misdeed, ...] = (
    away,
    silent,
    without_nonces,
    slow,
    at_the_last_moment,
    gone,
    withdraws,
    nonces_of_another_wallet,
)
"""Behaviour that proves nothing, because the network, a restart or load could cause it."""

LATE_LIES: tuple[Misdeed, ...] = (lies_too_late,)
"""Misbehaviour whose proof may arrive after the request has ended."""

EVERY: tuple[Misdeed, ...] = (*PROVABLE, *OBSTRUCTIVE, *LATE_LIES)


class Bad:
    """A network hook that applies `deeds` to some nodes, delivers their messages first, and records the sessions."""

    def __init__(self, world: World, deeds: dict[str, Misdeed]) -> None:
        self._world = world
        self._deeds = deeds
        self._seen: dict[str, bytes] = {}
        self.sessions: dict[bytes, None] = {}

    def __call__(self, envelope: Envelope) -> Iterable[Envelope]:
        if envelope.kind is Kind.ORDER:
            header = msgspec.msgpack.decode(envelope.letter)[0]
            self.sessions[header[5]] = None
            self._seen[envelope.addressee] = header[5]
        deed = self._deeds.get(envelope.sender)
        envelope.delay_ms = 20 if deed is None else 1
        return [envelope] if deed is None else deed(self._world, envelope, self._seen)
