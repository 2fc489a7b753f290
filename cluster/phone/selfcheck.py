"""Known answers, computed at each start: a browser may compute wrongly while it still compiles its code anew.

WebKit did, now and then, in the first seconds. Code that has run often enough is compiled to the end, and stays right.
"""

from __future__ import annotations

from hashlib import sha256

from nacl.signing import SigningKey

from cluster.errors import ConfigError
from curve import Point, SecretScalar, schnorr_sign, schnorr_verify

__all__ = ["KNOWN", "ROUNDS", "answers", "check_answers"]

ROUNDS = 24
"""So many in a row must be right."""

TRIES = 5

KNOWN = "f6ba3cd33054315252eb4ba30ca9cdf05ce0ad9ace497c6b2f40f243ad2353e6"


def answers(number: int) -> bytes:
    """Keys, a point read again, and signatures of both kinds, out of a number alone."""
    secret = sha256(b"assent/selfcheck" + number.to_bytes(2, "big")).digest()
    scalar = SecretScalar.from_bytes(secret)
    point = Point.from_bytes(scalar.point().to_bytes())
    signature = schnorr_sign(scalar, secret, bytes(32))
    key = SigningKey(secret)
    signed = key.sign(secret).signature
    key.verify_key.verify(secret, signed)
    is_valid = schnorr_verify(point.to_bytes()[1:], secret, signature)
    return sha256(
        b"".join((point.to_bytes(), signature, bytes(key.verify_key), signed, bytes([is_valid])))
    ).digest()


def check_answers() -> None:
    """Compute until all of a round are right; ConfigError where this browser goes on computing wrongly."""
    for _ in range(TRIES):
        try:
            found = sha256(b"".join(answers(number) for number in range(ROUNDS))).hexdigest()
        except Exception:  # a valid key was refused
            found = ""
        if found == KNOWN:
            return
    raise ConfigError(
        "this browser computes wrongly, and nothing is opened: close the app, and update the system"
    )
