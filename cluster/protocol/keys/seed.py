"""Derives all of a node's secret keys from one seed.

Each key is HKDF-SHA256 of the seed under a label of purpose, network and index, so no key serves two purposes.
A label must never change, since seed phrases on paper depend on it. `Seed.wipe` clears our own buffer. Copies that
Python made may remain until the process exits.
"""

from __future__ import annotations

import hmac
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NoReturn, Protocol

from mnemonic import Mnemonic
from nacl.bindings import crypto_scalarmult_base
from nacl.signing import SigningKey

from cluster.protocol.messages.types import LISTED_KEYS
from curve import SecretScalar, lone_child

if TYPE_CHECKING:
    from cluster.protocol.messages.codec import Identity

__all__ = [
    "ENTROPY_BYTES",
    "Seed",
    "Keys",
    "ConnectionKeys",
    "Secrets",
    "IdentityKey",
    "TransportKey",
]

ENTROPY_BYTES = 32
"""The size of a seed."""

_SALT = b"assent/seed/1"
_MAX_INDEX = 2**31 - 1


class _Redacted:
    """Base class for objects that hold a secret: the repr hides it, and pickling and copying fail."""

    __slots__ = ()

    def __repr__(self) -> str:
        return f"{type(self).__name__}(…)"

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"a {type(self).__name__} cannot be copied or pickled")


class Seed(_Redacted):
    """The 32 bytes of entropy behind a seed phrase. This is the only secret that an owner must back up."""

    __slots__ = ("_entropy",)

    def __init__(self, entropy: bytes | bytearray) -> None:
        """Copy `entropy`, which must come from the system's random source. Raise ValueError unless it is 32 bytes."""
        if len(entropy) != ENTROPY_BYTES:
            raise ValueError(f"a seed must be {ENTROPY_BYTES} bytes, not {len(entropy)}")
        self._entropy = bytearray(entropy)

    @classmethod
    def from_words(cls, text: str) -> Seed:
        """Parse a 24-word seed phrase in any form that `SeedPhrase` accepts.

        Raises:
            SeedWordsError: the word count or the checksum is wrong, or a word is not on the BIP 39 list.
        """
        from cluster.protocol.keys.seed_phrase import SeedPhrase  # imported late: only a recovery reads words

        words = SeedPhrase()
        words.read(text)
        return cls(words.entropy())

    def words(self) -> tuple[str, ...]:
        """Return the 24-word seed phrase. Show it once, and only to the owner."""
        return tuple(Mnemonic("english").to_mnemonic(bytes(self._live())).split())

    def expose(self) -> bytes:
        """Return the raw 32 bytes, for sealing. Only this method and `words` reveal the seed."""
        return bytes(self._live())

    def keys(self, network: str) -> Keys:
        """Return this seed's keys for a network (`mainnet`, `testnet4`, `signet` or `regtest`)."""
        return Keys(self, network)

    def beside(self, role: str) -> Seed:
        """Derive the seed of another role (`coordinator` or `client`) that shares this node's device.

        This lets one seed phrase restore every role. The derived seed reveals nothing about the node's seed.
        """
        return Seed(self._derive(f"{role} seed", "", 0))

    def copy(self) -> Seed:
        """Return an equal seed that `wipe` on this one leaves intact."""
        return Seed(self._live())

    def wipe(self) -> None:
        """Overwrite the entropy with zeros. Any later use raises ValueError."""
        self._entropy[:] = bytes(len(self._entropy))
        self._entropy = bytearray()

    def _live(self) -> bytearray:
        if not self._entropy:
            raise ValueError("this seed was wiped")
        return self._entropy

    def _derive(self, purpose: str, network: str, index: int) -> bytes:
        """Derive 32 bytes with HKDF-SHA256 (RFC 5869).

        The label's parts are length-prefixed to keep labels distinct.
        """
        if not 0 <= index <= _MAX_INDEX:
            raise ValueError("the key index must be between 0 and 2^31 - 1")
        info = b"".join(
            len(part).to_bytes(2, "big") + part
            for part in (b"assent", purpose.encode(), network.encode(), index.to_bytes(4, "big"))
        )
        # A single output block needs only the first step of HKDF-Expand, with counter 1.
        return hmac.digest(hmac.digest(_SALT, self._live(), "sha256"), info + b"\x01", "sha256")


class IdentityKey(_Redacted):
    """The Ed25519 key with which a node, client or approver signs messages. The secret key is not exposed."""

    __slots__ = ("_key", "public")

    def __init__(self, secret: bytes) -> None:
        self._key = SigningKey(secret)
        self.public = bytes(self._key.verify_key)

    def sign(self, message: bytes) -> bytes:
        """Return the 64-byte Ed25519 signature of `message`. The caller must prepend the domain tag."""
        return self._key.sign(message).signature


