"""A participant's state machine for key generation, which tolerates late or repeated messages and restarts.

    KeygenParticipant.start ── pmsg1 ──▶ KeygenCoordinator.receive_pmsg1 … step1
          .receive_cmsg1    ◀── cmsg1 ──
            (Undecided)     ── pmsg2 ──▶ .receive_pmsg2 … finalize
          .receive_cmsg2    ◀── cmsg2 ──
            (Finished)      ── ack ────▶ .receive_ack … acks
          .receive_acks     ◀── acks ──
          (Acknowledged)

Each state is a type, and a step called out of order raises `SessionStateError`. Host keys are passed to the
steps that need them and never kept. A participant never signs twice or retracts its signature: `Undecided`
leads only to `Finished`, through a certificate or recovery data, possibly after a restart.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from traceback import clear_frames
from typing import NoReturn

from frost.chilldkg import (
    participant_investigate,
    participant_step1,
    participant_step2,
)
from frost.dkg_errors import (
    CoordinatorMsgError,
    FaultyCoordinatorError,
    RecoveryDataError,
    UnknownFaultyParticipantOrCoordinatorError,
)
from frost.dkg_params import HostSeckey, SessionParams
from frost.dkg_recovery import (
    participant_recover,
    participant_recovery_ack_sign,
    participant_recovery_acks_verify,
)
from frost.dkg_states import DKGOutput, ParticipantState1, RecoveryData
from frost.errors import ProtocolError, SessionStateError

# The states of a participant


class Started:
    """A participant's state after creating its first message. It is not stored, so a restart abandons the session."""

    __slots__ = ("pmsg1", "state1")

    def __init__(self, pmsg1: bytes, state1: ParticipantState1) -> None:
        self.pmsg1 = pmsg1
        self.state1 = state1

    def __reduce__(self) -> NoReturn:
        raise TypeError("session states are single-use: not pickled or copied")


@dataclass(frozen=True, slots=True)
class Failed:
    """A participant's state after it found a fault in key generation. It never signed, so no one can finish the key.

    Attributes:
        error: the fault.
    """

    error: ProtocolError

    @property
    def can_investigate(self) -> bool:
        """True if an investigation message from the coordinator could identify the faulty party."""
        error = self.error
        return isinstance(error, UnknownFaultyParticipantOrCoordinatorError) and error.inv_data is not None


@dataclass(frozen=True, slots=True)
class Undecided:
    """A participant's state after it signed the key generation transcript. Others may already have finished the key.

    The state contains no secrets. Store it durably *before* sending the signature, `pmsg2`.

    Attributes:
        transcript: the signed bytes. Appending a certificate gives the recovery data.
    """

    params: SessionParams
    transcript: bytes = field(repr=False)
    pmsg2: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class Finished:
    """A participant's state once the key is generated. Store `recovery_data` durably *before* acknowledging it."""

    params: SessionParams
    output: DKGOutput
    recovery_data: RecoveryData = field(repr=False)


@dataclass(frozen=True, slots=True)
class Acknowledged:
    """The final state: all participants have the recovery data, so the key may be used."""

    finished: Finished
    acks: tuple[bytes, ...] = field(repr=False)


ParticipantStage = Started | Failed | Undecided | Finished | Acknowledged


def expect_stage[Stage](stage: object, kind: type[Stage]) -> Stage:
    """Return `stage` if it is an instance of `kind`, or raise SessionStateError."""
    if not isinstance(stage, kind):
        raise SessionStateError(f"this step needs the state {kind.__name__}, not {type(stage).__name__}")
    return stage


