"""The online half of pairing an air-gapped signer.

Export the messages of the pairing server, which `assent start` runs here, as files for the signer. Pass the
signer's answers back to that server.
"""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from assent._device.joining.driver import REPLY_S, connect, local_endpoint
from assent._device.joining.events import AwaitingProposal
from assent._device.setup_progress import Invited, load_progress
from assent.events import Progress
from assent.node import Coordinator
from cluster.errors import ClusterError, PeerError, StateError, UsageError, Waiting
from cluster.features.airgap.device.envelope import ServerEnvelope, wrap
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.messages import DeviceMessage, ServerReply, read_device_message
from cluster.features.pairing.protocol.participant import read_server_reply
from cluster.features.pairing.protocol.plan import Plan, devices_of
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.messages.codec import decode
from cluster.protocol.roster.roster import Roster

__all__ = ["PairingBundle", "SignerPaired", "export_bundle", "import_answer", "is_pairing"]

OTHERS_S = 10.0
"""How long to wait for the other devices before telling the owner to export again later."""

PROPOSAL_S = 90.0

_FIXED_BY_SIGNER = frozenset({"name", "other-plan"})
"""The pairing server's error codes that are forwarded to the air-gapped signer, which resolves them itself."""


@dataclass(frozen=True, slots=True)
class PairingBundle:
    """The next bundle for an air-gapped signer, and the names of all air-gapped signers in the pairing."""

    data: bytes
    air_gapped: tuple[str, ...]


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


def export_bundle(datadir: DataDir) -> PairingBundle:
    """Return the next pairing file to carry to the air-gapped signer.

    The file holds a reply from the pairing server. The server sends the proposed roster, charter and policies
    only to participants, so the signer's last message, if any, is resent to obtain that reply.
    """
    message = b""
    with suppress(ValueError, StateError):
        stored = read_private(_last_message_file(datadir))
        if read_device_message(stored)[0].meeting == _pairing_id(datadir):
            message = stored
    return _bundle(datadir, _ask(datadir, message))


def import_answer(datadir: DataDir, message: bytes, report: Progress) -> PairingBundle | SignerPaired:
    """Deliver an air-gapped signer's pairing `message` to the pairing server.

    Return the next file to carry to the signer, or `SignerPaired` if pairing is finished. Raise Waiting if
    other devices must act first.
    """
    try:
        answer, part = read_device_message(message)
    except ValueError:
        raise UsageError(
            "this answer is damaged; run `assent offline join` again on the air-gapped signer",
            code="malformed-answer",
        ) from None
    if answer.meeting != _pairing_id(datadir):
        raise UsageError(
            "this answer is from another pairing; run `assent offline export` where `assent start` is running",
            code="other-pairing",
        )
    deadline = time.monotonic() + OTHERS_S
    while is_pairing(datadir):
        try:
            reply = _ask(datadir, message)
        except PeerError:
            if is_pairing(datadir):
                raise
            break  # this message completed the pairing, and the server has exited
        write_private(_last_message_file(datadir), message)
        awaited = _awaited(answer, decode(reply, ServerReply))
        if not awaited and not answer.kept:
            return _bundle(datadir, reply)
        if awaited and time.monotonic() > deadline:
            raise Waiting(
                f"the answer was imported; waiting for {awaited}; then run `assent offline export`",
                code="pairing-incomplete",
            )
        time.sleep(0.1)
    _last_message_file(datadir).unlink(missing_ok=True)
    _await_proposal(datadir, report)
    return SignerPaired(part.identity)


def _awaited(answer: DeviceMessage, reply: ServerReply) -> str:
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
        return "the other devices to receive the plan" if answer.plan and not reply.openings else ""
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
            reply = connection.ask(message, REPLY_S)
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


def _bundle(datadir: DataDir, reply: bytes) -> PairingBundle:
    invited = _invited(datadir)
    return PairingBundle(
        wrap(ServerEnvelope(_pairing_id(datadir), reply)), invited.offline if invited else ()
    )


def _invited(datadir: DataDir) -> Invited | None:
    return load_progress(datadir.beside("coordinator"), "coordinator", Invited)


def _pairing_id(datadir: DataDir) -> bytes:
    invited = _invited(datadir)
    return b"" if invited is None else Invitation.read(invited.invitation).meeting


def _last_message_file(datadir: DataDir) -> Path:
    return datadir.path / "offline-said"
