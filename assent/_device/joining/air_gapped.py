"""Pair an air-gapped signer with the other devices of a new wallet, one bundle at a time."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from msgspec.structs import replace

from assent._device.directory.setup_progress import Progress, store_progress
from assent._device.joining.approved_plan import is_approved, note_approved
from assent._device.joining.device import Device
from assent._device.joining.events import InvitedBy, NameInUse, OwnCode, PlanRejected, event_of
from assent._device.joining.openings import Openings, StoredOpening, participant_file
from assent._device.joining.owner import Owner, compare_codes
from assent._device.joining.prepare import back_up_seed, begin_setup, device_name, open_device, setup_datadir
from assent.events import Event, Level
from assent.events import Progress as Report
from cluster.errors import ConfigError, UsageError
from cluster.features.airgap.device.envelope import ServerEnvelope
from cluster.features.pairing.protocol.messages import ServerReply
from cluster.features.pairing.protocol.pairing import (
    Abort,
    Accept,
    Compare,
    DevicesPresent,
    Done,
    Pairing,
    Send,
    check_name,
    check_network,
)
from cluster.features.pairing.protocol.participant import NameTaken, Participant
from cluster.features.pairing.protocol.plan import CheckedPlan, Plan, commitment
from cluster.features.pairing.protocol.releases import other_release
from cluster.io.presence import exists
from cluster.io.settings.files import profile_of_text
from cluster.protocol.messages.codec import decode
from cluster.signer.node.vault import Vault
from policy.linting.offline import offline

__all__ = ["AnotherPairing", "AnsweredBefore", "EarlyCode", "PairingAnswer", "answer_pairing"]

_RESTARTS = frozenset({"other-plan", "began-anew", "words-differ"})
"""The server's error codes after which a device must commit again."""


class EarlyCode(Event, frozen=True):
    """The signer's words, which the other devices ask for once they have its opening. It asks for `asked` later."""

    common: tuple[str, ...]
    own: tuple[str, ...]
    asked: tuple[str, ...]

    def describe(self) -> str:
        return (
            "\nWrite these down. The other devices ask for them once they have this answer:\n\n"
            f"    words that every screen must show:  {' '.join(self.common)}\n"
            f"    this device's confirmation code:    {' '.join(self.own)}\n\n"
            f"Bring back the confirmation code shown on {' and on '.join(self.asked)}."
        )


class AnsweredBefore(Event, frozen=True):
    """A bundle told the signer nothing new."""

    def describe(self) -> str:
        return "this bundle brings nothing new, so the last answer is repeated"


class AnotherPairing(Event, frozen=True):
    """A bundle begins a pairing, although the signer has the plan of an earlier one."""

    level: ClassVar[Level] = Level.WARNING

    def describe(self) -> str:
        return "this bundle begins another set-up; if it is the wrong one, read the right one, and nothing is lost"


@dataclass(frozen=True, slots=True)
class PairingAnswer:
    """An air-gapped signer's name, and its message to carry back to the pairing server."""

    name: str
    message: bytes
    network: str
    is_rejected: bool


def answer_pairing(
    root: Path | None,
    network: str | None,
    bundle: ServerEnvelope,
    owner: Owner,
    report: Report,
    kdf_memory_mib: int | None = None,
    *,
    takes_name: bool = False,
) -> PairingAnswer:
    """Answer one bundle from the pairing server, first creating this device's seed and data directory if needed.

    With `takes_name`, a new device is not asked for its name if the bundle has it.
    """
    try:
        state = decode(bundle.heard, ServerReply)
    except ValueError:
        raise UsageError(
            "this bundle is damaged; export it again",
            code="malformed-bundle",
        ) from None
    check_network(state.network, network)
    datadir = setup_datadir(root, state.network)
    if state.plan and not exists(participant_file(datadir)):
        raise _foreign_plan()
    with begin_setup(datadir, "join", owner):
        expected = _expected_name(state)
        if expected and takes_name and not exists(datadir.seed_file):
            name = expected
            report(InvitedBy("", state.network))
        else:
            name = device_name(datadir, owner, expected or ("" if "offline" in state.names else "offline"))
        device, progress = open_device(datadir, owner, "node", name, kdf_memory_mib)
        return _RoundTrip(device, back_up_seed(device, progress, owner), bundle, owner, report).answer()


def _expected_name(state: ServerReply) -> str:
    """Return the name that the first device gives its only air-gapped signer, unless it could pass for a code."""
    with suppress(UsageError):
        if not state.trouble and state.who not in state.names:
            return check_name(state.who)
    return ""


def _stored_reply(heard: bytes) -> bytes:
    if other_release(heard) is None:
        return heard
    from assent_migrations.pairings import todays_reply

    return todays_reply(heard)


def _foreign_plan() -> UsageError:
    return UsageError(
        "this bundle is from another set-up, or for another device; bring the one that `assent start` is waiting with",
        code="other-pairing",
    )


