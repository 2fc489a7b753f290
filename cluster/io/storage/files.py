"""Atomic file writes, bounded reads, and permission checks for private files."""

from __future__ import annotations

import errno
import fcntl
import os
import stat
from collections.abc import Iterator
from pathlib import Path

from cluster.errors import ConfigError, StateError
from cluster.io.presence import is_file, is_symlink

__all__ = [
    "MAX_FILE_BYTES",
    "create_private",
    "read_private",
    "write_private",
    "read_file",
    "write_public",
    "overwrite",
    "check_private_file",
    "check_private_directory",
    "fsync_directory",
]

MAX_FILE_BYTES = 1024 * 1024
"""The default size limit for a file that is read into memory."""


def read_private(path: Path, *, max_bytes: int = MAX_FILE_BYTES) -> bytes:
    """Read a file that only its owner may access.

    Raises:
        StateError: the file is missing, not a regular file, too large, or accessible to other users.
    """
    return _read(path, max_bytes, private=True)


def read_file(path: Path, *, max_bytes: int = MAX_FILE_BYTES) -> bytes:
    """Read a non-secret file. Raise StateError if it is missing, not a regular file, or too large."""
    return _read(path, max_bytes, private=False)


def write_private(path: Path, data: bytes | Iterator[bytes], *, replace: bool = True) -> None:
    """Atomically write a file that only its owner can read.

    Raises:
        StateError: the file exists and `replace` is False, or the write failed.
    """
    _write(path, data, 0o600, replace=replace)


def create_private(path: Path) -> None:
    """Create an empty file that only its owner can read, unless it exists. Raise StateError on failure."""
    try:
        # Closing a descriptor of an existing database would release the locks of this process's other threads.
        if is_symlink(path) or not is_file(path):
            os.close(os.open(path, os.O_CREAT | os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600))
    except OSError as error:
        raise StateError(f"{path}: {_reason(error)}") from None


def write_public(path: Path, data: bytes, *, replace: bool = True) -> None:
    """Atomically write a world-readable file. Raise StateError on failure, or if it exists and `replace` is False."""
    _write(path, data, 0o644, replace=replace)


def overwrite(path: Path, size: int, data: bytes, offsets: tuple[int, ...]) -> bool:
    """Write `data` durably at each offset in turn. Return False, and write nothing, unless the file has `size` bytes.

    Raise StateError if a write fails.
    """
    flags = os.O_WRONLY | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK
    try:
        descriptor = os.open(path, flags)  # each time, or a deleted file would take the writes
    except OSError:
        return False
    try:
        if os.fstat(descriptor).st_size != size:
            return False
        for offset in offsets:
            if os.pwrite(descriptor, data, offset) != len(data):
                raise OSError(errno.EIO, "the write was cut short")
            getattr(os, "fdatasync", sync)(descriptor)  # macOS has none
    except OSError as error:
        raise StateError(f"{path}: {_reason(error)}", code="write-failed") from None
    finally:
        os.close(descriptor)
    return True


def check_private_file(path: Path) -> None:
    """Raise StateError unless `path` is a regular file that this user owns and no other user can access."""
    try:
        _check(path, os.stat(path), directory=False)
    except OSError as error:
        raise StateError(f"{path}: {_reason(error)}") from None


def check_private_directory(path: Path) -> None:
    """Raise StateError unless `path` is a directory that this user owns and no other user can access."""
    try:
        _check(path, os.stat(path), directory=True)
    except OSError as error:
        raise StateError(f"{path}: {_reason(error)}") from None


