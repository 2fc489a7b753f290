"""Secret scalars and bytes, each held in one wipeable buffer and operated on only in C.

Python cannot guarantee that no copy remains: `expose` makes one, and interpreter memory is cleared only when
the process exits. Buffers are zeroed by `wipe()`, or at the latest when the object is garbage collected.
"""

from collections.abc import Sequence
from operator import xor
from typing import Any, NoReturn

from curve.context import BYTES, BYTES32, PUBKEY, context, ffi, lib, require, succeeded
from curve.point import Point
from curve.scalar import N, Scalar

_ZERO = bytes(32)
_ORDER = N.to_bytes(32)
_wipe = ffi.memmove


def _copy_coordinates(x_out: Any, x: Any, y: Any, y_out: Any) -> int:
    ffi.memmove(x_out, x, 32)
    ffi.memmove(y_out, y, 32)
    return 1


# Takes the place of the hash in `secp256k1_ecdh`, the library's only constant-time multiplication of any point.
_unhashed = ffi.callback("int(unsigned char *, unsigned char *, unsigned char *, void *)", _copy_coordinates)


class SecretBytes:
    """Secret bytes of any length in a wipeable buffer, used as input to `SecretScalar.derive`.

    Use after wiping raises ValueError, because deriving from zeros would give a publicly known result.
    """

    __slots__ = ("_buffer", "_size")

    def __init__(self, data: bytes | bytearray | memoryview) -> None:
        """Copy `data`. The caller must wipe its own copy."""
        self._size = len(data)
        self._buffer: Any = ffi.new(BYTES, max(self._size, 1))
        ffi.memmove(self._buffer, data, self._size)

    def __len__(self) -> int:
        return self._size

    def _live(self) -> Any:
        if self._buffer is None:
            raise ValueError("this secret has been wiped")
        return self._buffer

    def wipe(self) -> None:
        """Zero the buffer, so that any later use raises ValueError. Safe to call repeatedly."""
        buffer, self._buffer = self._buffer, None
        if buffer is not None:
            ffi.memmove(buffer, bytes(self._size), self._size)

    def __del__(self, _wipe: Any = _wipe) -> None:
        buffer = getattr(self, "_buffer", None)
        if buffer is not None:
            _wipe(buffer, bytes(self._size), self._size)

    def __reduce__(self) -> NoReturn:
        raise TypeError("secrets are not pickled or copied")

    def __repr__(self) -> str:
        return "SecretBytes(…)"


