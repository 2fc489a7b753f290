"""`assent offline join FOLDER`: answer every bundle of a set-up in one command, with one passphrase."""

from __future__ import annotations

import sys
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from assent._device.airgap.answering import answer_bundle
from assent._device.directory.setup_progress import Progress, load_progress
from assent._device.joining.air_gapped import answer_pairing
from assent._device.joining.approved_plan import is_approved
from assent._device.joining.steps import Step, step_of
from assent.cli.common.call import Call
from assent.cli.common.one_passphrase import OnePassphrase
from assent.cli.drive.folder import Folder
from assent.cli.drive.step_lines import back_line
from assent.cli.joining.terminal_owner import TerminalOwner
from assent.cli.offline import camera
from assent.cli.offline.participant import answer_inviter
from assent.cli.offline.prompts import OwnerPrompts
from assent.cli.offline.transfer import Giving, Taking
from assent.events import Level
from cluster.errors import ClusterError, ConfigError, Refused, StateError, UsageError, one_line
from cluster.features.airgap.device.attend import RunOptions
from cluster.features.airgap.device.envelope import (
    AnswerEnvelope,
    BundleEnvelope,
    Content,
    InvitationEnvelope,
    NewcomerEnvelope,
    ParticipantEnvelope,
    ServerEnvelope,
    wrap,
)
from cluster.features.pairing.protocol.admission.messages import read_inviter_message
from cluster.features.pairing.protocol.messages import ServerReply
from cluster.io.presence import exists, is_dir, paths_in
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.messages.codec import decode

__all__ = ["FolderJoining", "folder_of"]

_ANY = "to-*.bundle"
_OF_THE_BUNDLE = frozenset(
    {
        "other-pairing",
        "already-paired",
        "invalid-bundle",
        "bundle-outdated",
        "wrong-network",
        "invitation-used",
    }
)
"""The error codes after which the command waits for another bundle."""


def folder_of(taking: Taking, giving: Giving) -> Path | None:
    """Return the folder to wait in, or None if the arguments ask for a single step, as a folder of QR images does."""
    if len(taking.sources) != 1 or not is_dir(folder := taking.sources[0]) or not sys.stdin.isatty():
        return None
    has_images = any(file.suffix.lower() in camera.SUFFIXES for file in paths_in(folder, "[!.]*"))
    if giving not in {Giving(), Giving(out=folder)} or (has_images and not any(paths_in(folder, _ANY))):
        return None
    return folder


