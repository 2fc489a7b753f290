"""ChillDKG recovery: restoring outputs from recovery data, and acknowledging that each participant has a copy.

Recovery data is self-authenticating, because it contains every participant's signature on the transcript.
"""

from __future__ import annotations

from collections.abc import Sequence

from curve import Scalar
from frost.certeq import ack_sign, ack_verify, certeq_verify
from frost.dkg_errors import (
    FaultyParticipantOrCoordinatorError,
    InvalidRecoveryAckError,
    RecoveryAckMsgError,
    RecoveryDataError,
    SessionParamsError,
    UnknownFaultyParticipantError,
)
from frost.dkg_messages import Transcript, split_recovery_data
from frost.dkg_params import HostSeckey, SessionParams, host_secret
from frost.dkg_states import DKGOutput
from frost.encpedpop import decaps_multi, decrypt_sum, serialize_enc_context
from frost.simplpedpop import PublicDKGOutput, public_output

# Recovery


def participant_recover(hostseckey: HostSeckey, recovery_data: bytes) -> tuple[DKGOutput, SessionParams]:
    """Restore a participant's output, after an interrupted `participant_finalize` or on a new device.

    The returned parameters come from the recovery data, so the caller must compare them with those it expects.

    Raises:
        RecoveryDataError: the data is malformed or not signed by all its participants, or the share is invalid.
        HostSeckeyError: the key is invalid or is not in the recovery data.
        ValueError: the key is not 32 bytes.
    """
    transcript, params, public, tweak = _parse_and_verify(recovery_data)
    deckey = host_secret(hostseckey)
    participant_id = params.participant_id(deckey.point().to_bytes())
    context = serialize_enc_context(params.t, params.hostpubkeys)
    try:
        pads = decaps_multi(deckey, transcript.pubnonces, context, participant_id)
    except FaultyParticipantOrCoordinatorError as e:
        raise RecoveryDataError("invalid public nonce in recovery data") from e
    untweaked = decrypt_sum(transcript.enc_secshares[participant_id], pads, participant_id)
    for pad in pads:
        pad.wipe()
    if untweaked is None:
        raise RecoveryDataError("the share in the recovery data is zero")
    secshare = untweaked.add(tweak)
    untweaked.wipe()
    # We checked this before signing the transcript, so it fails only if someone else has used our host key.
    if secshare.point().to_bytes() != public.pubshares[participant_id]:
        secshare.wipe()
        raise RecoveryDataError("the share in the recovery data does not fit its public share")
    return DKGOutput(secshare, public.thresh_pk, public.pubshares), params


def coordinator_recover(recovery_data: bytes) -> tuple[PublicDKGOutput, SessionParams]:
    """Restore the public output, and verify the recovery data, without any key.

    Raises:
        RecoveryDataError: the data is malformed, or not signed by all of its participants.
    """
    _, params, public, _ = _parse_and_verify(recovery_data)
    return public, params


def verify_taproot_safe(recovery_data: bytes, thresh_pk: bytes) -> None:
    """Verify from the recovery data that a threshold public key has no hidden Taproot script path.

    The key must be P + H_TapTweak(P)·G, for the P that all participants committed to and signed. That commits
    to an empty message, which no script path spend can open. Every node checks this before showing an address.

    Raises:
        RecoveryDataError: the recovery data is invalid or yields a different key.
    """
    public, _ = coordinator_recover(recovery_data)
    if public.thresh_pk != thresh_pk:
        raise RecoveryDataError("this threshold public key does not follow from the recovery data")


def _parse_and_verify(recovery_data: bytes) -> tuple[Transcript, SessionParams, PublicDKGOutput, Scalar]:
    transcript, params, sigs, signed = _parse(recovery_data)
    for i, (hostpubkey, sig) in enumerate(zip(params.hostpubkeys, sigs, strict=True)):
        if not certeq_verify(hostpubkey, signed, i, sig):
            raise RecoveryDataError("invalid certificate in recovery data")
    try:
        public, tweak = public_output(transcript.sum_coms, params.n)
    except UnknownFaultyParticipantError as e:
        raise RecoveryDataError("infinite key or public share in recovery data") from e
    return transcript, params, public, tweak


def _parse(recovery_data: bytes) -> tuple[Transcript, SessionParams, tuple[bytes, ...], bytes]:
    try:
        signed, sigs = split_recovery_data(recovery_data)
        transcript = Transcript.from_bytes(signed)
        params = SessionParams(transcript.hostpubkeys, transcript.t)
    except SessionParamsError as e:
        raise RecoveryDataError("invalid session parameters in recovery data") from e
    except ValueError as e:
        raise RecoveryDataError("failed to deserialize recovery data") from e
    return transcript, params, sigs, signed


# Recovery acknowledgment


def participant_recovery_ack_sign(
    hostseckey: HostSeckey, recovery_data: bytes, params: SessionParams, aux_rand: bytes
) -> bytes:
    """Return a signature (64 bytes) acknowledging the recovery data. Send it only once the data is stored
    durably.

    Unlike the reference, this also verifies the certificate, so that unusable data is never acknowledged.

    Args:
        aux_rand: 32 bytes, fresh where possible.

    Raises:
        HostSeckeyError: the key is invalid or is not in `params`.
        RecoveryDataError: the recovery data is invalid or does not match `params`.
        ValueError: the key or `aux_rand` has the wrong length.
    """
    deckey = host_secret(hostseckey)
    participant_id = params.participant_id(deckey.point().to_bytes())
    if len(aux_rand) != 32:
        raise ValueError("aux_rand must be 32 bytes")
    _require_params(recovery_data, params)
    return ack_sign(deckey, recovery_data, participant_id, aux_rand)


def recovery_ack_verify(params: SessionParams, recovery_data: bytes, participant_id: int, ack: bytes) -> bool:
    """Return True if `ack` is this participant's acknowledgment of the recovery data.

    The recovery data must already be verified. A malformed `ack` returns False.
    """
    return ack_verify(params.hostpubkeys[participant_id], recovery_data, participant_id, ack)


def participant_recovery_acks_verify(
    recovery_data: bytes, params: SessionParams, ack_sigs: Sequence[bytes]
) -> None:
    """Verify that all participants acknowledged the recovery data. The key **must not** be used before this.

    Args:
        ack_sigs: every participant's acknowledgment, ordered by id.

    Raises:
        RecoveryDataError: the recovery data is invalid or does not match `params`.
        InvalidRecoveryAckError: names the first participant whose acknowledgment is invalid. Key generation
        itself has still succeeded.
        ValueError: there are not exactly n acknowledgments.
    """
    if len(ack_sigs) != params.n:
        raise ValueError("there must be one acknowledgment from each participant")
    _require_params(recovery_data, params)
    for i, ack in enumerate(ack_sigs):
        if len(ack) != 64:
            raise RecoveryAckMsgError(i, "recovery acknowledgment has the wrong length")
        if not recovery_ack_verify(params, recovery_data, i, ack):
            raise InvalidRecoveryAckError(i)


def _require_params(recovery_data: bytes, params: SessionParams) -> None:
    _, recovered_params = coordinator_recover(recovery_data)
    if recovered_params != params:
        raise RecoveryDataError("recovery data does not match the provided session parameters")
