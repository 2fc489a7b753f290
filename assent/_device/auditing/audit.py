"""Load the history of a cluster from files, and check it for protocol and policy violations.

The inputs are the members' databases, and transcripts (recordings of the messages exchanged).
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path

from assent.events import Event, Progress, ignore
from cluster.errors import StateError, one_line
from cluster.features.audit import ChainFile, Report, Row, Run, SpokenFile, Unreadable, audit
from cluster.io.presence import exists, is_dir, paths_in
from cluster.io.settings.files import profile_of_texts
from cluster.io.storage.files import read_private
from cluster.io.storage.reading import read_chain
from cluster.io.storage.transcript_file import MAX_TRANSCRIPT_BYTES
from cluster.process.party import own_identity_beside
from cluster.protocol.messages.transcripts import TRANSCRIPT_HEAD, read_transcript
from taproot import Network

__all__ = ["audit_files", "load_record_log", "load_transcript"]

_DATABASE = "records.sqlite3"


class Replaying(Event, frozen=True):
    """The audit has replayed `done` of the `total` records about channels."""

    done: int
    total: int

    def describe(self) -> str:
        """Return the event in plain English."""
        return f"replayed {self.done:_} of {self.total:_} records about channels"


class Checking(Event, frozen=True):
    """The audit has checked `done` of the `total` items of a long step."""

    what: str
    done: int
    total: int

    def describe(self) -> str:
        """Return the event in plain English."""
        return one_line(f"checking {self.what}: {self.done:_} of {self.total:_}")


def audit_files(
    paths: Iterable[Path], progress: Progress = ignore, *, databases_only: bool = False
) -> Report:
    """Check the history in `paths` for protocol and policy violations, and return the report.

    Each path is a database, a data directory, or a transcript (recording of messages). Raise StateError if a
    file is unreadable, or if the files come from different clusters.
    """
    logs, transcripts = [], []
    files = (file for path in paths for file in (_databases_in(path) if is_dir(path) else [path]))
    for file in {os.path.realpath(file): file for file in files}.values():
        if _is_transcript(file):
            transcripts.append(load_transcript(file))
        else:
            logs.append(load_record_log(file))
    try:
        run = Run.of(logs, transcripts, profile_of_texts, lambda *step: progress(Checking(*step)))
    except Unreadable as error:
        raise StateError(str(error), code="audit-unreadable") from None
    return audit(run, lambda done, total: progress(Replaying(done, total)), databases_only=databases_only)


def load_transcript(file: Path) -> SpokenFile:
    """Read a transcript file. Raise StateError if it is malformed."""
    try:
        return SpokenFile(str(file), read_transcript(read_private(file, max_bytes=MAX_TRANSCRIPT_BYTES)))
    except ValueError as error:
        raise StateError(f"{file}: {error}", code="audit-unreadable") from None


def load_record_log(file: Path) -> ChainFile:
    """Read the record log in a database without verifying it, which is the audit's job."""
    stored = read_chain(file)
    rows = tuple(Row(row.height, row.record, row.prev, row.hash) for row in stored.rows)
    altered = "" if stored.layout_is_ours else "the database was altered: its tables do not match its schema"
    return ChainFile(str(file), rows, stored.noted, altered, own_identity_beside(file))


def _databases_in(directory: Path) -> list[Path]:
    """Return the databases of a device, or else of the devices whose directories lie in this one."""
    databases = _databases_of(directory)
    if not databases:
        folders = (it for it in paths_in(directory, "*") if it.name != "lost+found" and is_dir(it))
        databases = [file for folder in folders for file in _databases_of(folder)]
    if not databases:
        raise StateError(
            f"{directory} contains no {_DATABASE}; give a device's data directory, or a folder of those",
            code="audit-unreadable",
        )
    return databases


def _databases_of(directory: Path) -> list[Path]:
    """Return a device's own database and its coordinator's, from its data directory or one network's folder."""
    if exists(directory / _DATABASE):
        folder = directory.resolve() if directory.name in {"", ".."} else directory
        beside = folder.parent / "coordinator" / folder.name / _DATABASE
        return [directory / _DATABASE, *([beside] if exists(beside) else [])]
    folders = [directory / it.value for it in Network if exists(directory / it.value / _DATABASE)]
    if len(folders) > 1:
        raise StateError(
            f"{directory} contains several databases; give the directory of one network, such as {folders[0]}",
            code="audit-unreadable",
        )
    return _databases_of(folders[0]) if folders else []


def _is_transcript(file: Path) -> bool:
    try:
        with file.open("rb") as stream:
            return stream.read(len(TRANSCRIPT_HEAD)) == TRANSCRIPT_HEAD
    except OSError as error:
        raise StateError(f"{file}: {(error.strerror or '').lower()}", code="audit-unreadable") from None