class KeygenParticipant:
    """A participant's side of one key generation."""

    __slots__ = ("_params", "_stage")

    def __init__(self, params: SessionParams, stage: ParticipantStage) -> None:
        """Use `start` or `resume` instead of calling this directly."""
        self._params = params
        self._stage: ParticipantStage = stage

    @classmethod
    def start(cls, hostseckey: HostSeckey, params: SessionParams, random: bytes) -> KeygenParticipant:
        """Start a session, with the first message in `state.pmsg1`. Raises the errors of `participant_step1`.

        Args:
            random: 32 bytes, fresh for this session and never stored.
        """
        state1, pmsg1 = participant_step1(hostseckey, params, random)
        return cls(params, Started(pmsg1, state1))

    @classmethod
    def resume(cls, undecided: Undecided) -> KeygenParticipant:
        """Resume after a restart, from the state that was stored before message 2 was sent."""
        return cls(undecided.params, undecided)

    @property
    def state(self) -> ParticipantStage:
        """The participant's current state."""
        return self._stage

    def receive_cmsg1(self, hostseckey: HostSeckey, cmsg1: bytes, aux_rand: bytes) -> Undecided:
        """Verify the coordinator's first message and sign the transcript. **This cannot be undone.**

        Store the returned state, then send its `pmsg2`, and resend the same bytes if asked again. The host key
        must never be erased after this. The share is not kept, but is recovered once the certificate arrives.

        Raises:
            ProtocolError: see `participant_step2`. The state becomes `Failed`, and may allow an investigation.
            SessionStateError: the state is not `Started`.
            HostSeckeyError, ValueError: an argument is invalid. The state is unchanged.
        """
        started = expect_stage(self._stage, Started)
        try:
            state2, pmsg2 = participant_step2(hostseckey, started.state1, cmsg1, aux_rand)
        except ProtocolError as error:
            # The stored error keeps its traceback frames alive, and none of them may retain the host key.
            del hostseckey
            clear_frames(error.__traceback__)
            self._stage = Failed(error)
            raise
        self._stage = undecided = Undecided(self._params, state2.transcript, pmsg2)
        state2.wipe()
        return undecided

    def receive_cinv(self, cinv: bytes) -> ProtocolError:
        """Process the coordinator's investigation message and return the error that identifies the faulty party.

        Raises:
            SessionStateError: there is nothing to investigate.
        """
        failed = expect_stage(self._stage, Failed)
        if not failed.can_investigate or not isinstance(
            failed.error, UnknownFaultyParticipantOrCoordinatorError
        ):
            raise SessionStateError("there is nothing to investigate")
        try:
            participant_investigate(failed.error, cinv)
        except ProtocolError as found:
            self._stage = Failed(found)
            return found

    def receive_cmsg2(self, hostseckey: HostSeckey, cmsg2: bytes) -> Finished:
        """Finish the session with the certificate (64·n bytes). Also works after a restart.

        Raises:
            FaultyCoordinatorError: the certificate is invalid. The state stays `Undecided`, because a valid
            certificate may still exist.
            SessionStateError: the state is not `Undecided`.
            HostSeckeyError, ValueError: the host key is not this session's.
        """
        undecided = expect_stage(self._stage, Undecided)
        if len(cmsg2) != 64 * self._params.n:
            raise CoordinatorMsgError("second message has the wrong length")
        recovery_data = RecoveryData(undecided.transcript + cmsg2)
        try:
            output, _ = participant_recover(hostseckey, recovery_data)
        except RecoveryDataError as e:
            raise FaultyCoordinatorError("certificate with an invalid signature") from e
        self._stage = finished = Finished(self._params, output, recovery_data)
        return finished

    def receive_recovery_data(self, hostseckey: HostSeckey, recovery_data: bytes) -> Finished:
        """Finish the session with recovery data from an untrusted source.

        Raises:
            RecoveryDataError: the data is from another session or lacks a valid certificate. The state stays
            `Undecided`.
            SessionStateError: the state is not `Undecided`.
            HostSeckeyError, ValueError: the host key is not this session's.
        """
        undecided = expect_stage(self._stage, Undecided)
        end = len(undecided.transcript)
        if recovery_data[:end] != undecided.transcript:
            # It may be valid data from another session with the same host keys, but that has a different key.
            raise RecoveryDataError("this recovery data is not of this session")
        try:
            return self.receive_cmsg2(hostseckey, recovery_data[end:])
        except FaultyCoordinatorError as e:
            raise RecoveryDataError("invalid certificate in recovery data") from e

    def recovery_ack(self, hostseckey: HostSeckey, aux_rand: bytes) -> bytes:
        """Return an acknowledgment (64 bytes). Call it only once the recovery data is stored durably. Repeatable.

        Raises:
            SessionStateError: the state is not `Finished`.
            HostSeckeyError, ValueError: the host key is not this session's, or `aux_rand` is not 32 bytes.
        """
        finished = expect_stage(self._stage, Finished)
        return participant_recovery_ack_sign(hostseckey, finished.recovery_data, self._params, aux_rand)

    def receive_acks(self, acks: Sequence[bytes]) -> Acknowledged:
        """Verify all acknowledgments, ordered by id. No address may be shown until this succeeds.

        Raises:
            InvalidRecoveryAckError: an acknowledgment is invalid. The key still exists.
            SessionStateError: the state is not `Finished`.
            ValueError: there are not exactly n acknowledgments.
        """
        finished = expect_stage(self._stage, Finished)
        participant_recovery_acks_verify(finished.recovery_data, self._params, acks)
        self._stage = acknowledged = Acknowledged(finished, tuple(acks))
        return acknowledged
