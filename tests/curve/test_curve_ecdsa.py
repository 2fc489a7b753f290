# tier: ci
"""ECDSA signatures verify in another library and have a low S, and invalid input is refused."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from curve import N, Point, SecretScalar, ecdsa_recover, ecdsa_sign, ecdsa_verify

SECRET = bytes(31) + b"\x07"


def is_signature(key: bytes, digest: bytes, compact: bytes) -> bool:
    # Late, so that the other test runs in Pyodide, which lacks this package.
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives.asymmetric import ec
    from cryptography.hazmat.primitives.asymmetric.utils import Prehashed, encode_dss_signature
    from cryptography.hazmat.primitives.hashes import SHA256

    public = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256K1(), key)
    der = encode_dss_signature(int.from_bytes(compact[:32], "big"), int.from_bytes(compact[32:], "big"))
    try:
        public.verify(der, digest, ec.ECDSA(Prehashed(SHA256())))
    except InvalidSignature:
        return False
    return True


@given(digest=st.binary(min_size=32, max_size=32))
def test_another_library_verifies_it_and_its_s_is_low(digest: bytes) -> None:
    secret = SecretScalar.from_bytes(SECRET)
    compact = ecdsa_sign(secret, digest)
    assert is_signature(secret.point().to_bytes(), digest, compact)
    assert not is_signature(secret.point().to_bytes(), bytes([digest[0] ^ 1]) + digest[1:], compact)
    assert int.from_bytes(compact[32:], "big") <= N // 2
    assert ecdsa_sign(secret, digest) == compact


def test_caller_slips_are_refused() -> None:
    secret = SecretScalar.from_bytes(SECRET)
    with pytest.raises(ValueError, match="digest"):
        ecdsa_sign(secret, bytes(31))
    secret.wipe()
    with pytest.raises(ValueError, match="wiped"):
        ecdsa_sign(secret, bytes(32))


def test_a_signature_verifies_and_names_its_key_only_for_its_digest():
    secret, digest = SecretScalar.from_bytes(b"k" * 32), b"d" * 32
    key, compact = secret.point(), ecdsa_sign(secret, digest)
    high = compact[:32] + (N - int.from_bytes(compact[32:])).to_bytes(32)
    assert ecdsa_verify(key, digest, compact)
    assert not any(ecdsa_verify(key, digest, bad) for bad in (high, compact[:63], bytes(64), b"\xff" * 64))
    assert not any((ecdsa_verify(key, bytes(32), compact), ecdsa_verify(Point.INFINITY, digest, compact)))
    assert [ecdsa_recover(digest, compact, number) for number in range(-1, 5)].count(key) == 1
    assert ecdsa_recover(digest, bytes(64), 0) is ecdsa_recover(digest[:31], compact, 0) is None
