"""Tails as an attacker would write them."""

from msgspec import msgpack
from worlds.wire import Envelope

from assent_migrations.layouts import LAYOUTS
from cluster.protocol.messages.codec import SIGNATURE_DOMAIN
from cluster.protocol.messages.kinds import Kind, SignedMessage

EVEN = ((65_000, b"\xc1required"),)
ODD = ((65_001, b"\xc1optional"),)


def with_tail(signed, tail, identity):
    """Return a message that has no tail with `tail` written out, signed by `identity`."""
    header, body = msgpack.decode(signed.letter)
    if header[1] == Kind.REQUEST:  # as it was stored, without tags
        body = body[: LAYOUTS["Request"].count]
    if header[1] == Kind.KEYGEN_REQUEST:
        body = body[: LAYOUTS["KeygenRequest"].count]
    if header[1] == Kind.VERDICT:
        body = body[: LAYOUTS["Verdict"].count]
    letter = msgpack.encode([header, [*body, tail]])
    return SignedMessage(letter, identity.sign(SIGNATURE_DOMAIN + letter))


def adding(world, tail, senders):
    """Return a hook that gives every message of these senders a tail."""

    def hook(envelope):
        if envelope.sender not in senders:
            return [envelope]
        signed = with_tail(envelope, tail, world.seats[envelope.sender].identity)
        return [Envelope(envelope.sender, envelope.addressee, signed.letter, signed.signature)]

    return hook
