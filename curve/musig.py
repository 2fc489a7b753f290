"""Thin wrappers for libsecp256k1's MuSig2 module (BIP 327), one Python type per opaque C object.

The `musig2` package builds sessions from them and assigns blame. Messages must be 32 bytes, as the C module
requires.
"""

from collections.abc import Sequence
from typing import Any, NoReturn

from curve.context import BYTES32, BYTES64, PUBKEY, PUBKEY_LIST, context, ffi, lib, require, succeeded
from curve.point import Point
from curve.secret import SecretScalar
from curve.tweak import Tweak

PUBNONCE_SIZE = 66

_CACHE = ffi.typeof("secp256k1_musig_keyagg_cache *")
_SECNONCE = ffi.typeof("secp256k1_musig_secnonce *")
_SECNONCE_SIZE = ffi.sizeof("secp256k1_musig_secnonce")
_PUBNONCE = ffi.typeof("secp256k1_musig_pubnonce *")
_PUBNONCE_LIST = ffi.typeof("secp256k1_musig_pubnonce *[]")
_AGGNONCE = ffi.typeof("secp256k1_musig_aggnonce *")
_SESSION = ffi.typeof("secp256k1_musig_session *")
_PSIG = ffi.typeof("secp256k1_musig_partial_sig *")
_PSIG_LIST = ffi.typeof("secp256k1_musig_partial_sig *[]")
_KEYPAIR = ffi.typeof("secp256k1_keypair *")
_KEYPAIR_SIZE = ffi.sizeof("secp256k1_keypair")
_BYTES66 = ffi.typeof("unsigned char[66]")


def pubkey_sort(points: Sequence[Point]) -> tuple[Point, ...]:
    """Return the keys sorted by compressed encoding (BIP 327 *KeySort*)."""
    return tuple(sorted(points, key=Point.to_bytes))


class KeyAggregate:
    """A BIP 327 *KeyAgg Context*: an aggregate key with its tweaks. Immutable, so tweaking returns a copy."""

    __slots__ = ("_cache",)

    def __init__(self, cache: Any) -> None:
        """Wrap a C key aggregation cache, which must not be modified afterwards. Internal to this module."""
        self._cache = cache

    @classmethod
    def of(cls, points: Sequence[Point]) -> "KeyAggregate":
        """Aggregate the keys in order (*KeyAgg*). Raise ValueError if there are none or the result is infinity."""
        if not points or any(point.is_infinity for point in points):
            raise ValueError("key aggregation needs at least one key, and none may be infinity")
        cache = ffi.new(_CACHE)
        keys = ffi.new(PUBKEY_LIST, [point._key for point in points])
        if not succeeded(lib.secp256k1_musig_pubkey_agg(context, ffi.NULL, cache, keys, len(points))):
            raise ValueError("the aggregate key is the point at infinity")
        return cls(cache)

    def tweaked(self, tweaks: Sequence[Tweak]) -> "KeyAggregate":
        """Return the key with `tweaks` applied (*ApplyTweak*). Raise ValueError on an invalid tweak or infinity."""
        cache = ffi.new(_CACHE, self._cache[0])
        for tweak in tweaks:
            if len(tweak.tweak) != 32:
                raise ValueError("a tweak must be 32 bytes")
            add = (
                lib.secp256k1_musig_pubkey_xonly_tweak_add
                if tweak.is_xonly
                else lib.secp256k1_musig_pubkey_ec_tweak_add
            )
            if not succeeded(add(context, ffi.NULL, cache, tweak.tweak)):
                raise ValueError("a tweak is out of range, or leads to infinity")
        return KeyAggregate(cache)

    @property
    def point(self) -> Point:
        """The aggregate public key, including the tweaks applied so far."""
        key = ffi.new(PUBKEY)
        require(lib.secp256k1_musig_pubkey_get(context, key, self._cache))
        return Point(key)


