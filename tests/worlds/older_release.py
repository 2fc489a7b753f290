"""Makes machines of a world look like release 3 on the wire: no revision in `Hello`, and no kinds from 120 on."""

from __future__ import annotations

from msgspec.structs import replace
from worlds.wire import Envelope
from worlds.world import World

from cluster.messages.codec import seal_message, stored_message
from cluster.messages.kinds import NO_ID, Kind, SignedMessage


def run_older(world: World, *names: str) -> None:
    """Treat these machines of a new world as older ones. A newer message for one of them fails the test."""

    def hook(envelope: Envelope) -> list[Envelope]:
        assert envelope.addressee not in names or envelope.kind < Kind.INSTRUCTION, envelope.kind
        return [envelope]

    def deliver(envelope: Envelope) -> None:
        if envelope.kind is Kind.HELLO and {envelope.sender, envelope.addressee} & set(names):
            hello = stored_message(SignedMessage(envelope.letter, envelope.signature))
            header = replace(hello.header, session_id=NO_ID)
            signed = seal_message(header, hello.body, world.seats[envelope.sender].identity)
            envelope.letter, envelope.signature = signed.letter, signed.signature
        World.deliver(world, envelope)

    if names:
        world.hook, world.deliver = hook, deliver
