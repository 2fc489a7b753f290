"""Encoding, signing, verification and strict decoding of messages.

Checks run in a fixed order: size, signature over the exact bytes, decoding, canonical form, then the header's
fields. Every failure raises `BadMessage` with a code. No input raises any other exception.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache, lru_cache
from typing import Protocol

import msgspec
from msgspec import Struct
from nacl.bindings import crypto_sign_open
from nacl.exceptions import BadSignatureError

from cluster.protocol.messages.changes.board import SignedStatement, Statement
from cluster.protocol.messages.kinds import (
    KINDS,
    MAX_MESSAGE_BYTES,
    NO_ID,
    PROTOCOL_VERSION,
    Body,
    Header,
    Kind,
    SignedMessage,
)

SIGNATURE_DOMAIN = b"assent/letter/v1\x00"
"""The prefix of the signed bytes, which keeps a message's signature from being valid for any other purpose."""

STATEMENT_PURPOSE = b"statement\x00"
"""What follows the prefix in a statement's signed bytes. No message begins so, so neither can pass for the other."""

_MALFORMED = (msgspec.DecodeError, UnicodeDecodeError, RecursionError, ValueError, TypeError, OverflowError)

_MAX_CACHED_BYTES = 4096
"""The largest message whose signature check is cached."""


class BadMessage(Exception):
    """A message was rejected. `code` is stable, and the text never quotes the message's content."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(f"{code}: {text}")
        self.code = code


class WrongParty(BadMessage):
    """A message is from or for the key `party`, which does not have the role that this needs."""

    def __init__(self, code: str, text: str, party: bytes) -> None:
        super().__init__(code, text)
        self.party = party


class Identity(Protocol):
    """An Ed25519 identity key that signs messages without exposing its secret key."""

    @property
    def public(self) -> bytes:
        """The public key, 32 bytes."""

    def sign(self, message: bytes) -> bytes:
        """Return the 64-byte Ed25519 signature of `message`."""


class _Frame(msgspec.Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    header: Header
    body: msgspec.Raw


class Message(Struct, frozen=True):
    """A decoded message with a valid signature, and the bytes that were signed."""

    header: Header
    body: Body
    signed: SignedMessage


_encoder = msgspec.msgpack.Encoder()
_frames = msgspec.msgpack.Decoder(_Frame)


@cache
def _body_decoder(kind: Kind) -> msgspec.msgpack.Decoder[Body]:
    """Return the body decoder for a message kind. Decoders are built lazily, as most commands need few or none."""
    return msgspec.msgpack.Decoder(KINDS[kind].body)


def encode(value: object) -> bytes:
    """Return the canonical encoding of a value: MessagePack with positional arrays."""
    return _encoder.encode(value)


def decode[S](data: bytes, kind: type[S]) -> S:
    """Decode a struct, raising ValueError unless `data` is its canonical encoding, in today's or a stored layout."""
    try:
        return _decode_exactly(data, kind)
    except ValueError:
        from assent_migrations.layouts import upgraded

        if (current := upgraded(data, kind)) == data:
            raise
    return _decode_exactly(current, kind)


def _decode_exactly[S](data: bytes, kind: type[S]) -> S:
    try:
        value = msgspec.msgpack.decode(data, type=kind)
    except _MALFORMED as error:
        raise ValueError(f"not a valid {kind.__name__}: {type(error).__name__}") from None
    if encode(value) != data:
        raise ValueError(f"not the canonical encoding of a {kind.__name__}")
    return value


Encoder = Callable[[Struct], bytes]


def stored_encoders() -> Iterator[Encoder]:
    """Yield `encode`, and then the encoder of stored layouts, for a signature that covers a record's encoding."""
    yield encode
    from assent_migrations.layouts import as_stored

    yield as_stored


def seal_message(header: Header, body: Body, identity: Identity) -> SignedMessage:
    """Encode and sign a message. Raises ValueError if it exceeds the size limit of its kind."""
    message = encode((header, body))
    cap = KINDS[header.kind].cap
    if len(message) > cap:
        raise ValueError(f"a {header.kind.name} message of {len(message)} bytes exceeds its limit of {cap}")
    return SignedMessage(message, identity.sign(SIGNATURE_DOMAIN + message))


