"""One connection to a peer, without I/O: the handshake, `init`, pings and deadlines."""

from __future__ import annotations

from curve import Point, SecretScalar
from lightning.wire.codec import WireError
from lightning.wire.features import (
    OUR_FEATURES,
    Features,
    chain_hash,
    feature_bits,
    feature_vector,
    unknown_required,
)
from lightning.wire.messages import Ignored, Init, Message, Ping, Pong, decode_message, encode_message
from lightning.wire.noise import Handshake

HANDSHAKE_S = 30.0
"""How long a peer may take until its `init` has arrived."""

PING_AFTER_S = 60.0
SILENCE_S = 150.0
"""How long a peer may send no complete message."""

MAX_UNSENT_BYTES = 1024 * 1024

MAX_FEATURE_BYTES = 8_192
"""Enough for every bit that lnd can set. It bounds the work that one `init` causes."""

_NO_PONG_BYTES = 65_532
"""A ping that asks for this many bytes or more gets no answer (BOLT 1)."""


class Session:
    """Turns a peer's bytes into messages, and ours into bytes. After a WireError the connection must end.

    With `peer` we are the initiator. The caller sends what collects in `outgoing`, and deletes it there. Times are
    seconds on a monotonic clock.
    """

    def __init__(
        self, network: str, identity: SecretScalar, ephemeral: SecretScalar, peer: Point | None, now_s: float
    ) -> None:
        self._network, self._handshake = network, Handshake(identity, ephemeral, peer)
        self._incoming, self.outgoing = bytearray(), bytearray(self._handshake.greeting)
        self._heard_s, self._has_pinged = now_s, False
        self.features: Features | None = None
        """The peer's features, once its `init` has arrived."""
        self.message_count = 0
        """The number of messages received, including those that `receive` does not return."""

    @property
    def peer(self) -> bytes | None:
        """The peer's node id, once the handshake has authenticated it."""
        peer = self._handshake.peer
        return None if peer is None or self._handshake.cipher is None else peer.to_bytes()

    def receive(self, data: bytes, now_s: float) -> list[Message]:
        """Return the messages that `data` completes, except `init`, `ping`, an empty `pong` and those to be ignored."""
        self._incoming += data
        messages = []
        while len(self._incoming) >= (size := (self._handshake.cipher or self._handshake).needs):
            part = bytes(self._incoming[:size])
            del self._incoming[:size]
            if self._handshake.cipher is None:
                self._read_act(part)
            elif (plain := self._handshake.cipher.read(part)) is not None:
                self._heard_s, self._has_pinged = now_s, False
                self.message_count += 1
                if (message := self._handle(decode_message(plain))) is not None:
                    messages.append(message)
        return messages

    def send(self, message: Message) -> None:
        """Append a message to `outgoing`. Raise ValueError if it does not fit, or the handshake is not complete."""
        if self._handshake.cipher is None:
            raise ValueError("no message can be sent before the handshake is complete")
        self.outgoing += self._handshake.cipher.write(encode_message(message))

    def tick(self, now_s: float) -> None:
        """Ping a quiet peer. Raise WireError if it has missed a deadline, or leaves too much unread."""
        self._check_unsent()
        silent_s = now_s - self._heard_s
        if self.features is None:
            if silent_s > HANDSHAKE_S:
                raise WireError(
                    f"no handshake within {HANDSHAKE_S:.0f} s; is the address that of a Lightning node?"
                )
        elif silent_s > SILENCE_S:
            raise WireError(f"the peer has sent no message for {SILENCE_S:.0f} s")
        elif silent_s > PING_AFTER_S and not self._has_pinged:
            self._has_pinged = True
            self.send(Ping(0))

    def _check_unsent(self) -> None:
        if len(self.outgoing) > MAX_UNSENT_BYTES:
            raise WireError(f"the peer leaves more than {MAX_UNSENT_BYTES:,} bytes unread")

    def _read_act(self, act: bytes) -> None:
        self.outgoing += self._handshake.read(act)
        if self._handshake.cipher is not None:
            self.send(Init(b"", feature_vector(OUR_FEATURES), (chain_hash(self._network),)))

    def _handle(self, message: Message) -> Message | None:
        if self.features is None:
            self.features = self._checked_features(message)
        elif isinstance(message, Init):
            raise WireError("the peer sent init twice")
        elif isinstance(message, Ping):
            if message.pong_bytes < _NO_PONG_BYTES:
                self.send(Pong(bytes(message.pong_bytes)))
                self._check_unsent()
        elif not isinstance(message, Ignored) and message != Pong():
            return message
        return None

    def _checked_features(self, init: Message) -> Features:
        if not isinstance(init, Init):
            raise WireError("the peer's first message is not init")
        if init.networks is not None and chain_hash(self._network) not in init.networks:
            raise WireError(f"the peer is not on {self._network}")
        if max(len(init.features), len(init.global_features)) > MAX_FEATURE_BYTES:
            raise WireError(f"the peer's features have more than {MAX_FEATURE_BYTES} bytes")
        features = feature_bits(init.global_features) | feature_bits(init.features)
        if unknown := unknown_required(features):
            raise WireError(f"the peer requires feature {unknown[0]} of BOLT 9, which Assent lacks")
        return features
