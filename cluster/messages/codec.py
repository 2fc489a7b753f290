"""Letters to bytes and back: sign, verify, decode strictly, re-encode and compare.

The order is fixed: size, signature over the exact bytes, decoding, canonical form, then the header's sense.
Whatever is wrong with a letter becomes one `BadMessage` with a code; no input raises anything else.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from functools import cache, lru_cache
from typing import Protocol, TypeVar

import msgspec
from msgspec import Struct
from nacl.bindings import crypto_sign_open
from nacl.exceptions import BadSignatureError

from cluster.messages.kinds import (
    KINDS,
    MAX_LETTER_BYTES,
    NO_ID,
    PROTOCOL_VERSION,
    Body,
    Header,
    Kind,
    SignedMessage,
)

SIGNATURE_DOMAIN = b"assent/letter/v1\x00"
"""Stands before the letter's bytes under every signature, so that it can be taken for nothing else."""

_MALFORMED = (msgspec.DecodeError, UnicodeDecodeError, RecursionError, ValueError, TypeError, OverflowError)

_MOST_KEPT_BYTES = 4096
"""The largest letter whose signature's check is remembered."""

S = TypeVar("S")


class BadMessage(Exception):
    """A letter that cannot be used, with a stable code; `text` says more, without the letter's content."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(f"{code}: {text}")
        self.code = code


class Identity(Protocol):
    """An Ed25519 identity key that signs letters; the secret half stays inside."""

    @property
    def public(self) -> bytes:
        """The public key, 32 bytes."""

    def sign(self, message: bytes) -> bytes:
        """The 64-byte Ed25519 signature of `message`."""


class _Frame(msgspec.Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    header: Header
    body: msgspec.Raw


class Message(Struct, frozen=True):
    """A letter whose form and signature are good, with the bytes that were signed."""

    header: Header
    body: Body
    signed: SignedMessage


_encoder = msgspec.msgpack.Encoder()
_frames = msgspec.msgpack.Decoder(_Frame)


@cache
def _bodies(kind: Kind) -> msgspec.msgpack.Decoder[Body]:
    """Made when first needed: most commands read few kinds, or none."""
    return msgspec.msgpack.Decoder(KINDS[kind].body)


def encode(value: msgspec.Struct) -> bytes:
    """The one encoding of a struct: MessagePack with positional arrays."""
    return _encoder.encode(value)


def decode(data: bytes, kind: type[S]) -> S:
    """A struct from its one encoding; ValueError for any other bytes."""
    try:
        value = msgspec.msgpack.decode(data, type=kind)
    except _MALFORMED as error:
        raise ValueError(f"not a {kind.__name__}: {type(error).__name__}") from None
    if _encoder.encode(value) != data:
        raise ValueError(f"not the one encoding of a {kind.__name__}")
    return value


def seal_message(header: Header, body: Body, identity: Identity) -> SignedMessage:
    """Write and sign a letter; ValueError when it is larger than its kind may be, before anything is sent."""
    message = _encoder.encode([header, body])
    cap = KINDS[header.kind].cap
    if len(message) > cap:
        raise ValueError(f"a {header.kind.name} of {len(message)} bytes is over its cap of {cap}")
    return SignedMessage(message, identity.sign(SIGNATURE_DOMAIN + message))


def verify_signature(public: bytes, message: bytes, signature: bytes) -> bool:
    """Whether `signature` (64 bytes) is the holder's of `public` (32 bytes) under exactly these letter bytes."""
    if len(signature) != 64 or len(public) != 32:
        return False
    check = _is_genuine_kept if len(message) <= _MOST_KEPT_BYTES else _is_genuine
    return check(public, message, signature)


def _is_genuine(public: bytes, message: bytes, signature: bytes) -> bool:
    try:
        crypto_sign_open(signature + SIGNATURE_DOMAIN + message, public)
    except (BadSignatureError, ValueError):
        return False
    return True


# A letter is looked at as it comes, and again wherever it is to prove something: exactly the same three, byte for byte.
_is_genuine_kept = lru_cache(maxsize=256)(_is_genuine)


def forget_checked() -> None:
    """Forget which signatures were checked: for a measurement in which several parties share one process."""
    _is_genuine_kept.cache_clear()


def open_message(message: bytes, signature: bytes, sender: bytes) -> Message:
    """Verify and decode a letter said to be from `sender` (an identity key, 32 bytes).

    Raises:
        BadMessage: oversize, signature, form, version or sender; nothing of the letter was acted upon.
    """
    if len(message) > MAX_LETTER_BYTES:
        raise BadMessage("letter-oversize", f"{len(message)} bytes")
    if not verify_signature(sender, message, signature):
        raise BadMessage("letter-signature", "the signature is not the sender's")
    opened = _decode(message, signature)
    if opened.header.sender != sender:
        raise BadMessage("letter-sender", "the header names another sender than the signature")
    return opened


def header_of(message: bytes) -> Header:
    """What a letter claims of itself; BadMessage when it is none. Nothing is checked but its form."""
    if len(message) > MAX_LETTER_BYTES:
        raise BadMessage("letter-oversize", f"{len(message)} bytes")
    try:
        return _frames.decode(message).header
    except _MALFORMED:
        raise BadMessage("letter-form", "not a letter") from None


