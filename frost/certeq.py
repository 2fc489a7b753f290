"""Host key signatures in ChillDKG: on the transcript (CertEq), and to acknowledge recovery data."""

from __future__ import annotations

from curve import SecretScalar, schnorr_sign, schnorr_verify
from frost.vss import BIP_TAG


def _message(purpose: str, participant_id: int, data: bytes) -> bytes:
    # Domain separation as described in BIP 340: a unique 33-byte prefix.
    return (BIP_TAG + purpose).encode().ljust(33, b"\0") + participant_id.to_bytes(4) + data


# Verification may drop a host public key's parity byte, because the transcript and the recovery data contain
# every key in full and the message contains the participant id.


def certeq_sign(hostseckey: SecretScalar, transcript: bytes, participant_id: int, aux_rand: bytes) -> bytes:
    """Sign the transcript. The signature (64 bytes) is the participant's second message."""
    return schnorr_sign(hostseckey, _message("certeq message", participant_id, transcript), aux_rand)


def certeq_verify(hostpubkey: bytes, transcript: bytes, participant_id: int, sig: bytes) -> bool:
    """Return True if `sig` is this participant's signature on the transcript. Malformed input returns False."""
    return schnorr_verify(hostpubkey[1:], _message("certeq message", participant_id, transcript), sig)


def ack_sign(hostseckey: SecretScalar, recovery_data: bytes, participant_id: int, aux_rand: bytes) -> bytes:
    """Return a signature (64 bytes) that acknowledges the recovery data."""
    message = _message("recovery acknowledgment", participant_id, recovery_data)
    return schnorr_sign(hostseckey, message, aux_rand)


def ack_verify(hostpubkey: bytes, recovery_data: bytes, participant_id: int, ack: bytes) -> bool:
    """Return True if `ack` is this participant's acknowledgment of the recovery data. Malformed input returns False."""
    message = _message("recovery acknowledgment", participant_id, recovery_data)
    return schnorr_verify(hostpubkey[1:], message, ack)