def verify_signature(public: bytes, message: bytes, signature: bytes) -> bool:
    """Return True if `signature` (64 bytes) is a valid signature of `message` by `public` (32 bytes)."""
    if len(signature) != 64 or len(public) != 32:
        return False
    check = _verify_cached if len(message) <= _MAX_CACHED_BYTES else _verify
    return check(public, message, signature)


def _verify(public: bytes, message: bytes, signature: bytes) -> bool:
    try:
        crypto_sign_open(signature + SIGNATURE_DOMAIN + message, public)
    except (BadSignatureError, ValueError):
        return False
    return True


# A message is verified on arrival and again wherever it serves as proof. The cache key is the exact key,
# message and signature.
_verify_cached = lru_cache(maxsize=256)(_verify)


def clear_signature_cache() -> None:
    """Clear the signature cache, for benchmarks in which several parties share one process."""
    _verify_cached.cache_clear()


def open_message(message: bytes, signature: bytes, sender: bytes) -> Message:
    """Verify and decode a message from `sender` (an identity key, 32 bytes).

    Raises:
        BadMessage: the size, signature, encoding, version or sender is invalid.
    """
    check_signature(sender, message, signature)
    opened = _decode(message, signature)
    if opened.header.sender != sender:
        raise BadMessage("letter-sender", "the sender in the header is not the signer")
    return opened


def check_signature(sender: bytes, message: bytes, signature: bytes) -> None:
    """Raise BadMessage if a message is too large, or `sender` has not signed it."""
    if len(message) > MAX_MESSAGE_BYTES:
        raise BadMessage(
            "letter-oversize", f"the message has {len(message)} bytes, and the limit is {MAX_MESSAGE_BYTES}"
        )
    if not verify_signature(sender, message, signature):
        raise BadMessage("letter-signature", "the signature does not match the sender's key")


def header_of(message: bytes) -> Header:
    """Return a message's header without verifying the signature. Raises BadMessage if it cannot be parsed."""
    if len(message) > MAX_MESSAGE_BYTES:
        raise BadMessage(
            "letter-oversize", f"the message has {len(message)} bytes, and the limit is {MAX_MESSAGE_BYTES}"
        )
    try:
        return _frames.decode(message).header
    except _MALFORMED:
        raise BadMessage("letter-form", "malformed message") from None


def open_inner(inner: SignedMessage, *kinds: Kind) -> Message:
    """Verify and decode an embedded message of one of `kinds`. The caller must check who sent it."""
    if len(inner.letter) > max(KINDS[kind].cap for kind in kinds):
        raise BadMessage(
            "letter-oversize",
            f"an inner {_kind_names(kinds)} message of {len(inner.letter)} bytes exceeds its size limit",
        )
    opened = _decode(inner.letter, inner.signature)
    if opened.header.kind not in kinds:
        raise BadMessage("letter-kind", f"expected an inner {_kind_names(kinds)}")
    if not verify_signature(opened.header.sender, inner.letter, inner.signature):
        raise BadMessage("letter-signature", "the inner message's signature does not match its sender's key")
    return opened


def _kind_names(kinds: Sequence[Kind]) -> str:
    """Name the first few kinds, so that an error stays one short line."""
    return " or ".join(kind.name for kind in kinds[:5]) + (" or similar" if kinds[5:] else "")


def stored_message(stored: SignedMessage) -> Message:
    """Decode a message from the local record log, skipping the signature check that it passed when received."""
    return _decode(stored.letter, stored.signature)


def _decode(message: bytes, signature: bytes) -> Message:
    try:
        frame = _frames.decode(message)
    except _MALFORMED:
        raise BadMessage("letter-form", "malformed message") from None
    header = frame.header
    if header.version != PROTOCOL_VERSION:
        raise BadMessage(
            "letter-version",
            f"unsupported protocol version {header.version}; this program uses {PROTOCOL_VERSION}",
        )
    if len(message) > KINDS[header.kind].cap:
        raise BadMessage(
            "letter-oversize", f"a {header.kind.name} message of {len(message)} bytes exceeds its size limit"
        )
    if encode((header, frame.body)) != message:
        raise BadMessage("letter-form", "the message is not canonically encoded")
    return Message(header, _body(header.kind, bytes(frame.body)), SignedMessage(message, signature))