class PubNonce:
    """A parsed public nonce: two curve points."""

    __slots__ = ("_nonce", "encoded")

    def __init__(self, data: bytes) -> None:
        """Parse 66 bytes. Raise ValueError unless they are two compressed points."""
        if len(data) != PUBNONCE_SIZE:
            raise ValueError("a public nonce must be 66 bytes")
        self._nonce = ffi.new(_PUBNONCE)
        self.encoded = bytes(data)
        if not succeeded(lib.secp256k1_musig_pubnonce_parse(context, self._nonce, self.encoded)):
            raise ValueError("a public nonce must be two points")


class SecretNonce:
    """A single-use secret nonce in a C buffer, which is zeroed after signing.

    It cannot be serialised, compared or pickled, and its repr hides the value.
    """

    __slots__ = ("_buffers", "pubnonce")

    def __init__(self, buffer: Any, pubnonce: bytes) -> None:
        """Take ownership of a fresh nonce buffer. Internal to this module."""
        # list.pop is atomic, so only one of two racing threads gets the nonce.
        self._buffers = [buffer]
        self.pubnonce = pubnonce

    @classmethod
    def generate(
        cls,
        rand: bytes,
        secret: SecretScalar | None,
        pubkey: Point,
        *,
        key: KeyAggregate | None = None,
        msg: bytes | None = None,
        extra_in: bytes | None = None,
    ) -> "SecretNonce":
        """Generate a nonce from 32 fresh random bytes, mixing in any optional inputs (*NonceGen*).

        Raises:
            ValueError: `rand`, `msg` or `extra_in` is not 32 bytes, or `rand` is all zero.
        """
        if len(rand) != 32 or any(part is not None and len(part) != 32 for part in (msg, extra_in)):
            raise ValueError("rand, msg and extra_in must be 32 bytes")
        secnonce, pubnonce = ffi.new(_SECNONCE), ffi.new(_PUBNONCE)
        session_secrand = ffi.new(BYTES32, rand)  # the C module overwrites it
        try:
            status = lib.secp256k1_musig_nonce_gen(
                context,
                secnonce,
                pubnonce,
                session_secrand,
                ffi.NULL if secret is None else secret._live(),
                pubkey._key,
                ffi.NULL if msg is None else msg,
                ffi.NULL if key is None else key._cache,
                ffi.NULL if extra_in is None else extra_in,
            )
            if not succeeded(status):
                raise ValueError("rand is all zero, or the secret key is invalid")
        finally:
            ffi.memmove(session_secrand, bytes(32), 32)
        encoded = ffi.new(_BYTES66)
        require(lib.secp256k1_musig_pubnonce_serialize(context, encoded, pubnonce))
        return cls(secnonce, bytes(ffi.buffer(encoded)))

    @property
    def is_spent(self) -> bool:
        """True once the nonce has been used or wiped."""
        return not self._buffers

    def _take(self) -> Any:
        try:
            return self._buffers.pop()
        except IndexError:
            raise ValueError("this nonce has been used or wiped, and must never be used twice") from None

    def wipe(self) -> None:
        """Destroy the nonce without using it. Safe to call repeatedly."""
        while self._buffers:
            _wipe(self._buffers.pop())

    def __del__(self) -> None:
        for buffer in getattr(self, "_buffers", ()):
            _wipe(buffer)

    def __reduce__(self) -> NoReturn:
        raise TypeError("nonces are not pickled or copied")

    def __repr__(self) -> str:
        return "SecretNonce(spent)" if self.is_spent else "SecretNonce(…)"


def _wipe(buffer: Any, _move: Any = ffi.memmove, _zeros: bytes = bytes(_SECNONCE_SIZE)) -> None:
    _move(buffer, _zeros, len(_zeros))


