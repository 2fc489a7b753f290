"""Makes machines of a world greet as another release."""

from __future__ import annotations

from msgspec.structs import replace
from worlds.wire import Envelope
from worlds.world import World

from cluster.protocol.messages.codec import seal_message, stored_message
from cluster.protocol.messages.kinds import Kind, SignedMessage


def run_older(world: World, *names: str, revision: int = 8) -> None:
    """Have these machines, and no others, greet with `revision` from now on. The default is that of release 13."""

    def deliver(envelope: Envelope) -> None:
        if envelope.kind is Kind.HELLO and envelope.sender in names:
            hello = stored_message(SignedMessage(envelope.letter, envelope.signature))
            header = replace(hello.header, session_id=revision.to_bytes(32))
            signed = seal_message(header, hello.body, world.seats[envelope.sender].identity)
            envelope.letter, envelope.signature = signed.letter, signed.signature
        type(world).deliver(world, envelope)

    world.deliver = deliver
