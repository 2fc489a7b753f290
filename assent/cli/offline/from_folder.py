"""Find the bundle to answer, or the answers to import, in a folder that may also hold old and foreign ones."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from assent._device.airgap.choosing import unanswered_bundles
from assent.cli.common.call import Call
from assent.cli.offline.transfer import Taking, take
from assent.events import Level
from cluster.errors import ClusterError, UsageError, one_line
from cluster.features.airgap.device.envelope import (
    AnswerEnvelope,
    Content,
    NewcomerEnvelope,
    ParticipantEnvelope,
    unwrap,
)
from cluster.io.presence import is_file, paths_in
from cluster.process.party import opened
from cluster.protocol.messages.kinds import SignedMessage

__all__ = ["answers_in", "bundle_in", "folder_of_bundles"]


def folder_of_bundles(call: Call, taking: Taking) -> Path | None:
    """Return SOURCE if it is one folder with bundle files, and has no images that make up a bundle."""
    if len(taking.sources) != 1 or not _files(taking.sources[0]):
        return None
    with suppress(ClusterError):
        take(call, taking)
        return None
    return taking.sources[0]


def bundle_in(call: Call, folder: Path, request_id: bytes | None = None) -> SignedMessage:
    """Return the folder's newest unanswered bundle for this signer, and for any `request_id`. Raises UsageError."""
    contents = list(_contents(call, folder).values())
    with opened(call.locate(may_be_pending=True), "node") as party:
        me = party.part.identity
    try:
        newest, *older = unanswered_bundles(contents, me, request_id)
    except UsageError as error:
        raise UsageError(f"{folder}: {error}", code=error.code) from None
    if older:
        call.output.talk(f"This is the newest of {len(older) + 1} bundles; repeat the command for the next.")
    return newest.bundle


def answers_in(call: Call, folder: Path) -> dict[Path, Content]:
    """Return the signers' answers in a folder, unverified. Raise UsageError if it has none."""
    answers: dict[Path, Content] = {
        file: content
        for file, content in _contents(call, folder).items()
        if isinstance(content, AnswerEnvelope | ParticipantEnvelope | NewcomerEnvelope)
    }
    if not answers:
        raise UsageError(
            f"{folder}: it has no answer yet; take the drive to the signer, and run `assent offline sign FOLDER`",
            code="no-images",
        )
    return answers


def _contents(call: Call, folder: Path) -> dict[Path, Content]:
    contents: dict[Path, Content] = {}
    faults: list[ClusterError] = []
    for file in _files(folder):
        try:
            contents[file] = unwrap(take(call, Taking((file,))))
        except ClusterError as error:
            error.args = (f"{file}: {str(error).removeprefix(f'{file}: ')}",)
            faults.append(error)
    if not contents and faults:
        raise faults[0]
    for fault in faults:
        call.output.talk(one_line(f"skipped {fault}"), Level.WARNING)
    return contents


def _files(folder: Path) -> list[Path]:
    with suppress(OSError):
        return sorted(
            file for file in paths_in(folder, "[!.]*") if file.suffix.lower() == ".bundle" and is_file(file)
        )
    return []