class SecretScalar:
    """A secret scalar from 1 to N-1. Operations run in C, in constant time, and return a new instance.

    It is never converted to an int, cannot be compared, hashed or pickled, and its repr hides the value. Use
    after wiping raises ValueError.
    """

    __slots__ = ("_buffer", "_point")

    def __init__(self, buffer: Any) -> None:
        """Take ownership of a 32-byte buffer that holds a number from 1 to N-1. Internal to `curve`."""
        self._buffer = buffer
        self._point: Point | None = None

    @classmethod
    def from_bytes(cls, data: bytes | bytearray | memoryview) -> "SecretScalar":
        """Parse 32 big-endian bytes. Raise ValueError for another length, or a value outside 1 to N-1."""
        secret = cls(_copy32(data))
        if not succeeded(lib.secp256k1_ec_seckey_verify(context, secret._buffer)):
            secret.wipe()
            raise ValueError("secret scalar is zero or not below the group order")
        return secret

    @classmethod
    def from_bytes_reduced(cls, data: bytes | bytearray | memoryview) -> "SecretScalar":
        """Parse 32 big-endian bytes modulo N (`scalar_from_bytes_wrapping`). Raise ValueError if that is zero."""
        secret = cls(_copy32(data))
        if not _reduce(secret._buffer):
            raise ValueError("secret scalar is zero")
        return secret

    @classmethod
    def derive(cls, tag: str, *parts: "bytes | SecretBytes | SecretScalar") -> "SecretScalar":
        """Return the tagged hash of `parts` as a secret scalar modulo N, computed entirely in C buffers.

        Raises:
            ValueError: the hash is zero modulo N (negligible probability).
        """
        preimage, size = _join(parts)
        try:
            return cls._hashed(tag.encode(), preimage, size)
        finally:
            ffi.memmove(preimage, bytes(size), size)

    @classmethod
    def derive_pair(
        cls, tag: str, *parts: "bytes | SecretBytes | SecretScalar"
    ) -> tuple["SecretScalar", "SecretScalar"]:
        """Return `derive` of parts || 0 and of parts || 1, the two halves of a nonce (BIP 327, BIP 445)."""
        label = tag.encode()
        preimage, size = _join((*parts, b"\x00"))
        first = None
        try:
            first = cls._hashed(label, preimage, size)
            preimage[size - 1] = 1
            return first, cls._hashed(label, preimage, size)
        except BaseException:
            if first is not None:
                first.wipe()
            raise
        finally:
            ffi.memmove(preimage, bytes(size), size)

    @classmethod
    def _hashed(cls, label: bytes, preimage: Any, size: int) -> "SecretScalar":
        out = ffi.new(BYTES32)
        require(lib.secp256k1_tagged_sha256(context, out, label, len(label), preimage, size))
        if not _reduce(out):
            raise ValueError("derived secret scalar is zero")
        return cls(out)

    @classmethod
    def weighted_sum(cls, *terms: "tuple[Scalar, SecretScalar]") -> "SecretScalar":
        """Return the sum of weight · secret over `terms`. Raise ValueError if the sum or any weight is zero."""
        total, term = None, ffi.new(BYTES32)
        try:
            for weight, secret in terms:
                ffi.memmove(term, secret._live(), 32)
                if not succeeded(lib.secp256k1_ec_seckey_tweak_mul(context, term, weight.to_bytes())):
                    raise ValueError("cannot multiply a secret scalar by zero")
                if total is None:
                    total, term = term, ffi.new(BYTES32)
                elif not succeeded(lib.secp256k1_ec_seckey_tweak_add(context, total, term)):
                    raise ValueError("sum of secrets is zero")
        except ValueError:
            if total is not None:
                ffi.memmove(total, _ZERO, 32)
            raise
        finally:
            ffi.memmove(term, _ZERO, 32)
        if total is None:
            raise ValueError("a sum of no terms is zero")
        return cls(total)

    def point(self) -> Point:
        """Return the public point self · G. The result is cached."""
        if self._point is None:
            key = ffi.new(PUBKEY)
            require(lib.secp256k1_ec_pubkey_create(context, key, self._live()))
            self._point = Point(key)
        return self._point

    def negate(self) -> "SecretScalar":
        """Return -self."""
        result = self._copy()
        require(lib.secp256k1_ec_seckey_negate(context, result._buffer))
        return result

    def add(self, other: "SecretScalar | Scalar") -> "SecretScalar":
        """Return self + other. Raise ValueError if the sum is zero."""
        result = self._copy()
        if not succeeded(lib.secp256k1_ec_seckey_tweak_add(context, result._buffer, _operand(other))):
            raise ValueError("sum of secrets is zero")
        return result

    def mul(self, other: "SecretScalar | Scalar") -> "SecretScalar":
        """Return self · other. Raise ValueError if `other` is zero."""
        result = self._copy()
        if not succeeded(lib.secp256k1_ec_seckey_tweak_mul(context, result._buffer, _operand(other))):
            raise ValueError("cannot multiply a secret scalar by zero")
        return result

    def masked(self, mask: bytes) -> SecretBytes:
        """Return this scalar's bytes XOR a 32-byte mask, as secret bytes (BIP 327 and BIP 445 nonce generation)."""
        if len(mask) != 32:
            raise ValueError("a mask must be 32 bytes")
        # XOR byte by byte, so that the secret never becomes an int
        mixed = bytearray(map(xor, memoryview(ffi.buffer(self._live())), mask))
        result = SecretBytes(mixed)
        mixed[:] = _ZERO
        return result

    def ecdh(self, point: Point) -> SecretBytes:
        """Return the ECDH secret: the SHA256 of the compressed shared point (32 bytes), for the caller to wipe.

        Raises:
            ValueError: `point` is infinity.
        """
        if point.is_infinity:
            raise ValueError("no shared secret with infinity")
        out = ffi.new(BYTES32)
        require(lib.secp256k1_ecdh(context, out, point._key, self._live(), ffi.NULL, ffi.NULL))
        shared = SecretBytes(ffi.buffer(out))
        ffi.memmove(out, _ZERO, 32)
        return shared

    def public_ecdh(self, point: Point) -> Point:
        """Return self · point, multiplied in constant time. The result cannot be wiped: use it only to publish.

        Raises:
            ValueError: `point` is infinity.
        """
        return Point.from_bytes(self._times(point))

    def ecdh_x(self, point: Point) -> bytes:
        """Return the x coordinate of self · point, in constant time, as a cipher's key. It cannot be wiped."""
        return self._times(point)[1:]

    def _times(self, point: Point) -> bytes:
        if point.is_infinity:
            raise ValueError("no shared secret with infinity")
        x, y = ffi.new(BYTES32), ffi.new(BYTES32)
        require(lib.secp256k1_ecdh(context, x, point._key, self._live(), _unhashed, y))
        return bytes((2 + (y[31] & 1),)) + bytes(ffi.buffer(x))

    def expose(self) -> bytes:
        """Return the secret as 32 ordinary bytes, which cannot be wiped. Use only to encrypt, publish or test it."""
        return bytes(ffi.buffer(self._live()))

    def wipe(self) -> None:
        """Zero the buffer, so that any later use raises ValueError. Safe to call repeatedly."""
        buffer, self._buffer, self._point = self._buffer, None, None
        if buffer is not None:
            ffi.memmove(buffer, _ZERO, 32)

    @property
    def is_wiped(self) -> bool:
        """True once the secret has been wiped."""
        return self._buffer is None

    def _live(self) -> Any:
        if self._buffer is None:
            raise ValueError("this secret has been wiped")
        return self._buffer

    def _copy(self) -> "SecretScalar":
        buffer = ffi.new(BYTES32)
        ffi.memmove(buffer, self._live(), 32)
        return SecretScalar(buffer)

    def __len__(self) -> int:
        return 32

    def __bool__(self) -> bool:
        return True

    def __del__(self, _wipe: Any = _wipe, _zero: bytes = _ZERO) -> None:
        # Bound as default arguments, because module globals may be None during interpreter shutdown.
        buffer = getattr(self, "_buffer", None)
        if buffer is not None:
            _wipe(buffer, _zero, 32)

    def __eq__(self, other: object) -> bool:
        raise TypeError("secrets are not compared; compare their points")

    __hash__ = None  # type: ignore[assignment]

    def __reduce__(self) -> NoReturn:
        raise TypeError("secrets are not pickled or copied")

    def __repr__(self) -> str:
        return "SecretScalar(…)"


