"""Write a wallet's sheet, with the files that move its coins without Assent."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from assent._client.backups.leaving_files import leaving_files, script_sha256
from cluster.devices.backup_sheet import require_share, sheet_html
from cluster.errors import StateError, UsageError
from cluster.io.presence import is_file
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.party import own_identity_beside
from cluster.process.settings.config import read_config

__all__ = ["write_first_sheet", "write_sheet"]


def write_sheet(datadir: DataDir, backup_file: bytes, path: Path) -> list[Path]:
    """Write the sheet to `path` and the leaving files beside it, and return all their paths.

    Raises:
        StateError: this is a node that the backup does not restore, or a different file has one of these names.
            Nothing is written then.
    """
    if path.suffix.lower() not in {".html", ".htm"}:
        raise UsageError(
            f"{path}: the sheet is a web page, so its name must end in .html; a browser prints it, also to PDF",
            code="invalid-path",
        )
    if read_config(datadir).role == "node":
        require_share(backup_file, own_identity_beside(datadir.database))
    files = _files(backup_file, path)
    new = {file: content for file, content in files.items() if not _exists_with(file, content)}
    for file, content in new.items():
        write_private(file, content, replace=False)
    return list(files)


def write_first_sheet(backup_file: Path) -> Path:
    """Write a new wallet's sheet, with the leaving files, into a folder beside its backup, and return its path."""
    folder = backup_file.with_name("first-sheet")  # no change of members updates it
    with suppress(OSError):  # writing the files names the fault
        folder.mkdir(mode=0o700)
    path = folder / f"{backup_file.stem}.html"
    for file, content in _files(backup_file.read_bytes(), path).items():
        write_private(file, content)
    return path


def _files(backup_file: bytes, path: Path) -> dict[Path, bytes]:
    beside = {path.with_name(name): content for name, content in leaving_files().items()}
    return {path: sheet_html(backup_file, script_sha256()).encode(), **beside}


def _exists_with(path: Path, content: bytes) -> bool:
    """Return True if `path` has this content, and False if it does not exist. Raise StateError otherwise."""
    try:
        size = path.lstat().st_size
    except OSError:
        return False  # writing it names any other fault
    with suppress(OSError):
        if size == len(content) and is_file(path) and path.read_bytes() == content:
            return True
    raise StateError(
        f"{path} exists with other content, so nothing was written; move it away, or choose another folder",
        code="file-exists",
    )
