"""The intermediate states and the final output of a ChillDKG session."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NewType, NoReturn

from curve import SecretScalar
from frost.dkg_params import SessionParams
from frost.encpedpop import ParticipantState
from frost.errors import SessionStateError
from frost.simplpedpop import PublicDKGOutput

RecoveryData = NewType("RecoveryData", bytes)
"""The ChillDKG transcript and all n signatures on it (4 + 33·t + 162·n bytes). Not secret, but names participants."""


@dataclass(frozen=True, slots=True)
class DKGOutput:
    """A participant's output from a successful session.

    Attributes:
        secshare: this participant's secret share, including the Taproot tweak. Its repr hides the value.
        thresh_pk: the threshold public key (33 bytes).
        pubshares: all participants' public shares (33 bytes each).
    """

    secshare: SecretScalar
    thresh_pk: bytes
    pubshares: tuple[bytes, ...]

    @property
    def public(self) -> PublicDKGOutput:
        """The output without the secret share."""
        return PublicDKGOutput(self.thresh_pk, self.pubshares)

    def __reduce__(self) -> NoReturn:
        raise TypeError("secrets are not pickled or copied")


class ParticipantState1:
    """A participant's state between steps 1 and 2. Single-use: `participant_step2` consumes it."""

    __slots__ = ("_once", "params", "participant_id")

    def __init__(self, params: SessionParams, enc_state: ParticipantState) -> None:
        self.params = params
        self.participant_id = enc_state.participant_id
        self._once = [enc_state]

    def require_unused(self) -> None:
        """Raise SessionStateError if the state has been consumed."""
        if not self._once:
            raise SessionStateError("participant_step2 has used this state already")

    def take(self) -> ParticipantState:
        """Atomically remove and return the inner state. Raise SessionStateError if it was already taken."""
        try:
            return self._once.pop()
        except IndexError:
            raise SessionStateError("participant_step2 has used this state already") from None

    def __reduce__(self) -> NoReturn:
        raise TypeError("session states are single-use: not pickled or copied")

    def __repr__(self) -> str:
        return "ParticipantState1(…)"


class ParticipantState2:
    """A ChillDKG participant's state from signing the transcript until the certificate (all n signatures) arrives.

    It holds the share until `wipe()`. An invalid certificate does not consume it, as a valid one may follow.

    Attributes:
        transcript: the signed bytes. With the parameters, they are enough to finish after a restart.
    """

    __slots__ = ("_output", "params", "transcript")

    def __init__(self, params: SessionParams, transcript: bytes, output: DKGOutput) -> None:
        self.params = params
        self.transcript = transcript
        self._output: DKGOutput | None = output

    def peek(self) -> DKGOutput:
        """Return the output without consuming the state. Raise SessionStateError if it was consumed or wiped."""
        if self._output is None:
            raise SessionStateError("participant_finalize has used this state already, or it was wiped")
        return self._output

    def take(self) -> None:
        """Mark the state as consumed, passing ownership of the output to the caller."""
        self._output = None

    def wipe(self) -> None:
        """Wipe the secret share."""
        if self._output is not None:
            self._output.secshare.wipe()
            self._output = None

    def __reduce__(self) -> NoReturn:
        raise TypeError("secrets are not pickled or copied")

    def __repr__(self) -> str:
        return "ParticipantState2(…)"


@dataclass(frozen=True, slots=True)
class CoordinatorState:
    """The coordinator's state between its two steps. Contains no secrets."""

    params: SessionParams
    transcript: bytes
    output: PublicDKGOutput
