"""The initiator's side of BIP 324's encrypted transport (v2), over btclib's cipher. This does no I/O."""

from __future__ import annotations

import secrets

from btclib.ecc.ellswift import ELL_SIZE
from btclib.p2p import Message, bip324
from btclib.p2p.limits import MAX_PROTOCOL_MESSAGE_LENGTH
from ecc.ecc import ellswift

MAX_GARBAGE_BYTES = 4095

MAX_CONTENTS_BYTES = 1 + 12 + MAX_PROTOCOL_MESSAGE_LENGTH
"""The largest message, with its type written out. The limit holds for decoys too."""


class EncryptedTransport:
    """A `chain.transport.Transport` that hides the messages from whoever only listens. It authenticates nobody."""

    is_encrypted = True
    _cipher: bip324.Cipher
    """Set by `answer`."""

    def __init__(self, magic: bytes, seckey: bytes, public_key: bytes, garbage: bytes) -> None:
        self.magic = magic
        self._seckey = seckey
        self._public_key = public_key
        self._garbage = garbage
        self._aad: bytes | None = None
        """What the peer's next packet authenticates: its garbage, then nothing. None until the garbage has ended."""
        self._packet_bytes: int | None = None
        self._has_version = False

    @classmethod
    def fresh(cls, magic: bytes) -> EncryptedTransport:
        """Return a transport with a new key, and with garbage of a random length, as Bitcoin Core sends it."""
        seckey = secrets.token_bytes(32)
        garbage = secrets.token_bytes(
            secrets.randbelow(MAX_GARBAGE_BYTES)
        )  # btcd refuses the greatest length
        return cls(magic, seckey, ellswift.create(seckey), garbage)

    def greeting(self) -> bytes:
        """Return our public key and garbage."""
        return self._public_key + self._garbage

    def answer(self, received: bytearray) -> bytes | None:
        """Derive the keys from the peer's public key, and return our garbage terminator and version packet."""
        if len(received) < ELL_SIZE:
            return None
        their_key = _take(received, ELL_SIZE)
        self._cipher = bip324.Cipher(self._seckey, self._public_key, their_key, True, self.magic)
        self._seckey = b""
        return bytes(self._cipher.send_garbage_terminator + self._cipher.encrypt(b"", self._garbage))

    def encode(self, message: Message) -> bytes:
        """Return a message as a packet."""
        return bytes(self._cipher.encrypt(bip324.contents_from_message(message.command, message.payload)))

    def decode(self, received: bytearray) -> Message | None:
        """Return the next packet's message. A decoy is returned too, so that the caller's deadline ends a flood."""
        if self._aad is None:
            self._aad = self._take_garbage(received)
        if self._aad is None or (packet := self._take_packet(received)) is None:
            return None
        contents, is_decoy = self._cipher.decrypt(packet, self._aad)
        self._aad = b""
        # The first packet that is no decoy is the version packet, whose contents are reserved for extensions.
        command, payload = _parse(contents) if self._has_version and not is_decoy else ("", b"")
        self._has_version |= not is_decoy
        return Message(self.magic, command, payload, check_validity=False)

    def _take_garbage(self, received: bytearray) -> bytes | None:
        most_bytes = MAX_GARBAGE_BYTES + bip324.GARBAGE_TERMINATOR_LEN
        size = received.find(self._cipher.recv_garbage_terminator, 0, most_bytes)
        if size >= 0:
            return _take(received, size + bip324.GARBAGE_TERMINATOR_LEN)[:size]
        if len(received) >= most_bytes:
            raise ValueError(f"received more than {MAX_GARBAGE_BYTES} bytes of garbage")
        return None

    def _take_packet(self, received: bytearray) -> bytes | None:
        if self._packet_bytes is None:
            if len(received) < bip324.LENGTH_LEN:
                return None
            size = self._cipher.decrypt_length(_take(received, bip324.LENGTH_LEN))
            if size > MAX_CONTENTS_BYTES:
                raise ValueError(f"received a packet of {size} bytes; the limit is {MAX_CONTENTS_BYTES}")
            self._packet_bytes = bip324.HEADER_LEN + size + bip324.TAG_LEN
        if len(received) < self._packet_bytes:
            return None
        packet = _take(received, self._packet_bytes)
        self._packet_bytes = None
        return packet


def _take(received: bytearray, count: int) -> bytes:
    taken = bytes(memoryview(received)[:count])
    del received[:count]
    return taken


def _parse(contents: bytes) -> tuple[str, bytes]:
    try:
        command, payload = bip324.message_from_contents(contents)
    except ValueError:  # a later BIP may assign this short id
        return "", b""
    return command, payload
