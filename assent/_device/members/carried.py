"""The online half of inviting an air-gapped node to a running cluster.

The inviter's command keeps its newest message for each such newcomer in a file of its data directory, and reads the
newcomer's from another. `assent offline export` and `import` carry them. A lock shows that the command still runs.
"""

from __future__ import annotations

import fcntl
import os
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from assent._device.members.line import Line
from cluster.errors import StateError, UsageError, Waiting
from cluster.features.airgap.device.envelope import InvitationEnvelope, unwrap, wrap
from cluster.features.pairing.protocol.admission.messages import (
    NewcomerMessage,
    ended,
    read_inviter_message,
    read_newcomer_message,
)
from cluster.io.presence import exists, paths_in
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private, write_private

__all__ = ["OpenInvitation", "answered", "carried", "deliver", "hand_in", "open_invitations", "unanswered"]

REPLY_S = 10.0
"""How long an import waits for the inviter's next message."""

_PREFIX = "offline-invitation-"


@dataclass(frozen=True, slots=True)
class OpenInvitation:
    """The inviter's newest message for the air-gapped newcomer `name`."""

    name: str
    envelope: InvitationEnvelope


@contextmanager
def carried(datadir: DataDir, name: str, meeting: bytes, outgoing: bytes) -> Iterator[Line]:
    """Yield the inviter's line to an air-gapped newcomer. Raise StateError if another command invites that name."""
    lock, there, back = _files(datadir, name)
    written = b""

    def exchange(message: bytes) -> bytes:
        nonlocal written
        with suppress(StateError):  # the next call tries again
            if message != written:
                write_private(there, wrap(InvitationEnvelope(meeting, message)))
                written = message
            return read_private(back) if exists(back) else b""
        return b""

    with _locked(lock) as is_free:
        if not is_free:
            raise StateError(f"another command on this device is inviting {name}", code="invitation-open")
        try:
            write_private(there, wrap(InvitationEnvelope(meeting, outgoing)))
            with closing(Line(exchange, outgoing)) as line:
                yield line
        finally:
            for file in (there, back, lock):
                file.unlink(missing_ok=True)


def open_invitations(datadir: DataDir) -> list[OpenInvitation]:
    """Return the invitations of air-gapped nodes whose command is running on this device."""
    found = []
    for there in paths_in(datadir.path, f"{_PREFIX}*.bundle"):
        name = there.stem.removeprefix(_PREFIX)
        with _locked(_files(datadir, name)[0], fcntl.LOCK_SH) as is_free, suppress(StateError):
            if not is_free and isinstance(envelope := unwrap(read_private(there)), InvitationEnvelope):
                found.append(OpenInvitation(name, envelope))
    return found


def hand_in(datadir: DataDir, message: bytes) -> OpenInvitation | None:
    """Pass a newcomer's answer to the inviter's command. Return its next message, or None if the newcomer has agreed.

    Raises Refused if the invitation has ended, and Waiting if the command waits for another newcomer.
    """
    said = deliver(datadir, message)
    if said.refuses or said.declines:
        raise ended("declined" if said.declines else "rejected")
    deadline = time.monotonic() + REPLY_S
    while not said.agrees:
        invitation = _invitation(datadir, said.meeting)
        if _follows(invitation, said):
            return invitation
        if time.monotonic() > deadline:
            raise Waiting(
                "the answer was imported; the inviting command waits for another newcomer or for a code; "
                f"then run: assent offline export --to {invitation.name}",
                code="pairing-incomplete",
            )
        time.sleep(0.05)
    return None


def answered(datadir: DataDir, message: bytes) -> tuple[OpenInvitation, NewcomerMessage]:
    """Decode a newcomer's answer, and return it after its invitation. Raise UsageError if that is not open."""
    said = read_newcomer_message(message)
    if said is None:
        raise UsageError(
            "this answer is damaged; run `assent offline join` again on the air-gapped signer",
            code="malformed-answer",
        )
    return _invitation(datadir, said.meeting), said


def deliver(datadir: DataDir, message: bytes) -> NewcomerMessage:
    """Leave a newcomer's answer for the inviter's command, and return it decoded."""
    invitation, said = answered(datadir, message)
    write_private(_files(datadir, invitation.name)[2], message)
    return said


def unanswered(datadir: DataDir, name: str) -> OpenInvitation | None:
    """Return the inviter's newest message for the newcomer `name`, unless it has been answered."""
    back = _files(datadir, name)[2]
    invitation = next((found for found in open_invitations(datadir) if found.name == name), None)
    said = read_newcomer_message(read_private(back)) if exists(back) else None
    if invitation and said is not None and said.meeting == invitation.envelope.meeting:
        has_decided = said.agrees or said.refuses or said.declines
        return invitation if not has_decided and _follows(invitation, said) else None
    return invitation


def _follows(invitation: OpenInvitation, said: NewcomerMessage) -> bool:
    heard = read_inviter_message(invitation.envelope.heard)
    return bool(heard.opening if said.opening else heard.plan)


def _invitation(datadir: DataDir, meeting: bytes) -> OpenInvitation:
    for invitation in open_invitations(datadir):
        if invitation.envelope.meeting == meeting:
            return invitation
    raise UsageError(
        "the command that made this invitation is not running on this device; if `assent member list` does not show "
        "its change, invite the newcomer again",
        code="other-pairing",
    )


def _files(datadir: DataDir, name: str) -> tuple[Path, Path, Path]:
    lock, there, back = (datadir.path / f"{_PREFIX}{name}.{end}" for end in ("lock", "bundle", "answer"))
    return lock, there, back


@contextmanager
def _locked(file: Path, kind: int = fcntl.LOCK_EX) -> Iterator[bool]:
    """Yield True and hold the lock, or yield False if an inviter holds it."""
    descriptor = os.open(file, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    try:
        try:
            fcntl.flock(descriptor, kind | fcntl.LOCK_NB)
        except BlockingIOError:
            yield False
        else:
            yield True
    finally:
        os.close(descriptor)