class MusigSession:
    """A BIP 327 *Session Context*: an aggregate key, an aggregate nonce and a message."""

    __slots__ = ("_key", "_session", "aggnonce")

    def __init__(self, key: KeyAggregate, aggnonce: bytes, msg: bytes) -> None:
        """Create the session. Raise ValueError if `aggnonce` is invalid or `msg` is not 32 bytes."""
        if len(aggnonce) != PUBNONCE_SIZE or len(msg) != 32:
            raise ValueError("an aggregate nonce must be 66 bytes, and a message 32 bytes")
        parsed = ffi.new(_AGGNONCE)
        if not succeeded(lib.secp256k1_musig_aggnonce_parse(context, parsed, aggnonce)):
            raise ValueError("an aggregate nonce must be two points, each on the curve or infinity")
        self._key = key
        self.aggnonce = aggnonce
        self._session = ffi.new(_SESSION)
        require(lib.secp256k1_musig_nonce_process(context, self._session, parsed, msg, key._cache))

    def sign(self, secnonce: SecretNonce, secret: SecretScalar) -> bytes:
        """Return a partial signature (32 bytes, *Sign*). The nonce is consumed even if signing fails.

        Raises:
            ValueError: the nonce is spent or was generated for another key, or the secret has been wiped.
        """
        buffer = secnonce._take()
        keypair, psig = ffi.new(_KEYPAIR), ffi.new(_PSIG)
        try:
            require(lib.secp256k1_keypair_create(context, keypair, secret._live()))
            signed = lib.secp256k1_musig_partial_sign(
                context, psig, buffer, keypair, self._key._cache, self._session
            )
            require(signed)
        finally:
            _wipe(buffer)
            ffi.memmove(keypair, bytes(_KEYPAIR_SIZE), _KEYPAIR_SIZE)
        out = ffi.new(BYTES32)
        require(lib.secp256k1_musig_partial_sig_serialize(context, out, psig))
        return bytes(ffi.buffer(out))

    def verify(self, psig: bytes, pubnonce: PubNonce, pubkey: Point) -> bool:
        """Return True if `psig` is a well-formed and valid partial signature by `pubkey` (*PartialSigVerify*)."""
        parsed = _parse_psig(psig)
        return parsed is not None and succeeded(
            lib.secp256k1_musig_partial_sig_verify(
                context, parsed, pubnonce._nonce, pubkey._key, self._key._cache, self._session
            )
        )

    def aggregate(self, psigs: Sequence[bytes]) -> bytes:
        """Return the unverified signature (64 bytes, *PartialSigAgg*). Raise ValueError if a psig is malformed."""
        parsed = [_parse_psig(psig) for psig in psigs]
        if not parsed or None in parsed:
            raise ValueError("a partial signature must be a number below the group order")
        out = ffi.new(BYTES64)
        require(
            lib.secp256k1_musig_partial_sig_agg(
                context, out, self._session, ffi.new(_PSIG_LIST, parsed), len(parsed)
            )
        )
        return bytes(ffi.buffer(out))


def musig_nonce_agg(pubnonces: Sequence[PubNonce]) -> bytes:
    """Return the aggregate nonce (66 bytes, *NonceAgg*). Either half may be infinity, encoded as 33 zero bytes."""
    if not pubnonces:
        raise ValueError("nonce aggregation needs at least one public nonce")
    total, out = ffi.new(_AGGNONCE), ffi.new(_BYTES66)
    nonces = ffi.new(_PUBNONCE_LIST, [pubnonce._nonce for pubnonce in pubnonces])
    require(lib.secp256k1_musig_nonce_agg(context, total, nonces, len(pubnonces)))
    require(lib.secp256k1_musig_aggnonce_serialize(context, out, total))
    return bytes(ffi.buffer(out))


def is_partial_signature(psig: bytes) -> bool:
    """Return True if `psig` is 32 bytes encoding a number below the group order."""
    return _parse_psig(psig) is not None


def _parse_psig(data: bytes) -> Any:
    if len(data) != 32:
        return None
    parsed = ffi.new(_PSIG)
    return parsed if succeeded(lib.secp256k1_musig_partial_sig_parse(context, parsed, data)) else None
