"""Pair an air-gapped signer with the other devices of a new wallet, using files that are carried back and
forth.

Each device commits to 32 secret random bytes, called its opening. It reveals them only after receiving the plan
(the proposed roster, charter and policies).

An air-gapped signer may be switched off between files, so it must store its opening, encrypted. It reveals the
opening only for the first plan that it receives.
"""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from assent._device.joining.device import Device
from assent._device.joining.events import NameInUse, OwnCode, PlanRejected, RoundTripDone, event_of
from assent._device.joining.owner import Owner, compare_codes
from assent._device.joining.prepare import back_up_seed, begin_setup, device_name, open_device, setup_datadir
from assent._device.setup_progress import Progress, store_progress
from assent.events import Progress as Report
from cluster.errors import ConfigError, StateError, UsageError
from cluster.features.airgap.device.envelope import ServerEnvelope
from cluster.features.pairing.protocol.messages import ServerReply
from cluster.features.pairing.protocol.pairing import (
    Abort,
    Accept,
    Compare,
    Done,
    Pairing,
    Send,
    check_name,
    check_network,
)
from cluster.features.pairing.protocol.participant import NameTaken, PairingOver, Participant
from cluster.features.pairing.protocol.plan import CheckedPlan
from cluster.io.settings.files import profile_of_text
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.types import Bytes32
from cluster.signer.node.vault import Vault
from policy.linting.offline import offline

__all__ = [
    "PairingAnswer",
    "StoredOpening",
    "answer_pairing",
    "load_opening",
    "participant_file",
    "store_opening",
]


@dataclass(frozen=True, slots=True)
class PairingAnswer:
    """An air-gapped signer's name, and its message to carry back to the pairing server."""

    name: str
    message: bytes


class StoredOpening(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The secret random value that an air-gapped signer committed to during pairing, as stored on disk.

    `sealed` is the encrypted value, and `meeting` is the pairing's id. `heard` is the server's message with the
    proposed roster, charter and policies. The value must never be revealed for any other proposal.
    """

    meeting: Bytes32
    sealed: bytes
    heard: bytes = b""


def participant_file(datadir: DataDir) -> Path:
    """Return the path of the file where an air-gapped signer keeps its secret random value during pairing."""
    return datadir.path / "joining-seat"


def load_opening(datadir: DataDir, meeting: bytes) -> StoredOpening | None:
    """Return what this device has stored for the pairing or invitation with this id, or None."""
    file = participant_file(datadir)
    try:
        stored = decode(read_private(file), StoredOpening) if file.exists() else None
    except ValueError as error:
        raise StateError(f"{file} is malformed: {error}", code="malformed-progress") from None
    return stored if stored is not None and stored.meeting == meeting else None


def store_opening(datadir: DataDir, stored: StoredOpening) -> None:
    """Replace what this device has stored for any pairing or invitation."""
    write_private(participant_file(datadir), encode(stored))


def answer_pairing(
    root: Path | None,
    network: str | None,
    bundle: ServerEnvelope,
    owner: Owner,
    report: Report,
    kdf_memory_mib: int | None = None,
) -> PairingAnswer:
    """Answer one bundle from the pairing server, first creating this device's seed and data directory if needed."""
    try:
        state = decode(bundle.heard, ServerReply)
    except ValueError:
        raise UsageError(
            "this bundle is damaged or from another version of Assent; export it again",
            code="malformed-bundle",
        ) from None
    check_network(state.network, network)
    datadir = setup_datadir(root, state.network)
    with begin_setup(datadir, "join", owner):
        name = device_name(datadir, owner, "" if "offline" in state.names else "offline")
        device, progress = open_device(datadir, owner, "node", name, kdf_memory_mib)
        message = _RoundTrip(device, back_up_seed(device, progress, owner), bundle, owner, report).answer()
    return PairingAnswer(device.name, message)


class _RoundTrip:
    """An air-gapped signer's handling of one pairing bundle, from loading its saved state to producing the answer."""

    def __init__(
        self, device: Device, progress: Progress, bundle: ServerEnvelope, owner: Owner, report: Report
    ) -> None:
        self._device, self._bundle, self._owner, self._report = device, bundle, owner, report
        keys = device.seed.keys(device.datadir.network)
        self._vault = Vault(keys.secrets, keys.sealing_key())
        self._progress = progress
        self._opening = load_opening(device.datadir, bundle.meeting) or self._new_opening()

    def answer(self) -> bytes:
        """Return the answer for the pairing server, after saving the state that the next bundle will need."""
        pairing = self._receive()
        participant = pairing.participant
        if participant.yes and participant.words is not None and participant.missing:
            self._report(OwnCode(participant.own))
        try:
            message = self._run(pairing)
        except PairingOver:
            if self._opening.heard:
                self._opening = self._new_opening()
            pairing = self._restore()
            message = self._run(pairing)
        participant = pairing.participant
        steps_done = 1 + (participant.read is not None) + bool(participant.yes) + participant.kept
        self._report(PlanRejected() if pairing.is_rejected else RoundTripDone(steps_done))
        return message

    def _receive(self) -> Pairing:
        pairing = self._restore()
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
                self._report(event_of(notice))
            match step.action:
                case Send(message) | Done(_, message):
                    if pairing.participant.read is not None and not self._opening.heard:
                        self._pin_plan()
                    return message
                case Compare() as comparison:
                    compare_codes(pairing, comparison, self._owner)
                case Accept(plan, progress):
                    self._device.accept(plan)
                    self._store(progress)
                    pairing.accepted()
                case Abort(error):
                    raise error

    def _restore(self) -> Pairing:
        """Rebuild this signer's pairing state machine from what the previous runs saved on disk."""
        stored = self._opening
        opening = self._vault.unseal(stored.meeting, stored.sealed)
        participant = Participant(stored.meeting, self._device.me, profile_of_text, opening)
        if stored.heard:
            participant.receive(stored.heard)
        participant.yes = b"" if self._progress.agreed is None else self._progress.agreed.yes
        return Pairing(participant, self._progress, is_revealed=bool(stored.heard))

    def _new_opening(self) -> StoredOpening:
        """Generate and store the secret random value that this device commits to in a new pairing.

        An old value is never reused, because it may already have been revealed.
        """
        if self._progress.accepted:
            raise UsageError(
                "this device has already joined a wallet, and this bundle is from another pairing",
                code="already-paired",
            )
        self._store(replace(self._progress, agreed=None))
        pairing_id = self._bundle.meeting
        stored = StoredOpening(pairing_id, self._vault.seal(pairing_id, os.urandom(32), os.urandom(32)))
        store_opening(self._device.datadir, stored)
        return stored

    def _pin_plan(self) -> None:
        """Save the first roster, charter and policies that the pairing server proposes, so that it cannot
        change them.

        Call this before revealing this device's random value. The confirmation codes that owners compare depend
        on that value. A malicious server that knew it could try out proposals until different proposals gave
        matching codes.
        """
        self._opening = replace(self._opening, heard=self._bundle.heard)
        store_opening(self._device.datadir, self._opening)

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