class FolderJoining:
    """The signer's loop. It reads no payment, since it holds the passphrase while its owner is away."""

    def __init__(self, call: Call, path: Path, kdf_memory_mib: int | None) -> None:
        self._call = OnePassphrase.of(call)
        self._output, self._kdf_memory_mib = call.output, kdf_memory_mib
        self._folder = Folder(path, call.output.talk)
        self._name, self._written, self._plan = "", b"", b""
        self._is_done = self._has_warned = False

    def run(self) -> None:
        """Answer bundles until this device shows the first address, or has agreed to join a running wallet."""
        self._output.interruption_advice = "nothing is lost; run this command again to resume"
        if not any(paths_in(self._folder.path, _ANY)):
            self._output.talk(
                f"Waiting for a bundle in {one_line(str(self._folder.path))} (Ctrl-C to stop)..."
            )
        while not self._is_done:
            outcome = self._folder.wait(self._pattern(), self._accept, self._watch)
            if isinstance(outcome, ClusterError):
                raise outcome

    def _pattern(self) -> str:
        if not self._name and (datadir := self._datadir()) is not None:
            own = f"to-{read_config(datadir).name}.bundle"
            return own if exists(self._folder.path / own) else _ANY
        return f"to-{self._name}.bundle" if self._name else _ANY

    def _datadir(self) -> DataDir | None:
        try:
            datadir = self._call.locate(may_be_pending=True)
        except (StateError, UsageError):
            return None
        return datadir if exists(datadir.seed_file) else None

    def _accept(self, bundle: Content) -> Step | ClusterError:
        """Answer a bundle. Return an error that ends the command, and raise one that only skips the bundle."""
        step = step_of(bundle)
        if step is None or not isinstance(bundle, ServerEnvelope | InvitationEnvelope | BundleEnvelope):
            raise UsageError("it is no step of a set-up; try `assent offline sign`", code="other-pairing")
        try:
            if isinstance(bundle, BundleEnvelope):
                self._generate_key(bundle, is_last=step.is_extra)
            else:
                self._pair(bundle)
        except (UsageError, ConfigError, Refused) as error:
            if error.code in _OF_THE_BUNDLE:
                raise UsageError(str(error), code=error.code) from None
            return error
        return step

    def _pair(self, bundle: ServerEnvelope | InvitationEnvelope) -> None:
        plan = _plan_in(bundle)
        # Each plan gives an attacker one guess at the codes, so only the owner may allow another.
        if self._plan not in {b"", plan}:
            raise UsageError(
                "it is from an earlier step or another set-up; if you started again on the other device, press "
                "Ctrl-C and run this command again",
                code="other-pairing",
            )
        if isinstance(bundle, ServerEnvelope):
            self._answer_server(bundle)
        else:
            self._answer_inviter(bundle)
        self._plan = plan

    def _answer_server(self, bundle: ServerEnvelope) -> None:
        call = self._call
        answer = answer_pairing(
            call.datadir,
            call.network,
            bundle,
            TerminalOwner(call),
            call.output.report,
            self._kdf_memory_mib,
            takes_name=len(paths_in(self._folder.path, _ANY)) == 1,
        )
        self._call, self._is_done = replace(call, network=answer.network), answer.is_rejected
        self._write(answer.name, bundle, ParticipantEnvelope(answer.message))
        if answer.is_rejected:
            raise Refused("no wallet was made; the answer tells the other devices", code="pairing-rejected")

    def _answer_inviter(self, bundle: InvitationEnvelope) -> None:
        answer, facts = answer_inviter(self._call, bundle, self._kdf_memory_mib)
        self._is_done = answer.applicant is not None or answer.refusal is not None
        self._write(answer.name, bundle, NewcomerEnvelope(answer.message))
        if answer.refusal is not None:
            raise answer.refusal
        if self._is_done:
            self._output.give(facts, "")

    def _generate_key(self, bundle: BundleEnvelope, *, is_last: bool) -> None:
        datadir, output = self._datadir(), self._output
        if datadir is None or not _has_joined(datadir):
            raise UsageError("it is for a wallet that this device has not joined", code="other-pairing")
        options, prompts = RunOptions(is_joining=True), partial(OwnerPrompts, output)
        result = answer_bundle(datadir, self._call.unlock, bundle.bundle, options, prompts, output.report)
        self._is_done = is_last or bool(result.first_addresses)
        if result.answer is not None:
            self._write(result.signer, bundle, AnswerEnvelope(result.answer))
        if self._is_done:
            output.give({"state": result.state, "quorums": 0, "addresses": result.first_addresses}, "")

    def _write(self, name: str, bundle: Content, answer: Content) -> None:
        self._name, self._written = name, wrap(answer)
        self._folder.put(f"from-{name}.bundle", self._written)
        self._output.talk("\n" + back_line(bundle, answer, "the drive"), Level.APPROVAL)
        if not self._is_done:
            self._output.talk("This command waits here for the next bundle.")

    def _watch(self) -> None:
        """Keep the last answer on the drive, and say once if the drive has only bundles for other devices."""
        if self._written:
            self._folder.restore(f"from-{self._name}.bundle", self._written)
            if self._folder.lacks(self._pattern(), among=_ANY) and not self._has_warned:
                self._has_warned = True
                self._output.talk(
                    f"no bundle here is for {self._name}; is it the right drive?", Level.WARNING
                )


def _plan_in(bundle: ServerEnvelope | InvitationEnvelope) -> bytes:
    """Return the bundle's plan with the id of its set-up, or nothing if it has no plan yet."""
    is_new_wallet = isinstance(bundle, ServerEnvelope)
    plan = (decode(bundle.heard, ServerReply) if is_new_wallet else read_inviter_message(bundle.heard)).plan
    return plan and bundle.meeting + plan


def _has_joined(datadir: DataDir) -> bool:
    if is_approved(datadir, load_progress(datadir, "node", Progress)):
        return True
    with opened(datadir, "node") as party:
        return party.roster is not None or exists(datadir.pending_file)