def open_inner(inner: SignedMessage, *kinds: Kind) -> Message:
    """Open a letter of one of these kinds found inside another; the caller checks whose it should be."""
    if len(inner.letter) > max(KINDS[kind].cap for kind in kinds):
        raise BadMessage("letter-oversize", f"an inner {_either(kinds)} of {len(inner.letter)} bytes")
    opened = _decode(inner.letter, inner.signature)
    if opened.header.kind not in kinds:
        raise BadMessage("letter-kind", f"expected an inner {_either(kinds)}")
    if not verify_signature(opened.header.sender, inner.letter, inner.signature):
        raise BadMessage("letter-signature", "the inner signature is not the sender's")
    return opened


def _either(kinds: Iterable[Kind]) -> str:
    return " or ".join(kind.name for kind in kinds)


def stored_message(stored: SignedMessage) -> Message:
    """Decode a letter out of this machine's own records: it was verified before it was written there."""
    return _decode(stored.letter, stored.signature)


def _decode(message: bytes, signature: bytes) -> Message:
    try:
        frame = _frames.decode(message)
    except _MALFORMED:
        raise BadMessage("letter-form", "not a letter") from None
    header = frame.header
    if header.version != PROTOCOL_VERSION:
        raise BadMessage(
            "letter-version", f"protocol {header.version}, and this program speaks {PROTOCOL_VERSION}"
        )
    if len(message) > KINDS[header.kind].cap:
        raise BadMessage("letter-oversize", f"a {header.kind.name} of {len(message)} bytes")
    bodies = _bodies(header.kind)
    try:
        body = bodies.decode(frame.body)
    except _MALFORMED:
        raise BadMessage("letter-form", f"not a {header.kind.name}") from None
    if _encoder.encode([header, body]) != message:
        raise BadMessage("letter-form", "not in canonical form")
    return Message(header, body, SignedMessage(message, signature))


class MessageSigner:
    """Writes the letters of one identity: fills the header, counts the sequence of this boot id."""

    def __init__(self, identity: Identity, cluster_id: bytes, boot_id: bytes) -> None:
        self._identity = identity
        self._cluster_id = cluster_id
        self.boot_id = boot_id
        self._sequence = 0

    @property
    def public(self) -> bytes:
        """The identity key its letters are signed with, 32 bytes."""
        return self._identity.public

    def send(
        self,
        kind: Kind,
        addressee: bytes,
        body: Body,
        *,
        expires_at_ms: int,
        wallet_id: bytes = NO_ID,
        request_id: bytes = NO_ID,
        session_id: bytes = NO_ID,
    ) -> SignedMessage:
        """A signed letter with the next sequence number; ValueError when it is over its cap."""
        self._sequence += 1
        header = Header(
            version=PROTOCOL_VERSION,
            kind=kind,
            cluster_id=self._cluster_id,
            wallet_id=wallet_id,
            request_id=request_id,
            session_id=session_id,
            sender=self._identity.public,
            addressee=addressee,
            boot_id=self.boot_id,
            sequence=self._sequence,
            expires_at_ms=expires_at_ms,
        )
        return seal_message(header, body, self._identity)


IDEMPOTENT = frozenset({Kind.REQUEST, Kind.KEYGEN_REQUEST, Kind.PERSON_SAYS, Kind.DRILL_REQUEST})
"""Bound by their ids: the very same letter may come again, by another way, after others, or to another coordinator,
and changes nothing."""


@dataclass(slots=True)
class MessageVerifier:
    """Checks the header's sense for one listener: cluster, addressee, expiry, and no sequence heard twice."""

    cluster_id: bytes
    public: bytes
    peers: frozenset[bytes]
    late: frozenset[Kind]
    _heard: dict[bytes, dict[bytes, int]]

    MAX_BOOTS = 8

    @classmethod
    def of(
        cls, cluster_id: bytes, public: bytes, peers: Iterable[bytes] = (), late: Iterable[Kind] = ()
    ) -> MessageVerifier:
        """An ear for letters of this cluster to this identity key.

        Args:
            peers: to whom a letter that is bound by its ids may have been written instead.
            late: kinds that are heard although they have expired, so that a party with a wrong clock is not missing.
        """
        return cls(cluster_id, public, frozenset(peers), frozenset(late), {})

    def check(self, header: Header, wall_ms: int) -> None:
        """Raises BadMessage: another cluster, another addressee, expired, or a sequence that was heard before."""
        if header.cluster_id != self.cluster_id:
            raise BadMessage("letter-cluster", "it is about another cluster")
        is_bound = header.kind in IDEMPOTENT
        if header.addressee != self.public and not (is_bound and header.addressee in self.peers):
            raise BadMessage("letter-addressee", "it is for somebody else")
        if header.expires_at_ms < wall_ms and header.kind not in self.late:
            raise BadMessage("letter-expired", "it expired before it arrived; compare the clocks")
        if is_bound:
            return
        boots = self._heard.setdefault(header.sender, {})
        if header.sequence <= boots.get(header.boot_id, 0):
            raise BadMessage("letter-repeated", "its sequence number was heard before")
        boots.pop(header.boot_id, None)
        boots[header.boot_id] = header.sequence
        while len(boots) > self.MAX_BOOTS:
            boots.pop(next(iter(boots)))
