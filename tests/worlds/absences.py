"""Ways in which a simulated node loses its coordinator, returns, or is kept from catching up."""

from msgspec.structs import replace

from cluster.protocol.messages.codec import seal_message, stored_message
from cluster.protocol.messages.kinds import NO_ID, Kind, SignedMessage


def come_back(world, *names):
    for name in names:
        world.restart(name)
    world.run(ms=25_000)


def drop(world, is_lost=lambda envelope: False):
    world.hook = lambda envelope: [] if is_lost(envelope) else [envelope]


def cut_off(world, name):
    drop(world, lambda envelope: name in (envelope.sender, envelope.addressee))


def never_confirm(world):
    """Make the coordinator never say that a node has caught up."""

    def alter(envelope):
        if envelope.kind is Kind.HELLO and envelope.sender == "coord":
            hello = stored_message(SignedMessage(envelope.letter, envelope.signature))
            header = replace(hello.header, request_id=NO_ID)
            signed = seal_message(header, hello.body, world.seats["coord"].identity)
            envelope.letter, envelope.signature = signed.letter, signed.signature
        return [envelope]

    world.hook = alter
