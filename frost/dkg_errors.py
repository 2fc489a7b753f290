"""Key generation errors, named as in the ChillDKG reference implementation. Each identifies the party to blame.

The specification raises `ValueError` for a message of the wrong length. Here that error is also a
`ProtocolError`, because a peer sent the message.
"""

from __future__ import annotations

from typing import NoReturn

from curve import Point, Scalar, SecretScalar
from frost.errors import ProtocolError


class HostSeckeyError(ValueError):
    """The host secret key is invalid, or is not the key of a participant of this session."""


class RandomnessError(ValueError):
    """The randomness is all zeroes, so the random number generator is broken."""


class SessionParamsError(ValueError):
    """The session's participants or threshold are invalid."""


class ThresholdOrCountError(SessionParamsError):
    """`1 <= t <= n <= 128` does not hold."""


class InvalidHostPubkeyError(SessionParamsError):
    """A host public key is not a valid compressed public key.

    Attributes:
        participant_id: the participant with the invalid key.
    """

    def __init__(self, participant_id: int) -> None:
        super().__init__(f"the host public key of participant {participant_id} is invalid")
        self.participant_id = participant_id


class DuplicateHostPubkeyError(SessionParamsError):
    """Two participants have the same host public key; at least one of them is faulty.

    Attributes:
        participant_id1: the first of the two.
        participant_id2: the second.
    """

    def __init__(self, participant_id1: int, participant_id2: int) -> None:
        super().__init__(
            f"participants {participant_id1} and {participant_id2} have the same host public key"
        )
        self.participant_id1 = participant_id1
        self.participant_id2 = participant_id2


class FaultyParticipantError(ProtocolError):
    """The coordinator received an invalid message that it knows came from this participant.

    Attributes:
        participant_id: the faulty participant.
    """

    def __init__(self, participant_id: int, text: str) -> None:
        super().__init__(f"participant {participant_id}: {text}", culprits=(participant_id,))
        self.participant_id = participant_id


class UnknownFaultyParticipantError(ProtocolError):
    """Participants colluded against the session; the coordinator cannot tell which (not in the reference)."""

    @property
    def unsure(self) -> bool:
        """Always True, because no participant is identified."""
        return True


class FaultyCoordinatorError(ProtocolError):
    """A participant detected that the coordinator is faulty."""

    def __init__(self, text: str) -> None:
        super().__init__(f"coordinator: {text}", coordinator=True)


class FaultyParticipantOrCoordinatorError(ProtocolError):
    """A participant appears faulty, but the coordinator may have framed it. Neither is proven.

    Attributes:
        participant_id: the suspected participant.
    """

    def __init__(self, participant_id: int, text: str) -> None:
        super().__init__(
            f"participant {participant_id} or the coordinator: {text}",
            culprits=(participant_id,),
            coordinator=True,
        )
        self.participant_id = participant_id


class UnknownFaultyParticipantOrCoordinatorError(ProtocolError):
    """An unidentified participant or the coordinator is faulty. `participant_investigate` may identify which.

    Attributes:
        inv_data: the secret, single-use input to the investigation, or None if none is possible.
    """

    def __init__(self, inv_data: InvestigationData | None, text: str) -> None:
        super().__init__(f"an unknown participant or the coordinator: {text}", coordinator=True)
        self.inv_data = inv_data

    @property
    def unsure(self) -> bool:
        """Always True, because no participant is identified and the coordinator is only a suspect."""
        return True


class ParticipantMsgError(FaultyParticipantError, ValueError):
    """A participant's message has the wrong length (a `ValueError` in the reference)."""


class CoordinatorMsgError(FaultyCoordinatorError, ValueError):
    """A message of the coordinator has the wrong length (a `ValueError` in the reference)."""


class RecoveryDataError(ProtocolError, ValueError):
    """The recovery data is invalid. No one is blamed, since its sender may only have relayed it."""

    @property
    def unsure(self) -> bool:
        """Always True, because no party is identified."""
        return True


class InvalidRecoveryAckError(FaultyParticipantError):
    """A recovery acknowledgment is invalid. The session still succeeded; only a backup is unconfirmed."""

    def __init__(self, participant_id: int, text: str = "invalid recovery acknowledgment") -> None:
        super().__init__(participant_id, text)


class RecoveryAckMsgError(InvalidRecoveryAckError, ValueError):
    """A recovery acknowledgment has the wrong length (a `ValueError` in the reference)."""


class InvestigationData:
    """The data that a participant keeps after an invalid share, to identify its sender. Includes secret pads."""

    __slots__ = ("enc_secshare", "pads", "participant_id", "pubshare")

    def __init__(
        self, *, participant_id: int, pubshare: Point, enc_secshare: Scalar, pads: tuple[SecretScalar, ...]
    ) -> None:
        self.participant_id = participant_id
        self.pubshare = pubshare
        self.enc_secshare = enc_secshare
        self.pads = pads

    def wipe(self) -> None:
        """Wipe the secret one-time pads that encrypted this participant's shares."""
        for pad in self.pads:
            pad.wipe()

    def __reduce__(self) -> NoReturn:
        raise TypeError("secrets are not pickled or copied")

    def __repr__(self) -> str:
        return "InvestigationData(…)"
