"""Makes machines of a world greet as another release."""

from __future__ import annotations

from msgspec.structs import replace
from worlds.wire import Envelope
from worlds.world import World

from cluster.protocol.messages.codec import seal_message, stored_message
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.messages.release import RELEASE


def greet_as(world: World, *names: str, release: int = RELEASE + 1) -> None:
    """Have these machines, and no others, run `release` from their next greeting on.

    They refuse the others too: to them, the others' greetings seem to differ by as much in the other direction.
    """

    def deliver(envelope: Envelope) -> None:
        if (envelope.sender in names) != (envelope.addressee in names) and envelope.kind is Kind.HELLO:
            stated = release if envelope.sender in names else max(0, 2 * RELEASE - release)
            hello = stored_message(SignedMessage(envelope.letter, envelope.signature))
            header = replace(hello.header, session_id=stated.to_bytes(32))
            signed = seal_message(header, hello.body, world.seats[envelope.sender].identity)
            envelope.letter, envelope.signature = signed.letter, signed.signature
        type(world).deliver(world, envelope)

    world.deliver = deliver


def restart_as(world: World, *names: str, release: int = RELEASE + 1) -> None:
    """Restart these machines as `release`, and let everybody greet."""
    greet_as(world, *names, release=release)
    for name in names:
        world.restart(name)
    world.run(ms=6_000)
