"""The coordinator's state machine for key generation. `frost.keygen_session` has the participant's.

The coordinator collects one message per participant per round and identifies senders of invalid messages. It
has no influence on the key.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from frost.chilldkg import (
    coordinator_check_msg1,
    coordinator_check_msg2,
    coordinator_finalize,
    coordinator_investigate_for,
    coordinator_step1,
)
from frost.dkg_errors import FaultyParticipantError, InvalidRecoveryAckError
from frost.dkg_params import SessionParams
from frost.dkg_recovery import recovery_ack_verify
from frost.dkg_states import CoordinatorState, RecoveryData
from frost.errors import SessionStateError
from frost.keygen_session import expect_stage
from frost.simplpedpop import PublicDKGOutput


@dataclass(frozen=True, slots=True)
class Collecting1:
    """The coordinator's state while it collects the participants' first key generation messages."""

    pmsgs1: dict[int, bytes] = field(default_factory=dict, repr=False)


@dataclass(frozen=True, slots=True)
class Collecting2:
    """The coordinator's state after it created `cmsg1`, while it collects the participants' second messages."""

    cmsg1: bytes = field(repr=False)
    inside: CoordinatorState = field(repr=False)
    pmsgs1: tuple[bytes, ...] = field(repr=False)
    pmsgs2: dict[int, bytes] = field(default_factory=dict, repr=False)


@dataclass(frozen=True, slots=True)
class Certified:
    """The coordinator's state once the key exists, while it collects acknowledgments. `cmsg2` is the certificate."""

    cmsg2: bytes = field(repr=False)
    output: PublicDKGOutput
    recovery_data: RecoveryData = field(repr=False)
    acks: dict[int, bytes] = field(default_factory=dict, repr=False)


CoordinatorStage = Collecting1 | Collecting2 | Certified


class KeygenCoordinator:
    """The coordinator's side of one key generation. It holds no secrets and uses no randomness.

    After a restart, replaying the stored messages (in any order within a round) gives identical output.
    """

    __slots__ = ("_params", "_stage")

    def __init__(self, params: SessionParams) -> None:
        self._params = params
        self._stage: CoordinatorStage = Collecting1()

    @property
    def state(self) -> CoordinatorStage:
        """The current state of the session."""
        return self._stage

    @property
    def missing(self) -> tuple[int, ...]:
        """The ids of the participants whose message or acknowledgment for this round has not arrived."""
        match self._stage:
            case Collecting1(pmsgs1=here) | Collecting2(pmsgs2=here) | Certified(acks=here):
                return tuple(i for i in range(self._params.n) if i not in here)

    def receive_pmsg1(self, participant_id: int, pmsg1: bytes) -> None:
        """Accept a first message (33·t + 32·n + 97 bytes). An identical repeat is ignored.

        Raises:
            FaultyParticipantError: the message is invalid or differs from an earlier one. It is not stored.
            SessionStateError: the first round is over.
            ValueError: there is no such participant.
        """
        stage = expect_stage(self._stage, Collecting1)
        self._require_id(participant_id)
        coordinator_check_msg1(pmsg1, self._params, participant_id)
        if stage.pmsgs1.setdefault(participant_id, pmsg1) != pmsg1:
            raise FaultyParticipantError(participant_id, "two different first messages")

    def step1(self) -> Collecting2:
        """Aggregate the first messages into `cmsg1` and start the second round.

        Raises:
            UnknownFaultyParticipantError: participants colluded, and the session has failed.
            SessionStateError: a first message is missing, or this step has already run.
        """
        stage = expect_stage(self._stage, Collecting1)
        pmsgs1 = self._in_order(stage.pmsgs1)
        state, cmsg1 = coordinator_step1(pmsgs1, self._params)
        self._stage = collecting = Collecting2(cmsg1, state, pmsgs1)
        return collecting

    def investigation(self, participant_id: int) -> bytes:
        """Return the investigation message (65·n bytes, not confidential) for a participant with an invalid share.

        The session continues, because the participant's report may be false and all second messages may still
        arrive.

        Raises:
            SessionStateError: called before `step1` or after `finalize`.
            ValueError: there is no such participant.
        """
        stage = expect_stage(self._stage, Collecting2)
        self._require_id(participant_id)
        return coordinator_investigate_for(stage.pmsgs1, self._params, participant_id)

    def receive_pmsg2(self, participant_id: int, pmsg2: bytes) -> None:
        """Accept a second message (64 bytes). The first valid one from each participant is kept.

        Raises:
            FaultyParticipantError: the signature is invalid. It is not stored, and a valid one may follow.
            SessionStateError: the session is not in the second round.
            ValueError: there is no such participant.
        """
        stage = expect_stage(self._stage, Collecting2)
        self._require_id(participant_id)
        coordinator_check_msg2(stage.inside, pmsg2, participant_id)
        stage.pmsgs2.setdefault(participant_id, pmsg2)

    def finalize(self) -> Certified:
        """Create the certificate. Store the recovery data durably before sending the certificate.

        Raises:
            SessionStateError: a second message is missing, or this step has already run.
        """
        stage = expect_stage(self._stage, Collecting2)
        self._stage = certified = Certified(*coordinator_finalize(stage.inside, self._in_order(stage.pmsgs2)))
        return certified

    def receive_ack(self, participant_id: int, ack: bytes) -> None:
        """Accept an acknowledgment of the recovery data (64 bytes). The first valid one is kept.

        Raises:
            InvalidRecoveryAckError: the acknowledgment is invalid. It is not stored.
            SessionStateError: the key does not exist yet.
            ValueError: there is no such participant.
        """
        stage = expect_stage(self._stage, Certified)
        self._require_id(participant_id)
        if not recovery_ack_verify(self._params, stage.recovery_data, participant_id, ack):
            raise InvalidRecoveryAckError(participant_id)
        stage.acks.setdefault(participant_id, ack)

    def acks(self) -> tuple[bytes, ...]:
        """Return all acknowledgments, ordered by id. Raise SessionStateError if any is missing."""
        return self._in_order(expect_stage(self._stage, Certified).acks)

    def _in_order(self, messages: dict[int, bytes]) -> tuple[bytes, ...]:
        if self.missing:
            raise SessionStateError(f"still missing: participants {', '.join(map(str, self.missing))}")
        return tuple(messages[i] for i in range(self._params.n))

    def _require_id(self, participant_id: int) -> None:
        if not 0 <= participant_id < self._params.n:
            raise ValueError(f"no participant has the id {participant_id}")