def _copy32(data: bytes | bytearray | memoryview) -> Any:
    if len(data) != 32:
        raise ValueError("a secret scalar must be 32 bytes")
    buffer = ffi.new(BYTES32)
    ffi.memmove(buffer, data, 32)
    return buffer


def _join(parts: "Sequence[bytes | SecretBytes | SecretScalar]") -> tuple[Any, int]:
    """Concatenate `parts` into one C buffer and return it with its size. The caller must wipe it."""
    size = sum([len(part) for part in parts])
    joined = ffi.new(BYTES, max(size, 1))
    end = 0
    try:
        for part in parts:
            start, end = end, end + len(part)
            ffi.memmove(joined + start, part if isinstance(part, bytes) else part._live(), len(part))
    except ValueError:
        ffi.memmove(joined, bytes(size), size)  # a traceback keeps this frame, and so the buffer, alive
        raise
    return joined, size


def _operand(value: SecretScalar | Scalar) -> Any:
    return value.to_bytes() if isinstance(value, Scalar) else value._live()


def _reduce(buffer: Any) -> bool:
    """Reduce 32 bytes modulo N in place. Return True if the result is non-zero.

    The subtraction is not constant-time, but it runs only for zero or values from N up, which a hash produces
    with negligible probability.
    """
    if succeeded(lib.secp256k1_ec_seckey_verify(context, buffer)):
        return True
    borrow = 0
    digits = bytearray(32)
    for i in reversed(range(32)):
        digit = buffer[i] - _ORDER[i] - borrow
        borrow = int(digit < 0)
        digits[i] = digit & 0xFF
    if not borrow:
        ffi.memmove(buffer, digits, 32)
    digits[:] = _ZERO
    return succeeded(lib.secp256k1_ec_seckey_verify(context, buffer))
