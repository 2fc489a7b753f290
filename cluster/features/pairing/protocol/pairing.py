"""The state machine of one device in a pairing, shared by the command line, the phone and the air-gapped signer.

The caller runs `Pairing.step` in a loop. For each step it stores the progress, shows the notices and then
carries out the action. Each action's docstring names the `Pairing` method to call with the result.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.errors import ClusterError, ConfigError, Misbehaviour, PeerError, UsageError
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.participant import OwnIdentity, PairingOver, Participant
from cluster.features.pairing.protocol.plan import CheckedPlan, ProfileOf, could_be_words
from cluster.features.pairing.protocol.planning import PairingSetup
from cluster.features.pairing.protocol.progress import Progress
from cluster.protocol.roster.roster import NAME
from taproot import Network

__all__ = [
    "MAX_NAME",
    "SUSPICIOUS_OPENINGS",
    "Abort",
    "Accept",
    "ApprovalsMissing",
    "Compare",
    "DevicesPresent",
    "Done",
    "Notice",
    "Pairing",
    "PlanNotStored",
    "RepeatedOpenings",
    "Send",
    "ServerSilent",
    "Step",
    "check_name",
    "check_network",
    "is_code",
]

SUSPICIOUS_OPENINGS = 3
"""The number of unapproved pairing attempts after which the owner is warned, as each lets an attacker guess once."""

MAX_NAME = 31

_REJECTED = "pairing-rejected"


@dataclass(frozen=True, slots=True)
class DevicesPresent:
    """The devices that have joined so far, and the number expected."""

    names: tuple[str, ...]
    expected: int


@dataclass(frozen=True, slots=True)
class ApprovalsMissing:
    """A notice that lists the devices whose owners have not approved the pairing plan yet."""

    names: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class PlanNotStored:
    """A notice, shown by `assent start`, of the devices that have not yet saved the agreed roster and policies."""

    names: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ServerSilent:
    """A notice that the pairing server has stopped replying. This device keeps retrying."""


@dataclass(frozen=True, slots=True)
class RepeatedOpenings:
    """A warning that `count` pairing attempts ended unapproved, so an attacker may be guessing confirmation codes."""

    count: int


Notice = DevicesPresent | ApprovalsMissing | PlanNotStored | ServerSilent | RepeatedOpenings


@dataclass(frozen=True, slots=True)
class Send:
    """An instruction to send `message` to the pairing server, then call `Pairing.receive` or `Pairing.no_reply`."""

    message: bytes


@dataclass(frozen=True, slots=True)
class Compare:
    """An instruction to have the owner review `plan` and type the confirmation codes of the devices in `asked`.

    Pass each typed code to `Pairing.enter_code`, or call `Pairing.reject` if the owner declines.
    """

    plan: CheckedPlan
    common_words: tuple[str, ...]
    own_code: tuple[str, ...]
    asked: tuple[str, ...]
    suspicious_openings: int
    """The number of pairing attempts since the owner last approved a plan, if high enough for a warning; else 0."""


@dataclass(frozen=True, slots=True)
class Accept:
    """An instruction to save the agreed roster and policy, then `progress`, and then call `Pairing.accepted`."""

    plan: CheckedPlan
    progress: Progress


@dataclass(frozen=True, slots=True)
class Done:
    """The last action of a successful pairing: send `message` to the pairing server, without requiring a reply."""

    plan: CheckedPlan
    message: bytes


@dataclass(frozen=True, slots=True)
class Abort:
    """An action: raise `error`, because the pairing has failed and cannot be resumed."""

    error: ClusterError


@dataclass(frozen=True, slots=True)
class Step:
    """The caller's next tasks in a pairing: save `store` (if set), show `notices`, then carry out `action`."""

    store: Progress | None
    notices: tuple[Notice, ...]
    action: Send | Compare | Accept | Done | Abort


