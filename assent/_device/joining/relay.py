"""The online half of pairing an air-gapped signer.

Export the messages of the pairing server, which `assent start` runs here, as files for the signer. Pass the
signer's answers back to that server.
"""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from assent._device.directory.setup_progress import Invited, load_progress
from assent._device.joining.driver import REPLY_S, connect, local_endpoint
from assent._device.joining.events import AwaitingProposal
from assent.events import Event, Progress
from assent.node import Coordinator
from cluster.errors import ClusterError, PeerError, StateError, UsageError, Waiting
from cluster.features.airgap.device.envelope import ServerEnvelope, wrap
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.messages import (
    DeviceMessage,
    ServerReply,
    read_device_message,
)
from cluster.features.pairing.protocol.participant import read_server_reply
from cluster.features.pairing.protocol.plan import Plan, devices_of
from cluster.features.pairing.protocol.releases import PROBE, other_release
from cluster.io.presence import paths_in
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.roster.public_part import PublicPart
from cluster.protocol.roster.roster import Roster

__all__ = [
    "PairingBundle",
    "SignerPaired",
    "air_gapped_names",
    "check_answer",
    "deliver",
    "export_bundle",
    "forget_answers",
    "import_answer",
    "is_pairing",
    "ready_bundle",
]

OTHERS_S = 10.0
"""How long to wait for the other devices before telling the owner to export again later."""

PROPOSAL_S = 90.0

_FIXED_BY_SIGNER = frozenset({"name", "other-plan"})
"""The pairing server's error codes that are forwarded to the air-gapped signer, which resolves them itself."""


class ImportedBefore(Event, frozen=True):
    """A signer's answer told the pairing server nothing new."""

    def describe(self) -> str:
        return "this answer, or a later one, was imported before; nothing has changed"


@dataclass(frozen=True, slots=True)
class PairingBundle:
    """The next bundle for an air-gapped signer, and the names of all air-gapped signers in the pairing."""

    data: bytes
    air_gapped: tuple[str, ...]
    unapproved: tuple[str, ...] = ()
    """The devices on which the codes can be typed before this bundle is carried, which saves a round trip."""


@dataclass(frozen=True, slots=True)
class SignerPaired:
    """The result when an air-gapped signer has finished pairing, and is ready for key generation.

    `identity` is the signer's public identity key.
    """

    identity: bytes


def is_pairing(datadir: DataDir) -> bool:
    """Return True if `assent start` has begun a pairing here that some device has not finished."""
    invited = _invited(datadir)
    return invited is not None and not invited.all_know


def air_gapped_names(datadir: DataDir) -> tuple[str, ...]:
    """Return the names of the air-gapped signers in the unfinished set-up that began here."""
    invited = _invited(datadir)
    return () if invited is None else invited.offline


def export_bundle(datadir: DataDir) -> PairingBundle:
    """Return the next pairing file to carry to the air-gapped signer.

    The file holds a reply from the pairing server. The server sends the proposed roster, charter and policies
    only to participants, so the signer's last message, if any, is resent to obtain that reply.
    """
    message = _last_message(datadir)
    return _bundle(datadir, message, _ask(datadir, message))


def ready_bundle(datadir: DataDir, name: str) -> bytes | None:
    """Return the next bundle for the signer `name`, or None while other devices can still add to it."""
    message = _last_message(datadir, name)
    reply = _ask(datadir, message)
    if message:
        answer = read_device_message(message)[0]
        if answer.kept or _awaited(datadir, answer, decode(reply, ServerReply)):
            return None
    bundle = _bundle(datadir, message, reply)
    return None if bundle.unapproved else bundle.data


def check_answer(datadir: DataDir, message: bytes) -> tuple[DeviceMessage, PublicPart]:
    """Decode a signer's message. Raise UsageError unless it belongs to the pairing that began here."""
    try:
        answer, part = read_device_message(message)
    except ValueError:
        raise UsageError(
            "this answer is damaged; run `assent offline join` again on the air-gapped signer",
            code="malformed-answer",
        ) from None
    if answer.meeting != _pairing_id(datadir):
        raise UsageError(
            "this answer is from another pairing; take the newest bundle of this one to the air-gapped signer",
            code="other-pairing",
        )
    last = _last_message(datadir, part.name)
    is_changed = last and read_device_message(last)[0].commitment != answer.commitment
    # Once it has a plan, the server would end the pairing for all devices.
    if is_changed and is_pairing(datadir) and decode(_ask(datadir, last), ServerReply).plan:
        raise UsageError(
            f"this answer is from another attempt; take the newest bundle to {part.name}, and if it refuses that, "
            f"start again with `assent start --offline {part.name}`",
            code="other-pairing",
        )
    return answer, part


def deliver(datadir: DataDir, message: bytes) -> bytes:
    """Pass a checked message to the pairing server, keep it unless a later one is known, and return the reply."""
    reply = _ask(datadir, message)
    name, newest = read_device_message(message)[1].name, _newest(datadir, message)
    for file in (_last_message_file(datadir, name), _last_message_file(datadir)):
        write_private(file, newest)
    return reply


def forget_answers(datadir: DataDir) -> None:
    """Delete the signers' last messages, once the pairing is over."""
    for file in paths_in(datadir.path, f"{_last_message_file(datadir).name}*"):
        file.unlink(missing_ok=True)


