"""The peer's keys. It keeps no state of the channel, so it signs for every branch of the log alike."""

from random import Random

from curve import (
    KeyAggregate,
    MusigSession,
    Point,
    PubNonce,
    SecretNonce,
    SecretScalar,
    musig_nonce_agg,
    pubkey_sort,
    schnorr_sign,
)
from lightning.bolt3 import shachain
from lightning.bolt3.scripts import Tree, factor
from lightning.keys import revealed_point
from lightning.terms import Basepoints, Limits, Side

SCRIPT = b"\x51\x20" + b"p" * 32
DELAY = 144
LIMITS = Limits(354, 990_000_000, 10_000, 1, DELAY, 483)
"""What lnd announces."""


class Peer:
    def __init__(self, our_funding_key, index):
        random = Random(f"peer {index}")
        secrets = [SecretScalar.from_bytes(random.randbytes(32)) for _ in range(5)]
        self._funding, self._revocation, _, self._delayed, self._htlc = secrets
        self._seed, self.node_id = random.randbytes(32), revealed_point(random.randbytes(32)).to_bytes()
        self.side = Side(Basepoints(*(secret.point().to_bytes() for secret in secrets)), LIMITS)
        inner = KeyAggregate.of(pubkey_sort([Point.from_bytes(our_funding_key), self._funding.point()]))
        self._output = inner.tweaked([Tree(inner.point).tweak])

    def secret(self, number):
        return shachain.from_seed(self._seed, number)

    def point(self, number):
        return revealed_point(self.secret(number)).to_bytes()

    def nonce(self, entropy):
        return SecretNonce.generate(entropy, self._funding, self._funding.point())

    def cosign(self, nonce, our_nonce, digest):
        """Return its partial signature for a spend of the funding coin."""
        aggnonce = musig_nonce_agg([PubNonce(our_nonce), PubNonce(nonce.pubnonce)])
        return MusigSession(self._output, aggnonce, digest).sign(nonce, self._funding)

    def htlc_key(self, point):
        return self._htlc.add(factor(Point.from_bytes(point), self._htlc.point()))

    def delayed_key(self, point):
        return self._delayed.add(factor(Point.from_bytes(point), self._delayed.point()))

    def revocation_key(self, secret):
        """Return the key that takes all outputs of our commitment with this per-commitment secret."""
        base, revealed = self._revocation, SecretScalar.from_bytes(secret)
        return SecretScalar.weighted_sum(
            (factor(base.point(), revealed.point()), base), (factor(revealed.point(), base.point()), revealed)
        )


def sign(key, digest):
    return schnorr_sign(key, digest, bytes(32))
