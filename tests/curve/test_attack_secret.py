"""No secret remains after a wipe, an error or a key exchange."""

import pytest

from curve import Scalar, SecretBytes, SecretScalar
from curve import context as c

SECRET = b"\x11" * 32


def bytes_of(buffer: object) -> bytes:
    return bytes(c.ffi.buffer(buffer))


def test_wiped_bytes_refuse_rather_than_count_as_zeros() -> None:
    """Zeros in the place of masked randomness would make a nonce that anybody can compute."""
    gone = SecretBytes(SECRET)
    gone.wipe()
    gone.wipe()
    with pytest.raises(ValueError, match="wiped"):
        SecretScalar.derive_pair("tag", gone, b"public")


def test_an_error_while_joining_leaves_no_copy_in_its_traceback() -> None:
    gone = SecretScalar.from_bytes(SECRET)
    gone.wipe()
    with pytest.raises(ValueError, match="wiped") as caught:
        SecretScalar.derive("tag", SecretBytes(SECRET), gone)
    frames = [entry.frame for entry in caught.traceback if "joined" in entry.frame.f_locals]
    assert [bytes_of(frame.f_locals["joined"]) for frame in frames] == [bytes(64)]


def test_an_error_while_hashing_leaves_no_copy_in_its_traceback(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("curve.secret._reduce", lambda _: False)
    with pytest.raises(ValueError, match="zero") as caught:
        SecretScalar.derive("tag", SecretBytes(SECRET))
    assert bytes_of(caught.traceback[-1].frame.f_locals["preimage"]) == bytes(32)


@pytest.mark.parametrize("good_halves", [0, 1])
def test_an_error_in_either_half_of_a_pair_leaves_no_copy_in_its_traceback(
    monkeypatch: pytest.MonkeyPatch, good_halves: int
) -> None:
    results = iter([*[True] * good_halves, False])
    monkeypatch.setattr("curve.secret._reduce", lambda _: next(results))
    with pytest.raises(ValueError, match="zero") as caught:
        SecretScalar.derive_pair("tag", SecretBytes(SECRET))
    shown = caught.traceback[-2].frame.f_locals
    assert bytes_of(shown["preimage"]) == bytes(33)
    assert [value.is_wiped for value in shown.values() if isinstance(value, SecretScalar)] == [
        True
    ] * good_halves


def test_an_error_while_adding_leaves_no_copy_in_its_traceback() -> None:
    a = SecretScalar.from_bytes(SECRET)
    with pytest.raises(ValueError, match="zero") as caught:
        SecretScalar.weighted_sum((Scalar(1), a), (Scalar(-1), a))
    frame = caught.traceback[-1].frame
    assert bytes_of(frame.f_locals["total"]) == bytes_of(frame.f_locals["term"]) == bytes(32)


def test_a_shared_secret_can_be_wiped() -> None:
    a, b = SecretScalar.from_bytes(SECRET), SecretScalar.from_bytes(b"\x22" * 32)
    shared = a.ecdh(b.point())
    buffer = shared._live()
    assert any(bytes_of(buffer))
    shared.wipe()
    assert not any(bytes_of(buffer))
