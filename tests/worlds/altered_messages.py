"""A fuzzer for compromised parties: it mutates their messages, signs them validly and sends them to anyone.

Mutations preserve types, so most messages pass the codec and reach a handler. Numbers take boundary values,
tuples shrink or grow, byte strings are swapped for others of the same length, and nested messages are mutated
too.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from random import Random
from typing import Any

import msgspec
from msgspec.structs import replace
from worlds.wire import Envelope
from worlds.world import World

from cluster.protocol.messages.codec import BadMessage, decode, encode, header_of, open_message, seal_message
from cluster.protocol.messages.kinds import KINDS, Body, Header, HeldParts, Kind, Request, SignedMessage
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Subject, describe
from cluster.protocol.wallets.scheme import Signer
from cluster.protocol.wallets.wallet import Wallet

BOUNDS = (0, 1, 2, 127, 128, 250, 251, 2**31 - 1, 2**53)
"""Boundary values for integers."""

KEPT = 60
"""How many messages are kept for each sender and kind, and how many byte strings for each length."""

LIFE_MS = 60_000


@dataclass
class Alterer:
    """A corpus of observed messages, and seeded mutations of their values."""

    random: Random
    said: dict[tuple[str, Kind], deque[Envelope]] = field(default_factory=dict)
    seen: dict[int, deque[bytes]] = field(default_factory=lambda: defaultdict(lambda: deque(maxlen=KEPT)))

    def receive(self, envelope: Envelope) -> None:
        """Add a message and all of its byte strings to the corpus."""
        key = envelope.sender, envelope.kind
        self.said.setdefault(key, deque(maxlen=KEPT)).append(envelope)
        for one in _bytes_in(msgspec.msgpack.decode(envelope.letter)):
            self.seen[len(one)].append(one)

    def any_of(self, senders: tuple[str, ...]) -> Envelope:
        """Return a random message from one of `senders`, choosing uniformly among the kinds."""
        return self.random.choice(self.said[self.random.choice([k for k in self.said if k[0] in senders])])

    def another(self, value: Any) -> Any:
        """Return a mutated value of the same type. In a compound value, only one element changes."""
        if isinstance(value, msgspec.Struct):
            name = self.random.choice(value.__struct_fields__)
            return replace(value, **{name: self.another(getattr(value, name))})
        if isinstance(value, tuple):
            return self._tuple(value)
        if isinstance(value, bytes):
            return self._bytes(value)
        if isinstance(value, str):
            return self.random.choice(("", "x", value[1:], value + value))
        if isinstance(value, int):
            return self.random.choice((*BOUNDS, value + 1, max(0, value - 1), value * 2))
        return value

    def _tuple(self, value: tuple[Any, ...]) -> tuple[Any, ...]:
        if not value:
            return (self.random.choice((0, *(self._like(n) for n in (32, 64, 66)))),)
        at = self.random.randrange(len(value))
        one = self.another(value[at])
        if self.random.random() < 0.5:
            return (*value[:at], one, *value[at + 1 :])
        return self.random.choice(
            (
                (*value[:at], *value[at + 1 :]),
                (*value, value[at]),
                (*value, one),
                value + value,
                tuple(self.random.sample(value, len(value))),
                (),
            )
        )

    def _bytes(self, value: bytes) -> bytes:
        if not value or self.random.random() < 0.05:
            return value + b"\x00"
        if self.random.random() < 0.4:
            return self._like(len(value))
        at = self.random.randrange(len(value))
        return value[:at] + bytes([value[at] ^ (1 << self.random.randrange(8))]) + value[at + 1 :]

    def _like(self, length: int) -> bytes:
        return self.random.choice(self.seen[length]) if self.seen[length] else bytes(length)


@dataclass
class Liars(Alterer):
    """The compromised parties of a world, which send forged messages in addition to their normal ones."""

    world: World = field(kw_only=True)
    wallet: Wallet = field(kw_only=True)
    names: tuple[str, ...] = field(kw_only=True)
    subjects: dict[bytes, Subject] = field(default_factory=dict)
    sequence: int = 0

    def __post_init__(self) -> None:
        self._by_key = {seat.identity.public: name for name, seat in self.world.seats.items()}

    def altered(self, envelope: Envelope) -> Envelope:
        """Return a mutation with the same sequence number, or the original if the mutation is too large."""
        seat = self.world.seats[envelope.sender]
        opened = open_message(envelope.letter, envelope.signature, seat.identity.public)
        return self._sealed(envelope, *self._changed(opened.header, opened.body))

    def anew(self, envelope: Envelope, *, addressee: str = "", changed: bool = True) -> Envelope:
        """Return the message, mutated if `changed`, with a fresh header as if a second process had sent it now."""
        seat = self.world.seats[envelope.sender]
        opened = open_message(envelope.letter, envelope.signature, seat.identity.public)
        header, body = self._changed(opened.header, opened.body) if changed else (opened.header, opened.body)
        self.sequence += 1
        to = addressee or envelope.addressee
        header = replace(
            header,
            addressee=self.world.seats[to].identity.public,
            boot_id=b"evil" * 4,
            sequence=self.sequence,
            expires_at_ms=self.world.now.wall_ms + LIFE_MS,
        )
        return self._sealed(Envelope(envelope.sender, to, envelope.letter, envelope.signature), header, body)

    def _changed(self, header: Header, body: Body) -> tuple[Header, Body]:
        if self.random.random() < 0.15:
            return self._other_header(header), body
        for _ in range(self.random.choice((1, 1, 1, 2, 3))):
            body = self.another(body)
        return (self._fitting(header, body) if self.random.random() < 0.5 else header), body

    def _other_header(self, header: Header) -> Header:
        """Change the kind to one with the same body type, or take an id from another message."""
        kinds = [kind for kind in Kind if KINDS[kind].body is KINDS[header.kind].body]
        other = header_of(self.any_of(tuple(self.world.seats)).letter)
        name = self.random.choice(("kind", "wallet_id", "request_id", "session_id"))
        if name == "kind":
            return replace(header, kind=self.random.choice(kinds))
        return replace(header, **{name: getattr(other, name)})

    def _fitting(self, header: Header, body: Body) -> Header:
        """Recompute the header's ids to match the mutated body, where an attacker could."""
        try:
            decode(encode(body), type(body))
            if isinstance(body, Request):
                subject = describe(self.wallet, body, header.sender)
                return replace(header, request_id=subject.request_id)
            if isinstance(body, HeldParts) and header.request_id in self.subjects:
                signers = [Signer(part.participant, part.pubnonces) for part in body.signers]
                session_id = self.subjects[header.request_id].session_id(signers)
                return replace(header, session_id=session_id)
        except (BadRequest, ValueError):
            pass  # the body is invalid, so no id can match
        return header

    def another(self, value: Any) -> Any:
        """Also handle nested messages: mutate and re-sign one from a compromised party, or swap it for another."""
        if not isinstance(value, SignedMessage) or self.random.random() < 0.2:
            return super().another(value)
        try:
            header = header_of(value.letter)
            name = self._by_key[header.sender]
            opened = open_message(value.letter, value.signature, header.sender)
        except (BadMessage, KeyError):
            return value  # already corrupted by an earlier mutation
        if name in self.names and self.random.random() < 0.8:
            as_said = Envelope(name, name, value.letter, value.signature)
            changed = self._sealed(as_said, *self._changed(opened.header, opened.body))
            return SignedMessage(changed.letter, changed.signature)
        likes = [one for (_, kind), many in self.said.items() if kind is header.kind for one in many]
        like = self.random.choice(likes) if likes else value
        return SignedMessage(like.letter, like.signature)

    def _sealed(self, envelope: Envelope, header: Header, body: Body) -> Envelope:
        try:
            signed = seal_message(header, body, self.world.seats[envelope.sender].identity)
        except (ValueError, OverflowError):  # exceeds the size limit of its kind, or an integer overflows
            return envelope
        return Envelope(
            envelope.sender, envelope.addressee, signed.letter, signed.signature, envelope.delay_ms
        )


def _bytes_in(tree: Any) -> Iterator[bytes]:
    if isinstance(tree, bytes):
        yield tree
    elif isinstance(tree, list):
        for one in tree:
            yield from _bytes_in(one)