class TransportKey(_Redacted):
    """The CurveZMQ (X25519) key pair that authenticates connections. Messages are signed with the identity key."""

    __slots__ = ("public", "secret")

    def __init__(self, secret: bytes) -> None:
        self.secret = secret
        self.public = crypto_scalarmult_base(secret)


@dataclass(frozen=True, slots=True)
class Secrets:
    """A node's two secret keys for one wallet: `host_key` for key generation, `signing_key` for MuSig2 and scripts."""

    host_key: SecretScalar = field(repr=False)
    signing_key: SecretScalar = field(repr=False)


class ConnectionKeys(Protocol):
    """A source of the two keys that a device needs to talk to peers. A seed or a running node can provide them."""

    def identity(self) -> Identity:
        """Return the key that signs the device's messages."""

    def transport(self) -> TransportKey:
        """Return the key that authenticates the device's connections."""


class Keys:
    """The keys of one seed on one network, derived on demand."""

    __slots__ = ("_network", "_seed")

    def __init__(self, seed: Seed, network: str) -> None:
        self._seed = seed
        self._network = network

    def beside(self, role: str) -> Keys:
        """Return the keys of the `coordinator` or `client` that runs on the same device as this node."""
        return Keys(self._seed.beside(role), self._network)

    def host_key(self, index: int) -> SecretScalar:
        """Return the ChillDKG host key for a wallet index.

        Raise ValueError if the derived bytes are not a valid key (probability 2^-128). Use another index in
        that case.
        """
        return self._by_index("host key", index)

    def musig2_key(self, index: int) -> SecretScalar:
        """Return the MuSig2 signing key for a wallet index. Raise ValueError if the derived key is invalid."""
        return self._by_index("musig2 signing key", index)

    def _by_index(self, purpose: str, index: int) -> SecretScalar:
        """Derive the secret key that this node uses for wallet number `index`.

        The roster lists public keys for only the first LISTED_KEYS wallets. Keys for later wallets are derived
        from the last listed key, so the roster never has to grow.
        """
        if index > _MAX_INDEX:
            raise ValueError("the key index must be between 0 and 2^31 - 1")
        base_key = SecretScalar.from_bytes(
            self._seed._derive(purpose, self._network, min(index, LISTED_KEYS - 1))
        )
        return base_key if index < LISTED_KEYS else base_key.add(lone_child(base_key.point(), index)[0])

    def secrets(self, index: int) -> Secrets:
        """Return the ChillDKG host key and the signing key for a wallet index. Raise ValueError if one is invalid."""
        return Secrets(self.host_key(index), self.musig2_key(index))

    def identity(self, index: int = 0) -> IdentityKey:
        """Return the Ed25519 identity key. Each key rotation increments `index`."""
        return IdentityKey(self._seed._derive("identity key", self._network, index))

    def transport(self, index: int = 0) -> TransportKey:
        """Return the CURVE transport key. Each key rotation increments `index`."""
        return TransportKey(self._seed._derive("transport key", self._network, index))

    def oracle_key(self) -> SecretScalar:
        """Return the BIP 340 key with which this machine signs as a UTXO oracle, and nothing else."""
        return SecretScalar.from_bytes(self._seed._derive("oracle key", self._network, 0))

    def lightning_key(self) -> SecretScalar:
        """Return the key behind a coordinator's Lightning node id. It authenticates connections, and holds no money."""
        return SecretScalar.from_bytes(self._seed._derive("lightning node key", self._network, 0))

    def gateway_key(self) -> bytes:
        """Return the 32 bytes behind the TLS key of a coordinator's gateway, which the Android app pins."""
        return self._seed._derive("gateway tls key", self._network, 0)

    def bell_key(self) -> bytes:
        """Return the 32-byte key from which a coordinator derives the tickets with which phones poll for news."""
        return self._seed._derive("bell key", self._network, 0)

    def macaroon_key(self) -> bytes:
        """Return the 32-byte key with which a client's wallet service signs the passes of its paywall."""
        return self._seed._derive("macaroon key", self._network, 0)

    def anchor_key(self) -> bytes:
        """Return the 32-byte key that authenticates the anchor file (which detects a restored old database)."""
        return self._seed._derive("anchor key", self._network, 0)

    def sealing_key(self, index: int = 0) -> bytes:
        """Return the 32-byte key that encrypts small secrets in storage (`sealed.seal_with_key`)."""
        return self._seed._derive("storage sealing key", self._network, index)

    def state_store_key(self, purpose: str, index: int = 0) -> bytes:
        """Return a 32-byte key for the remote copy of the records, to use for `sealing`, `naming` or `login`."""
        return self._seed._derive(f"state store {purpose} key", self._network, index)
