"""secp256k1 for signing protocols: points, scalars, secrets, tagged hashes, BIP 340, tweaks, BIP 32.

Start with `point`, `scalar` and `secret`.

libsecp256k1 does all curve arithmetic and all arithmetic on secrets. This package has no notion of thresholds
or transactions, and never generates randomness: the caller always passes entropy in.
"""

from curve.bip32 import bip32_tweak, lone_child
from curve.bip340 import schnorr_sign, schnorr_verify
from curve.context import IllegalCall, InternalFault, blind
from curve.ecdsa import ecdsa_recover, ecdsa_sign, ecdsa_verify
from curve.hash import tagged_hash
from curve.musig import (
    KeyAggregate,
    MusigSession,
    PubNonce,
    SecretNonce,
    is_partial_signature,
    musig_nonce_agg,
    pubkey_sort,
)
from curve.point import Point
from curve.scalar import N, Scalar
from curve.secret import SecretBytes, SecretScalar
from curve.tweak import Tweak, TweakContext, tweaked_key, tweaked_secret

__all__ = [
    "N",
    "Scalar",
    "Point",
    "SecretScalar",
    "SecretBytes",
    "tagged_hash",
    "schnorr_sign",
    "schnorr_verify",
    "ecdsa_sign",
    "ecdsa_verify",
    "ecdsa_recover",
    "Tweak",
    "TweakContext",
    "tweaked_key",
    "tweaked_secret",
    "bip32_tweak",
    "lone_child",
    "KeyAggregate",
    "SecretNonce",
    "PubNonce",
    "MusigSession",
    "musig_nonce_agg",
    "is_partial_signature",
    "pubkey_sort",
    "blind",
    "IllegalCall",
    "InternalFault",
]
