"""MuSig2 for BIP 340 signatures: BIP 327 signing on libsecp256k1's module, and BIP 328 extended keys.

Functions take and return bytes, as in the specification, and the caller supplies all randomness. This package
does no I/O and has no notion of transactions.
"""

from musig2.errors import InvalidContributionError, ProtocolError, SessionStateError
from musig2.keys import BIP328_CHAIN_CODE, MAX_SIGNERS, AggregateKey, KeyShare, key_sort
from musig2.session import CoordinatorSession, SignerSession, nonce_agg, read_pubnonce

__all__ = [
    # keys
    "key_sort",
    "AggregateKey",
    "KeyShare",
    "MAX_SIGNERS",
    "BIP328_CHAIN_CODE",
    # nonces
    "nonce_agg",
    "read_pubnonce",
    # sessions
    "SignerSession",
    "CoordinatorSession",
    # errors
    "ProtocolError",
    "InvalidContributionError",
    "SessionStateError",
]
