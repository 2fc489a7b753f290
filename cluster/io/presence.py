"""Tells whether files are there. Each function raises OSError if the disk does not say.

The methods of `Path` report an unreadable file as missing, so a disk fault or a wrong owner would lift a hold or a
revocation, or let a file be overwritten. A test keeps them out of the program.
"""

from __future__ import annotations

import errno
import os
import stat
from fnmatch import fnmatchcase
from pathlib import Path

__all__ = ["exists", "is_file", "is_dir", "is_symlink", "paths_in"]

_MISSING = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)


def exists(path: Path) -> bool:
    """Return True if `path` leads to anything."""
    return _mode(path) is not None


def is_file(path: Path) -> bool:
    """Return True if `path` leads to a regular file."""
    return stat.S_ISREG(_mode(path) or 0)


def is_dir(path: Path) -> bool:
    """Return True if `path` leads to a directory."""
    return stat.S_ISDIR(_mode(path) or 0)


def is_symlink(path: Path) -> bool:
    """Return True if `path` is a symbolic link, even a broken one."""
    return stat.S_ISLNK(_mode(path, follows_links=False) or 0)


def paths_in(directory: Path, pattern: str) -> list[Path]:
    """Return the entries whose names match a shell pattern, sorted. A missing directory has none."""
    names = os.listdir(directory) if is_dir(directory) else []
    return [directory / name for name in sorted(names) if fnmatchcase(name, pattern)]


def _mode(path: Path, *, follows_links: bool = True) -> int | None:
    try:
        return os.stat(path, follow_symlinks=follows_links).st_mode
    except ValueError:  # no file can have this name
        return None
    except OSError as error:
        if error.errno in _MISSING:
            return None
        raise