def import_answer(datadir: DataDir, message: bytes, report: Progress) -> PairingBundle | SignerPaired:
    """Deliver an air-gapped signer's pairing `message` to the pairing server.

    Return the next file to carry to the signer, or `SignerPaired` if pairing is finished. Raise Waiting if
    other devices must act first.
    """
    answer, part = check_answer(datadir, message)
    if not is_pairing(datadir) or _newest(datadir, message) == _last_message(datadir, part.name):
        report(ImportedBefore())
        message = _newest(datadir, message)
        answer = read_device_message(message)[0]
    deadline = time.monotonic() + OTHERS_S
    while is_pairing(datadir):
        try:
            reply = deliver(datadir, message)
        except PeerError:
            if is_pairing(datadir):
                raise
            break  # this message completed the pairing, and the server has exited
        awaited = _awaited(datadir, answer, decode(reply, ServerReply))
        if not awaited and not answer.kept:
            return _bundle(datadir, message, reply)
        if awaited and time.monotonic() > deadline:
            raise Waiting(
                f"the answer was imported; waiting for {awaited}; then run `assent offline export`",
                code="pairing-incomplete",
            )
        time.sleep(0.1)
    forget_answers(datadir)
    _await_proposal(datadir, report)
    return SignerPaired(part.identity)


def _awaited(datadir: DataDir, answer: DeviceMessage, reply: ServerReply) -> str:
    """Return what the pairing is waiting for, as text that follows "waiting for".

    Return "" if the server's `reply` is ready to carry to the air-gapped signer.
    """
    if reply.trouble:
        return "`assent start` to resume the pairing" if answer.kept else ""
    if not reply.plan:
        return (
            f"{reply.wanted - len(reply.names)} more to run `assent join` (joined: {', '.join(reply.names)})"
        )
    if not answer.yes:
        needs_openings = answer.plan or _shows_code_early(datadir)
        return "the other devices to receive the plan" if needs_openings and not reply.openings else ""
    devices = devices_of(decode(decode(reply.plan, Plan).roster, Roster))
    done = reply.kept if answer.kept else tuple(map(bool, reply.yes))
    missing = ", ".join(device.name for device, is_done in zip(devices, done, strict=True) if not is_done)
    if not missing:
        return ""
    return (
        f"{missing} to finish `assent join`"
        if answer.kept
        else f"the confirmation codes to be typed on {missing}"
    )


def _shows_code_early(datadir: DataDir) -> bool:
    """Return True if there is only one signer, which opens last and so shows its code with the plan."""
    return len(air_gapped_names(datadir)) == 1


def _await_proposal(datadir: DataDir, report: Progress) -> None:
    report(AwaitingProposal())
    deadline = time.monotonic() + PROPOSAL_S
    while time.monotonic() < deadline:
        with suppress(ClusterError):
            if Coordinator(datadir.beside("coordinator")).status().wallets:
                return
        time.sleep(0.2)
    raise Waiting(
        "no wallet has been proposed yet; run `assent start` again, then `assent offline export`",
        code="keygen-timeout",
    )


def _ask(datadir: DataDir, message: bytes) -> bytes:
    invited = _invited(datadir)
    assert invited is not None  # callers have checked `is_pairing`
    try:
        with connect(Invitation.read(invited.invitation), local_endpoint(invited)) as connection:
            reply = connection.ask(message or PROBE, REPLY_S)
    except PeerError:
        raise PeerError(
            "`assent start` is not running here; run it again in another terminal",
            code="first-device-unreachable",
        ) from None
    with suppress(ValueError):
        if decode(reply, ServerReply).trouble in _FIXED_BY_SIGNER:
            return reply
    read_server_reply(reply)
    return reply


def _bundle(datadir: DataDir, message: bytes, reply: bytes) -> PairingBundle:
    names, state = air_gapped_names(datadir), decode(reply, ServerReply)
    unapproved: tuple[str, ...] = ()
    if not message and len(names) == 1 and not state.trouble:
        reply = encode(replace(state, who=names[0]))
    elif message and state.openings:
        answer, part = read_device_message(message)
        if answer.plan and _shows_code_early(datadir):
            seats = zip(devices_of(decode(decode(state.plan, Plan).roster, Roster)), state.yes, strict=True)
            unapproved = tuple(seat.name for seat, yes in seats if not yes and seat.name != part.name)
    return PairingBundle(wrap(ServerEnvelope(_pairing_id(datadir), reply)), names, unapproved)


def _invited(datadir: DataDir) -> Invited | None:
    return load_progress(datadir.beside("coordinator"), "coordinator", Invited)


def _pairing_id(datadir: DataDir) -> bytes:
    invited = _invited(datadir)
    return b"" if invited is None else Invitation.read(invited.invitation).meeting


def _newest(datadir: DataDir, message: bytes) -> bytes:
    """Return `message`, or the same signer's stored one if that is from a later step of the same attempt."""
    answer, part = read_device_message(message)
    if last := _last_message(datadir, part.name):
        known = read_device_message(last)[0]
        if known.commitment == answer.commitment and _rank(known) > _rank(answer):
            return last
    return message


def _rank(answer: DeviceMessage) -> tuple[bool, ...]:
    return answer.kept, answer.refuses, bool(answer.yes), bool(answer.plan)


def _last_message(datadir: DataDir, name: str = "") -> bytes:
    """Return the last message in this pairing of the signer `name`, or of any signer. It is empty if there is none."""
    with suppress(ValueError, StateError):
        stored = read_private(_last_message_file(datadir, name))
        if other_release(stored) is not None:
            from assent_migrations.pairings import todays_answer

            stored = todays_answer(stored)
        if read_device_message(stored)[0].meeting == _pairing_id(datadir):
            return stored
    return b""


def _last_message_file(datadir: DataDir, name: str = "") -> Path:
    return datadir.path / (f"offline-said-{name}" if name else "offline-said")