class _RoundTrip:
    """An air-gapped signer's handling of one pairing bundle, from loading its saved state to producing the answer."""

    def __init__(
        self, device: Device, progress: Progress, bundle: ServerEnvelope, owner: Owner, report: Report
    ) -> None:
        self._device, self._bundle, self._owner, self._report = device, bundle, owner, report
        keys = device.seed.keys(device.datadir.network)
        self._openings = Openings(device.datadir, Vault(keys.secrets, keys.sealing_key()))
        self._progress, self._state = progress, decode(bundle.heard, ServerReply)
        self._opening = self._choose_opening()

    def answer(self) -> PairingAnswer:
        """Return the answer for the pairing server, after saving the state that the next bundle will need."""
        earlier = self._restore().participant.send() if self._opening.heard else b""
        pairing = self._receive()
        participant = pairing.participant
        if participant.yes and participant.words is not None and participant.missing:
            self._report(OwnCode(participant.own))
        message = self._run(pairing)
        if message == earlier:
            self._report(AnsweredBefore())
        if pairing.is_rejected:
            self._report(PlanRejected())
        elif not participant.yes and (plan := participant.read) and (words := participant.early_words()):
            asked = tuple(plan.seats[index].name for index in plan.asked)
            self._report(EarlyCode(words.common, words.own[plan.place], asked))
        return PairingAnswer(self._device.name, message, self._state.network, pairing.is_rejected)

    def _choose_opening(self) -> StoredOpening:
        """Return the opening that the bundle concerns. Raise UsageError if it concerns neither."""
        revealed, state = self._openings.revealed(), self._state
        is_same = revealed and revealed.meeting == self._bundle.meeting and state.trouble not in _RESTARTS
        if revealed and is_same and self._fits_plan(revealed):
            return revealed
        if self._progress.accepted:
            raise UsageError(
                "this device has already joined a wallet, and this bundle is from another pairing",
                code="already-paired",
            )
        unrevealed = self._openings.unrevealed()
        if not self._fits_plan(unrevealed):
            raise _foreign_plan()
        if revealed and not state.plan:
            self._report(AnotherPairing())
        self._progress = replace(self._progress, agreed=None)  # stored only when a plan arrives
        return unrevealed

    def _fits_plan(self, stored: StoredOpening) -> bool:
        """Return False if the bundle has a readable plan without the commitment to this opening."""
        own = commitment(self._device.me.part.identity, self._openings.value(stored))
        with suppress(ValueError):
            return own in decode(self._state.plan, Plan).commitments
        return True

    def _receive(self) -> Pairing:
        pairing = self._restore()
        if self._state.trouble in _RESTARTS:
            return pairing
        try:
            pairing.receive(self._bundle.heard)
        except NameTaken as error:
            if not pairing.may_rename:
                raise
            if self._device.name in error.names:
                self._report(NameInUse(self._device.name))
                self._device.rename(check_name(self._owner.device_name("")))
            return self._restore()
        if pairing.participant.read is not None and not self._opening.heard:
            self._check_needs_no_clock(pairing.participant.read)
        return pairing

    def _run(self, pairing: Pairing) -> bytes:
        """Step the pairing state machine until it has a message for the server, and return that message."""
        while True:
            step = pairing.step()
            if step.store is not None:
                self._store(step.store)
            for notice in step.notices:
                if not isinstance(
                    notice, DevicesPresent
                ):  # out of date, and it would count this device as missing
                    self._report(event_of(notice))
            match step.action:
                case Send(message) | Done(_, message):
                    if pairing.participant.read is not None and not self._opening.heard:
                        self._opening = self._openings.bind(self._bundle.meeting, self._bundle.heard)
                    return message
                case Compare() as comparison:
                    compare_codes(pairing, comparison, self._owner)
                case Accept(plan, _) if pairing.participant.yes not in self._state.yes:
                    note_approved(self._device.datadir, plan)
                    pairing.accepted()
                case Accept(plan, progress):
                    self._device.accept(plan)
                    self._store(progress)
                    pairing.accepted()
                case Abort(error):
                    raise error

    def _restore(self) -> Pairing:
        """Rebuild this signer's pairing state machine from what the previous runs saved on disk."""
        stored = self._opening
        opening = self._openings.value(stored)
        participant = Participant(
            self._bundle.meeting, self._device.me, profile_of_text, opening, is_air_gapped=True
        )
        if stored.heard:
            participant.receive(_stored_reply(stored.heard))
        participant.yes = b"" if self._progress.agreed is None else self._progress.agreed.yes
        pairing = Pairing(participant, self._progress, is_revealed=bool(stored.heard))
        participant.kept |= is_approved(self._device.datadir, self._progress)
        return pairing

    def _check_needs_no_clock(self, plan: CheckedPlan) -> None:
        if any(offline(plan.profiles[plan.place])):
            raise ConfigError(
                "the policy planned for this device needs a clock, which an air-gapped signer lacks; "
                f"on the inviting device, start again with `assent start --offline {self._device.name}`",
                code="policy-needs-clock",
            )

    def _store(self, progress: Progress) -> None:
        self._progress = progress
        store_progress(self._device.datadir, "node", progress)
