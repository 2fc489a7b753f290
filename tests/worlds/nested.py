"""A shared key and a channel peer that signs with libsecp256k1's own MuSig2 module. Test secrets may be integers."""

from hashlib import sha256
from itertools import combinations, count

from curve import (
    KeyAggregate,
    MusigSession,
    N,
    PubNonce,
    SecretNonce,
    SecretScalar,
    Tweak,
    bip32_tweak,
    musig_nonce_agg,
    pubkey_sort,
    tagged_hash,
)
from frost.keys import KeyShare, ThresholdInfo, validate_threshold_info
from frost.nested import FundingKey, NestedNonce, NestedSession, sum_nonces

SHAPES = [(2, 3), (3, 4), (3, 5), (4, 5), (5, 7)]
_drawn = count()


def fresh():
    """Return 32 bytes that no earlier call returned."""
    return sha256(b"nested tests %d" % next(_drawn)).digest()


def number():
    return int.from_bytes(fresh()) % N


def scalar(value):
    return SecretScalar.from_bytes((value % N).to_bytes(32))


def quorums(t, n, *, larger=False):
    return [ids for size in range(t, (n if larger else t) + 1) for ids in combinations(range(n), size)]


def share_key(t, n, draw=number):
    """Return the Shamir shares of a new key."""
    coefficients = [draw() for _ in range(t)]
    secrets = [scalar(sum(c * x**power for power, c in enumerate(coefficients))) for x in range(n + 1)]
    points = [secret.point().to_bytes() for secret in secrets]
    key = validate_threshold_info(ThresholdInfo(t, points[0], tuple(points[1:])))
    return [KeyShare(key, i, secret) for i, secret in enumerate(secrets[1:])]


class Peer:
    """A stock BIP 327 signer, which knows only our public key and our public nonce."""

    def __init__(self, our_key):
        self.secret, self.our_key = scalar(number()), our_key
        self.key = self.secret.point()
        self.inner = KeyAggregate.of(pubkey_sort([our_key, self.key]))
        self.output = self.inner.tweaked([Tweak(tagged_hash("TapTweak", self.inner.point.xonly()), True)])

    def nonce(self):
        self._nonce = SecretNonce.generate(fresh(), self.secret, self.key)
        return self._nonce.pubnonce

    def sign(self, our_nonce, msg):
        self._ours = PubNonce(our_nonce)
        aggnonce = musig_nonce_agg([self._ours, PubNonce(self._nonce.pubnonce)])
        self.session = MusigSession(self.output, aggnonce, msg)
        return self.session.sign(self._nonce, self.secret)

    def accepts(self, psig):
        return self.session.verify(psig, self._ours, self.our_key)


class Funding:
    """A new t-of-n key, a funding key two BIP 32 steps below it, and a peer."""

    def __init__(self, t=2, n=3):
        self.shares = share_key(t, n)
        self.threshold_key = self.shares[0].key
        branch, point, chain_code = bip32_tweak(self.threshold_key.thresh_pk, fresh(), 4)
        index, ours, _ = bip32_tweak(point, chain_code, 7)
        self.tweaks, self.peer = (branch, index), Peer(ours)
        self.key = FundingKey(ours, self.peer.key)

    def nonces(self, ids, *, exit_point=None, ahead=False):
        """Return the secret nonces of these signers, and their public nonces."""
        nonces = [
            NestedNonce(self.shares[i], self.tweaks, ids, fresh(), exit_point=exit_point, ahead=ahead)
            for i in ids
        ]
        return nonces, [nonce.pubnonce for nonce in nonces]

    def session(self, ids, pubnonces, *, exit_point=None, ahead=False):
        """Return a session for a new message and a new nonce of the peer."""
        sums = sum_nonces(pubnonces)
        return NestedSession(
            self.key, ids, sums, self.peer.nonce(), fresh(), exit_point=exit_point, ahead=ahead
        )