class Pairing:
    """The state machine by which one device agrees with the others on a new wallet's roster, charter and policies."""

    def __init__(self, participant: Participant, progress: Progress, *, is_revealed: bool = False) -> None:
        """Start from `progress`. Pass `is_revealed` if this attempt is already counted in `progress.unanswered`."""
        self.participant = participant
        self.progress = progress
        participant.kept = progress.accepted
        self._is_revealed = is_revealed or progress.agreed is not None
        self._is_stored = True
        self._notices: list[Notice] = []
        self._last_status: Notice | None = None
        self._is_silent = False
        self._confirmed: set[str] = set()
        self._mistyped: set[str] = set()
        self._error: ClusterError | None = None

    @classmethod
    def begin(
        cls,
        me: OwnIdentity,
        progress: Progress,
        opening: bytes,
        profile_of: ProfileOf,
        setup: PairingSetup | None = None,
    ) -> Pairing:
        """Join the pairing that `progress.invitation` names, or resume it if the owner has already approved.

        `opening` is 32 fresh random bytes, this device's input to the confirmation codes. Only the device that
        ran `assent start` passes `setup`, the wallet settings that its user asked for.
        """
        pairing_id = Invitation.read(progress.invitation).meeting
        if progress.agreed is None:
            participant = Participant(pairing_id, me, profile_of, opening)
        else:
            participant = Participant.again(pairing_id, me, profile_of, progress.agreed)
        participant.begun = setup
        return cls(participant, progress)

    @property
    def may_rename(self) -> bool:
        """True if this device may still pick a new name, because the server has not yet sent the proposed
        roster.

        A later rename would restart the pairing and give a malicious server another guess at the confirmation
        codes.
        """
        return self.participant.read is None

    @property
    def is_rejected(self) -> bool:
        """True once this device's owner has rejected the pairing plan (roster, charter and policies)."""
        return self.participant.refuses

    def step(self) -> Step:
        """Return the next step. Store `step.store`, if set, before carrying out `step.action`."""
        action = self._next_action()
        store, self._is_stored = None if self._is_stored else self.progress, True
        notices, self._notices = tuple(self._notices), []
        return Step(store, notices, action)

    def receive(self, reply: bytes) -> None:
        """Process the server's reply to a `Send`. A reply that ends the pairing makes the next step an `Abort`.

        Raises:
            Refused: the server does not admit this device (NameTaken if its name is in use).
            PeerError: the reply is unreadable.
        """
        self._is_silent = False
        try:
            self.participant.receive(reply)
        except ClusterError as error:
            if self.is_rejected:
                self._end_rejected(error)
            elif isinstance(error, PairingOver | Misbehaviour):
                self._abort(error)
            else:
                raise
        else:
            if self.is_rejected:
                self._end_rejected()

    def no_reply(self, error: PeerError) -> None:
        """Note that a `Send` got no reply. Raise `error` if the server has never replied; otherwise keep retrying."""
        if self.is_rejected:
            self._end_rejected()
        elif self.participant.heard is None:
            raise error
        elif not self._is_silent:
            self._is_silent = True
            self._notices.append(ServerSilent())

    def enter_code(self, name: str, typed: str) -> bool:
        """Return True if `typed` is the confirmation code that the device `name` displays.

        The last correct code approves the pairing. Two wrong codes for the same device reject it.
        """
        codes = dict(self.participant.asked)
        if self.is_rejected or self._error is not None:
            return False
        if not is_code(typed, codes[name]):
            if name in self._mistyped:
                self.reject()
            self._mistyped.add(name)
            return False
        self._confirmed.add(name)
        if self._confirmed == codes.keys():
            self._update(agreed=self.participant.agree(), unanswered=0)
        return True

    def reject(self) -> None:
        """Abort the pairing on all devices, unless this device has already saved the agreed roster and policy."""
        if not self.progress.accepted:
            self.participant.refuses = True

    def accepted(self) -> None:
        """Record that the caller has stored the approved roster and policy, as the `Accept` action requires."""
        self.progress = replace(self.progress, accepted=True)
        self.participant.kept = True

    def _next_action(self) -> Send | Compare | Accept | Done | Abort:
        participant, plan = self.participant, self.participant.read
        if self._error is not None:
            return Abort(self._error)
        if self.is_rejected:
            return Send(participant.send())
        if plan is None or (self.progress.agreed is None and participant.words is None):
            return self._gather()
        if self.progress.agreed is None:
            return self._compare(plan)
        if not self.progress.accepted:
            if not participant.missing:
                return Accept(plan, replace(self.progress, accepted=True))
            return self._poll(ApprovalsMissing(participant.missing))
        # The coordinator takes over the server's port, so the first device waits until no device needs the server.
        if participant.begun is not None and participant.awaited:
            return self._poll(PlanNotStored(participant.awaited))
        return Done(plan, participant.send())

    def _gather(self) -> Send:
        if self.participant.read is not None and not self._is_revealed:
            # Count the opening before it is sent. Otherwise a server could withhold the codes and retry unnoticed.
            if self.progress.unanswered >= SUSPICIOUS_OPENINGS:
                self._notices.append(RepeatedOpenings(self.progress.unanswered))
            self._update(unanswered=self.progress.unanswered + 1)
            self._is_revealed = True
        reply = self.participant.heard
        if reply is not None:
            self._report(DevicesPresent(reply.names, reply.wanted))
        return Send(self.participant.send())

    def _compare(self, plan: CheckedPlan) -> Compare:
        participant, openings = self.participant, self.progress.unanswered
        assert participant.words is not None
        asked = tuple(name for name, _ in participant.asked)
        suspicious = openings if openings > SUSPICIOUS_OPENINGS else 0
        return Compare(plan, participant.words.common, participant.own, asked, suspicious)

    def _poll(self, status: ApprovalsMissing | PlanNotStored) -> Send:
        # Report a wait for others only once the server has this device's own part.
        if self.participant.heard is not None and self.participant.me.part.name not in status.names:
            self._report(status)
        return Send(self.participant.send())

    def _report(self, status: Notice) -> None:
        if status != self._last_status:
            self._last_status = status
            self._notices.append(status)

    def _end_rejected(self, server_error: ClusterError | None = None) -> None:
        # Only the first device believes that a restart explains the rejection, because the server is its own process.
        if (
            isinstance(server_error, PairingOver)
            and server_error.code != _REJECTED
            and self.participant.begun
        ):
            self._abort(server_error)
            return
        self._abort(
            PairingOver(
                "pairing rejected, so no wallet was made and no funds are at risk; if the codes differed, an attacker "
                "may be between the devices: type no on the others too, then run `assent start` again",
                code="pairing-rejected",
            )
        )

    def _abort(self, error: ClusterError) -> None:
        self._error = error
        # No server can undo a plan that all owners approved and that this device has stored.
        if isinstance(error, PairingOver) and not self.progress.accepted:
            self._update(agreed=None, invitation="" if error.code == _REJECTED else self.progress.invitation)

    def _update(self, **changes: object) -> None:
        self.progress = replace(self.progress, **changes)
        self._is_stored = False


def check_network(network: str, requested: str | None = None) -> None:
    """Raise ConfigError if `network` is unknown, or is not the `requested` one."""
    if network not in {known.value for known in Network}:
        raise ConfigError(
            f"the wallet is on the unknown network {network}; update Assent", code="wrong-network"
        )
    if requested not in {None, network}:
        raise ConfigError(
            f"the wallet is on {network}, not {requested}; omit --network", code="wrong-network"
        )


def check_name(name: str, max_length: int = MAX_NAME) -> str:
    """Return `name`. Raise UsageError if it is not a valid device name or resembles a confirmation code."""
    if not NAME.fullmatch(name) or len(name) > max_length:
        raise UsageError(
            f"invalid device name; use up to {max_length} characters of a-z, 0-9 and -, not starting with -",
            code="invalid-name",
        )
    if could_be_words(name):
        raise UsageError(
            f"the name {name} could be mistaken for a confirmation code; choose a one-word name",
            code="name-like-code",
        )
    return name


def is_code(typed: str, code: Sequence[str]) -> bool:
    """Return True if `typed` matches the confirmation code, comparing only each word's first four characters."""
    words = typed.lower().replace(",", " ").replace("-", " ").split()
    return [word[:4] for word in words] == [word[:4] for word in code]
