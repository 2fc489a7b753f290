"""The BIP 340 signatures of resharing. Each covers its purpose, the proposal and the signer's position.

The position matters because an x-only key and its negative verify alike: without it, one signature could count
for two members.
"""

from enum import StrEnum

from curve import InternalFault, SecretScalar, schnorr_sign, schnorr_verify, tagged_hash
from frost.reshare.epoch import TAG, ReshareProposal

SIGNATURE_SIZE = 64


class Purpose(StrEnum):
    """What a signature states."""

    CONSENT = "consent"  # an old member agrees to the proposal
    POSSESSION = "possession"  # a dealer knows the secret of its encryption nonce
    CONTRIBUTION = "contribution"  # a dealer sent these bytes
    CERTIFICATE = "certificate"  # a new member has checked its share of this transcript


def sign(
    key: SecretScalar, purpose: Purpose, proposal: ReshareProposal, position: int, body: bytes = b""
) -> bytes:
    """Return the deterministic signature of the member at `position`."""
    digest = _digest(purpose, proposal, position, body)
    signature = schnorr_sign(key, digest, bytes(32))
    # A miscomputed deterministic signature and a correct one of the same message together reveal the key.
    if not schnorr_verify(key.point().xonly(), digest, signature):
        raise InternalFault("a signature that was just made does not verify")
    return signature


def verify(
    pubkey: bytes,
    signature: bytes,
    purpose: Purpose,
    proposal: ReshareProposal,
    position: int,
    body: bytes = b"",
) -> bool:
    """Return True if `signature` is what `sign` makes with the secret of the compressed key `pubkey`."""
    return schnorr_verify(pubkey[1:], _digest(purpose, proposal, position, body), signature)


def verify_certificate(
    proposal: ReshareProposal, position: int, transcript_id: bytes, signature: bytes
) -> bool:
    """Return True if the new member at `position` certified this transcript. Malformed input returns False."""
    if not 0 <= position < proposal.n:
        return False
    hostpubkey = proposal.hostpubkeys[position]
    return verify(hostpubkey, signature, Purpose.CERTIFICATE, proposal, position, transcript_id)


def _digest(purpose: Purpose, proposal: ReshareProposal, position: int, body: bytes) -> bytes:
    return tagged_hash(TAG + purpose, proposal.id, bytes((position,)), body)
