"""The simulated network: messages in transit, and hooks that drop, repeat, delay, reorder or corrupt them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from random import Random

from msgspec import msgpack

from cluster.protocol.messages.kinds import Kind


@dataclass
class Envelope:
    """A message in transit. A hook may change, drop or duplicate it."""

    sender: str
    addressee: str
    letter: bytes
    signature: bytes
    delay_ms: int = 5

    @property
    def kind(self) -> Kind:
        """The message kind, read from the header."""
        return Kind(msgpack.decode(self.letter)[0][1])


Hook = Callable[[Envelope], Iterable[Envelope]]


def honest(envelope: Envelope) -> Iterable[Envelope]:
    """Deliver the message unchanged."""
    return [envelope]


def rough(random: Random, *, lose: float, repeat: float, alter: float, late_ms: int) -> Hook:
    """Return a hook that randomly drops, repeats, corrupts and delays (and so reorders) messages."""

    def hook(envelope: Envelope) -> Iterable[Envelope]:
        if random.random() < lose:
            return
        copies = 1 + (random.random() < repeat)
        for _ in range(copies):
            message = envelope.letter
            if random.random() < alter:
                at = random.randrange(len(message))
                message = message[:at] + bytes([message[at] ^ (1 << random.randrange(8))]) + message[at + 1 :]
            delay_ms = random.randint(1, late_ms)
            yield Envelope(envelope.sender, envelope.addressee, message, envelope.signature, delay_ms)

    return hook