def fsync_directory(path: Path) -> None:
    """Sync a directory, so that new entries in it survive a power failure."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        sync(descriptor)
    finally:
        os.close(descriptor)


def _check(path: Path, status: os.stat_result, *, directory: bool) -> None:
    if directory != stat.S_ISDIR(status.st_mode) or not (directory or stat.S_ISREG(status.st_mode)):
        raise StateError(
            f"{path}: not a {'directory' if directory else 'regular file'}",
            code="not-a-directory" if directory else "not-a-file",
        )
    if status.st_uid != os.geteuid():
        raise StateError(f"{path}: belongs to another user; run the command as that user", code="wrong-owner")
    if status.st_mode & 0o077:
        safe_mode = "700" if directory else "600"
        raise StateError(
            f"{path}: is accessible to other users (mode {stat.S_IMODE(status.st_mode):o}); "
            f"run `chmod {safe_mode}` on it",
            code="insecure-permissions",
        )


def _read(path: Path, max_bytes: int, *, private: bool) -> bytes:
    try:
        # O_NONBLOCK keeps a FIFO at this path from blocking the process.
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    except FileNotFoundError as error:
        raise StateError(f"{path}: {_reason(error)}", code="file-not-found") from None
    except OSError as error:
        raise StateError(f"{path}: {_reason(error)}", code="file-unreadable") from None
    try:
        status = os.fstat(descriptor)
        if not stat.S_ISREG(status.st_mode):
            raise StateError(f"{path}: not a regular file", code="not-a-file")
        if private:
            _check(path, status, directory=False)
        with os.fdopen(descriptor, "rb", closefd=False) as file:
            data = file.read(max_bytes + 1)
    except OSError as error:
        raise StateError(f"{path}: {_reason(error)}") from None
    finally:
        os.close(descriptor)
    if len(data) > max_bytes:
        raise StateError(f"{path}: is larger than {max_bytes} bytes", code="file-too-large")
    return data


def _write(path: Path, data: bytes | Iterator[bytes], mode: int, *, replace: bool) -> None:
    """Write to a temporary file, sync it and rename it, so that neither a reader nor a crash sees a partial file."""
    temporary = path.with_name(f".{path.name}.{os.getpid()}.new")
    try:
        temporary.unlink(missing_ok=True)
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, mode)
        try:
            with os.fdopen(descriptor, "wb") as file:
                os.fchmod(descriptor, mode)
                file.writelines(data if isinstance(data, Iterator) else [data])
                file.flush()
                sync(descriptor)
            move(temporary, path, replace=replace)
        finally:
            temporary.unlink(missing_ok=True)
    except FileExistsError:
        raise StateError(
            f"{path}: already exists and was not overwritten; move it or choose another path",
            code="file-exists",
        ) from None
    except OSError as error:
        raise StateError(f"{path}: {_reason(error)}", code="write-failed") from None


def sync(descriptor: int) -> None:
    """Flush a file to stable storage. On macOS this needs F_FULLFSYNC, as `fsync` leaves data in the drive's cache."""
    full_sync = getattr(fcntl, "F_FULLFSYNC", None)
    if full_sync is None:
        os.fsync(descriptor)
        return
    try:
        fcntl.fcntl(descriptor, full_sync)
    except OSError as error:
        # Some file systems lack it. After any other error, `fsync` could report success for lost data.
        if error.errno not in {errno.ENOTSUP, errno.ENOTTY, errno.EINVAL}:
            raise
        os.fsync(descriptor)


def move(source: Path, target: Path, *, replace: bool) -> None:
    """Rename a file durably. Raise FileExistsError if `target` exists and `replace` is False."""
    if replace:
        os.replace(source, target)
    else:
        _move_to_new_name(source, target)
    fsync_directory(target.parent)


def _move_to_new_name(source: Path, target: Path) -> None:
    try:
        os.link(source, target)
    except OSError as error:
        if error.errno not in {errno.EPERM, errno.ENOTSUP}:
            raise
        # FAT, the usual file system of a stick, has no links. Creating the name fails just as well if it exists.
        os.close(os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600))
        os.replace(source, target)
    else:
        source.unlink()


def _reason(error: OSError) -> str:
    return (error.strerror or type(error).__name__).lower()


def environment_path(name: str, value: str) -> Path:
    """Return an environment variable's value as a path. Raise ConfigError if it is relative, which XDG forbids."""
    path = Path(value)
    if not path.is_absolute():
        raise ConfigError(
            f"{name} is '{value}', which is not an absolute path; correct or unset it", code="relative-path"
        )
    return path