def _body(kind: Kind, data: bytes) -> Body:
    """Decode a body in today's or a stored layout. A machine may send or relay a message from its record log."""
    try:
        return _exact_body(kind, data)
    except BadMessage:
        from assent_migrations.layouts import upgraded_body

        if (current := upgraded_body(data, KINDS[kind].body)) == data:
            raise
    return _exact_body(kind, current)


def _exact_body(kind: Kind, data: bytes) -> Body:
    try:
        body = _body_decoder(kind).decode(data)
        canonical = encode(body)
    except _MALFORMED:
        raise BadMessage("letter-form", f"malformed {kind.name} body") from None
    if canonical != data:
        raise BadMessage("letter-form", "the message is not canonically encoded")
    return body


class MessageSigner:
    """Builds and signs one sender's messages. Sequence numbers restart with each process run, named by `boot_id`."""

    def __init__(self, identity: Identity, cluster_id: bytes, boot_id: bytes) -> None:
        self._identity = identity
        self._cluster_id = cluster_id
        self.boot_id = boot_id
        self._sequence = 0

    @property
    def public(self) -> bytes:
        """The public identity key, 32 bytes."""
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
        """Return a signed message with the next sequence number. Raises ValueError if it exceeds its size limit."""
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

    def sign_statement(self, statement: Statement) -> SignedStatement:
        """Return a signed statement for the board."""
        data = encode(statement)
        return SignedStatement(data, self._identity.sign(SIGNATURE_DOMAIN + STATEMENT_PURPOSE + data))


IDEMPOTENT = frozenset({Kind.REQUEST, Kind.KEYGEN_REQUEST, Kind.PERSON_SAYS, Kind.DRILL_REQUEST})
"""Message kinds that are exempt from the replay check. Their ids are hashes of their content, so a duplicate is
harmless, whatever its order and whichever coordinator receives it.
"""


@dataclass(slots=True)
class MessageVerifier:
    """Checks the headers of one recipient's messages: cluster, addressee, expiry and sequence number."""

    cluster_id: bytes
    public: bytes
    peers: frozenset[bytes]
    late: frozenset[Kind]
    _last_sequence: dict[bytes, dict[bytes, int]]

    MAX_BOOTS = 8

    @classmethod
    def of(
        cls, cluster_id: bytes, public: bytes, peers: Iterable[bytes] = (), late: Iterable[Kind] = ()
    ) -> MessageVerifier:
        """Create a verifier for the recipient whose identity key is `public`.

        `peers` are other recipients whose messages are also accepted, for the kinds in `IDEMPOTENT` only.
        `late` lists kinds to accept even when expired, so that a peer with a wrong clock does not appear
        offline.
        """
        return cls(cluster_id, public, frozenset(peers), frozenset(late), {})

    def check(self, header: Header, wall_ms: int, *, is_ordered: bool = True) -> None:
        """Raise BadMessage if the message is for another cluster or addressee, has expired, or is a replay.

        Without `is_ordered` the sequence number is ignored: a freeze overtakes the messages that wait for a greeting.
        """
        if header.cluster_id != self.cluster_id:
            raise BadMessage("letter-cluster", "the message belongs to another cluster")
        is_idempotent = header.kind in IDEMPOTENT
        if header.addressee != self.public and not (is_idempotent and header.addressee in self.peers):
            raise BadMessage("letter-addressee", "the message is addressed to another party")
        if header.expires_at_ms < wall_ms and header.kind not in self.late:
            raise BadMessage("letter-expired", "the message expired before it arrived; check both clocks")
        if is_idempotent or not is_ordered:
            return
        boots = self._last_sequence.setdefault(header.sender, {})
        if header.sequence <= boots.get(header.boot_id, 0):
            raise BadMessage(
                "letter-repeated", "the sequence number is not higher than the last one received"
            )
        boots.pop(header.boot_id, None)
        boots[header.boot_id] = header.sequence
        while len(boots) > self.MAX_BOOTS:
            boots.pop(next(iter(boots)))
